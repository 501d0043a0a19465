using System.Collections.Concurrent;
using Raft.Core.Tests.Packages;

namespace Redis.Server.Tests.Releases;

/// <summary>Servers of earlier releases, built from the repository's own history and kept for the next run.</summary>
internal static class ReleaseBuild
{
    // Fixtures run concurrently, and two builds in one folder corrupt each other's files.
    private static readonly ConcurrentDictionary<string, Lazy<Task<string>>> Builds = new(StringComparer.Ordinal);

    /// <summary>The server executable built from a commit. It runs on the .NET of its release.</summary>
    public static Task<string> ServerAsync(string commit) =>
        Builds.GetOrAdd(commit, _ => new Lazy<Task<string>>(() => BuildAsync(commit))).Value;

    private static async Task<string> BuildAsync(string commit)
    {
        string directory = SourceTree.PathOf("artifacts", "releases", commit);
        string program = Path.Combine(directory, "published", "Redis.Server");
        if (File.Exists(program))
            return program;

        await GitHistory.ExtractAsync(commit, directory);
        await DotNetCli.PublishWithOwnRuntimeAsync(directory, "Redis.Server", Path.GetDirectoryName(program)!);
        return program;
    }
}
