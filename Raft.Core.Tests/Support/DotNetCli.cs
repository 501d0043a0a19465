using System.Diagnostics;
using System.Reflection;
using NUnit.Framework;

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
        WaitAsync(Process.Start(StartInfo(directory, command))!, command);

    /// <summary>Runs a command in a subdirectory, and fails the test unless it exits with 0.</summary>
    public Task<string> RunAsync(string folder, params string[] command) => WaitAsync(Start(folder, command), command);

    public Process Start(string folder, params string[] command)
    {
        ProcessStartInfo start = StartInfo(this[folder], command);
        start.Environment["NUGET_PACKAGES"] = this["restored"];
        return Process.Start(start)!;
    }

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

    private static async Task<string> WaitAsync(Process started, string[] command)
    {
        using Process process = started;
        using CancellationTokenSource limit = new(Limit);
        using CancellationTokenRegistration killing = limit.Token.Register(() => process.Kill(entireProcessTree: true));
        string output = string.Concat(await Task.WhenAll(
            process.StandardOutput.ReadToEndAsync(limit.Token), process.StandardError.ReadToEndAsync(limit.Token)));
        await process.WaitForExitAsync(limit.Token);
        Assert.That(process.ExitCode, Is.Zero, $"{string.Join(' ', command)}:\n{output}");
        return output;
    }
}
