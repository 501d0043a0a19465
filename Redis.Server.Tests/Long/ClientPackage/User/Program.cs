// A program that uses the package. Its argument is "frameworks", or the name of one case. The environment gives the
// cluster (Given.cs).
using System.Reflection;
using User;

try
{
    MethodInfo? method = typeof(PlainCases).GetMethod(args[0]) ?? typeof(TlsCases).GetMethod(args[0]);
    if ((args[0] == "frameworks" ? Frameworks.RunAsync() : method!.Invoke(null, null)) is Task task)
        await task;
}
catch (Exception exception)
{
    Console.Error.WriteLine(exception);
    return 1;
}

return 0;
