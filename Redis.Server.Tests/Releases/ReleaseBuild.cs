using System.Collections.Concurrent;
using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>Servers of earlier releases, built from the repository's own history and kept for the next run.</summary>
internal static class ReleaseBuild
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(15);

    // Fixtures run concurrently, and two builds in one folder corrupt each other's files.
    private static readonly ConcurrentDictionary<string, Lazy<Task<string>>> Builds = new(StringComparer.Ordinal);

    /// <summary>The server executable built from a commit.</summary>
    public static Task<string> ServerAsync(string commit) =>
        Builds.GetOrAdd(commit, _ => new Lazy<Task<string>>(() => BuildAsync(commit))).Value;

    private static async Task<string> BuildAsync(string commit)
    {
        string directory = SourceTree.PathOf("artifacts", "releases", commit);
        string program = Path.Combine(directory, "Redis.Server", "bin", "Release", "net10.0", "Redis.Server");
        if (File.Exists(program))
            return program;
        if (InstalledProgram.Find("git") is not { } git
            || (await InstalledProgram.RunAsync(git, "-C", SourceTree.Root, "cat-file", "-e", commit)).Code != 0)
        {
            Assert.Ignore($"The history lacks commit {commit}, so that release cannot be built.");
        }

        Directory.CreateDirectory(directory);
        string archive = Path.Combine(directory, "sources.tar");
        await RunAsync(SourceTree.Root, "git", "archive", "--output", archive, commit);
        await RunAsync(directory, "tar", "-xf", archive);
        await RunAsync(directory, "dotnet", "build", "Redis.Server", "-c", "Release", "-p:RunAnalyzers=false",
            "-nodeReuse:false");
        return program;
    }

    private static async Task RunAsync(string directory, string program, params string[] arguments)
    {
        using Process process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = directory,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        using CancellationTokenSource limit = new(Limit);
        Task<string> output = process.StandardOutput.ReadToEndAsync(limit.Token),
            errors = process.StandardError.ReadToEndAsync(limit.Token);
        await process.WaitForExitAsync(limit.Token);
        Assert.That(process.ExitCode,
            Is.Zero, $"{program} {string.Join(' ', arguments)}:\n{await output}\n{await errors}");
    }
}
