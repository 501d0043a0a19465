using System.Reflection;
using System.Runtime.Loader;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Runs a node's process on another build of Raft.Core and Raft.Storage, such as an earlier release.</summary>
internal static class Baseline
{
    /// <summary>Ends the names of the libraries that run on that build.</summary>
    public const string Suffix = "baseline";

    public const string Name = $"raft-{Suffix}";

    /// <summary>The environment variable that names the folder with the two assemblies.</summary>
    public const string Variable = "RAFT_BASELINE";

    public static Task<int> RunAsync(string[] arguments)
    {
        string folder = Environment.GetEnvironmentVariable(Variable)
            ?? throw new ArgumentException($"Set {Variable} to a folder with Raft.Core.dll and Raft.Storage.dll.");
        Type process = new Context(folder).LoadFromAssemblyPath(typeof(NodeProcess).Assembly.Location)
            .GetType(typeof(NodeProcess).FullName!)!;
        return (Task<int>)process.GetMethod(nameof(NodeProcess.RunAsync))!.Invoke(null, [arguments])!;
    }

    // Unlike the default context, this one accepts an older version than the benchmark was compiled against.
    private sealed class Context(string folder) : AssemblyLoadContext
    {
        protected override Assembly? Load(AssemblyName assemblyName) =>
            assemblyName.Name is "Raft.Core" or "Raft.Storage"
                ? LoadFromAssemblyPath(Path.GetFullPath(Path.Combine(folder, $"{assemblyName.Name}.dll"))) : null;
    }
}
