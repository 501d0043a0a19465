using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Loader;
using System.Security.Cryptography;
using System.Text;
using Raft.Storage.Serialization;

namespace Raft.Storage.Node;

/// <summary>
/// Identifies the code that a state machine may run: its class, the major version of .NET, and the builds of all
/// assemblies outside the framework that it or the program refers to. The rules that Apply calls are often in another
/// project than the state machine.
/// </summary>
internal static class ProgramBuild
{
    private static readonly ConditionalWeakTable<Assembly, string> BuildsByAssembly = [];

    public static long Of<TResult>(IStateMachine<TResult> machine, int runtime)
    {
        Type type = machine.GetType();
        string builds = BuildsByAssembly.GetValue(type.Assembly, ListBuilds);
        string text = $"{type} {machine.DigestVersion} {runtime} {builds}";
        return BinaryPrimitives.ReadInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(text)));
    }

    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "A trimmed assembly has no code that runs.")]
    private static string ListBuilds(Assembly machine)
    {
        HashSet<Assembly> found = [machine, Assembly.GetEntryAssembly() ?? machine];

        // A native program does not list its references.
        Queue<Assembly> open = new(RuntimeFeature.IsDynamicCodeSupported ? found : []);
        while (open.TryDequeue(out Assembly? assembly))
        {
            foreach (AssemblyName name in assembly.GetReferencedAssemblies())
            {
                Assembly? used = TypeFacts.IsFrameworkAssembly(name.FullName) ? null : TryLoad(name, assembly);
                if (used is not null && found.Add(used))
                    open.Enqueue(used);
            }
        }

        return string.Join(' ', found.Select(assembly => assembly.ManifestModule.ModuleVersionId).Order());
    }

    private static Assembly? TryLoad(AssemblyName name, Assembly user)
    {
        try
        {
            return AssemblyLoadContext.GetLoadContext(user)?.LoadFromAssemblyName(name);
        }
        catch (Exception exception) when (exception is IOException or BadImageFormatException)
        {
            return null; // it is not deployed, so it does not run
        }
    }
}
