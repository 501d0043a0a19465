// An application of a .NET framework, which speaks the line protocol of ApplicationScript.cs.
// Arguments: the framework, a connection string, a free port, and optionally "defaults".
using Frameworks;

(string connection, int port) = (args[1], int.Parse(args[2], null));
Action<int> done = id => Console.WriteLine($"! {id}");
Func<int, Task> submit = args[0] switch
{
    "Orleans" => await OrleansApplication.StartAsync(connection, port, done),
    "Hangfire" => HangfireApplication.Start(connection, done, hasDefaults: args.Contains("defaults")),
    "SignalR" => await SignalRApplication.StartAsync(connection, done),
    _ => throw new ArgumentException($"Unknown framework {args[0]}."),
};

Console.WriteLine("ready");
while (Console.ReadLine() is { } line)
    _ = SubmitAsync(int.Parse(line, null));

async Task SubmitAsync(int id)
{
    try
    {
        await submit(id);
        Console.WriteLine($"+ {id}");
    }
    catch (Exception exception)
    {
        Console.WriteLine($"- {id} {exception.Message.ReplaceLineEndings(" ")}");
    }
}
