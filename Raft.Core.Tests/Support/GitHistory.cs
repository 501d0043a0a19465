using System.ComponentModel;
using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Raft.Core.Tests.Packages;

/// <summary>The repository's history, which a source archive lacks and a shallow clone has only in part.</summary>
internal static class GitHistory
{
    /// <summary>Skips the test unless Git is installed and the history has this commit.</summary>
    public static async Task RequireAsync(string commit)
    {
        if (!await ContainsAsync(commit))
            Assert.Ignore($"The test needs Git and a clone with the commit {commit}.");
    }

    /// <summary>Writes the sources of a commit to a directory, for today's SDK to build, or skips the test.</summary>
    public static async Task ExtractAsync(string commit, string directory)
    {
        await RequireAsync(commit);
        string archive = Path.Combine(Directory.CreateDirectory(directory).FullName, "sources.tar");
        await DotNetCli.RunInSourcesAsync(SourceTree.Root, "git", "archive", "--output", archive, commit);
        await DotNetCli.RunInSourcesAsync(directory, "tar", "-xf", archive);
        File.Delete(Path.Combine(directory, "global.json"));
    }

    private static async Task<bool> ContainsAsync(string commit)
    {
        string[] command = ["git", "rev-list", "--max-count=1", "--ignore-missing", commit, "--"];
        try
        {
            return Path.Exists(Path.Combine(SourceTree.Root, ".git"))
                && (await DotNetCli.RunInSourcesAsync(SourceTree.Root, command)).Length > 0;
        }
        catch (Win32Exception)
        {
            return false; // Git is not installed
        }
    }
}
