using System.Diagnostics;
using System.Reflection;
using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Raft.Core.Tests.Packages;

/// <summary>
/// Runs commands as a user of the packages would: in a temporary directory with its own NuGet cache, because the shared
/// cache may hold an earlier build of the same version.
/// </summary>
internal sealed class DotNetCli : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(15);

    /// <summary>The configuration in which the tests, and so the projects to pack, were built.</summary>
    public static string Configuration { get; } =
        typeof(DotNetCli).Assembly.GetCustomAttribute<AssemblyConfigurationAttribute>()!.Configuration;

    public string Root { get; } = Directory.CreateTempSubdirectory("packages-").FullName;

    public string this[params string[] names] => Path.Combine([Root, .. names]);

    /// <summary>Runs a command with the machine's NuGet cache, and fails the test unless it exits with 0.</summary>
    public static Task<string> RunInSourcesAsync(string directory, params string[] command) =>
        RunAsync(StartInfo(directory, command));

    /// <summary>
    /// Publishes a program of an earlier release with the runtime that it targets, which the machine may lack. Its lock
    /// files name neither that runtime nor the packages that today's SDK adds.
    /// </summary>
    public static Task PublishWithOwnRuntimeAsync(string sources, string project, string output) =>
        RunInSourcesAsync(sources, "dotnet", "publish", project, "-c", "Release", "-o", output, "--use-current-runtime",
            "--self-contained", "-p:RestoreForceEvaluate=true", "-p:RunAnalyzers=false");

    /// <summary>Runs a command in a subdirectory, and fails the test unless it exits with 0.</summary>
    public Task<string> RunAsync(string folder, params string[] command) => RunAsync(WithOwnCache(folder, command));

    public Process Start(string folder, params string[] command) =>
        ExternalProcess.Start(WithOwnCache(folder, command));

    public void Dispose()
    {
        foreach (string file in Directory.EnumerateFiles(Root, "*.pack", SearchOption.AllDirectories)
            .Concat(Directory.EnumerateFiles(Root, "pack-*", SearchOption.AllDirectories)))
        {
            File.SetAttributes(file, FileAttributes.Normal); // Git's files are read-only, which Windows does not delete
        }

        Directory.Delete(Root, recursive: true);
    }

    private static ProcessStartInfo StartInfo(string directory, string[] command) => new(command[0], command[1..])
    {
        WorkingDirectory = directory,
        RedirectStandardOutput = true,
        RedirectStandardError = true,
        Environment =
        {
            // A build node that outlives the command would keep its output open.
            ["MSBUILDDISABLENODEREUSE"] = "1",
            ["DOTNET_CLI_USE_MSBUILD_SERVER"] = "0",

            // Earlier releases take a new advisory for an error.
            ["NuGetAudit"] = "false",
        },
    };

    private ProcessStartInfo WithOwnCache(string folder, string[] command)
    {
        ProcessStartInfo start = StartInfo(this[folder], command);
        start.Environment["NUGET_PACKAGES"] = this["restored"];
        return start;
    }

    private static async Task<string> RunAsync(ProcessStartInfo start)
    {
        (int code, string output) = await ExternalProcess.RunAsync(start, Limit);
        Assert.That(code, Is.Zero, $"{start.FileName} {string.Join(' ', start.ArgumentList)}:\n{output}");
        return output;
    }
}
