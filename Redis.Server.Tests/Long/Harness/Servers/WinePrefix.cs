using System.Diagnostics;
using System.Runtime.Versioning;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>A temporary Wine installation that runs the server published for Windows.</summary>
[SupportedOSPlatform("linux")]
internal sealed class WinePrefix : IAsyncDisposable
{
    /// <summary>The environment variable with the path of the server's .exe file.</summary>
    private const string ServerVariable = "REDIS_RAFT_WINDOWS_SERVER";

    private static readonly TimeSpan BootLimit = TimeSpan.FromMinutes(5);

    private readonly string _directory = Directory.CreateTempSubdirectory("wine-").FullName;

    // With write-xor-execute memory the runtime ends with an internal error under Wine 8.
    private WinePrefix(string server) =>
        Server = Script("server", $"export DOTNET_EnableWriteXorExecute=0\nexec wine '{server}' \"$@\"");

    /// <summary>A script that starts the server, for <see cref="TestCluster.Program"/>.</summary>
    public string Server { get; }

    /// <summary>Skips the test if Wine or the Windows program is missing.</summary>
    public static async Task<WinePrefix> CreateAsync()
    {
        if (InstalledProgram.Find("wine") is null)
            Assert.Ignore("Wine is not installed.");
        string? server = Environment.GetEnvironmentVariable(ServerVariable);
        if (!File.Exists(server))
            Assert.Ignore($"{ServerVariable} does not name the program for win-x64; the Wine target publishes it.");

        WinePrefix prefix = new(server!);
        try
        {
            // Wine's own services start here and stay, or they would hold the output pipes of the first node open. The
            // overrides keep Wine from offering to download Mono and Gecko.
            await prefix.RunAsync("mkdir \"$WINEPREFIX\" && wineserver -p600 "
                + "&& WINEDLLOVERRIDES='mscoree=;mshtml=' wine wineboot --init");
            return prefix;
        }
        catch
        {
            await prefix.DisposeAsync();
            throw;
        }
    }

    /// <summary>Ends the processes of this prefix, and removes it.</summary>
    public async ValueTask DisposeAsync()
    {
        await RunAsync("wineserver -k; wineserver -w; true");
        Directory.Delete(_directory, recursive: true);
    }

    private async Task RunAsync(string commands)
    {
        string log = Path.Combine(_directory, "log");
        string script = Script("run", $"exec >'{log}' 2>&1\n{commands}");
        (int code, _) = await ExternalProcess.RunAsync(new ProcessStartInfo(script), BootLimit);
        Assert.That(code, Is.Zero, await File.ReadAllTextAsync(log));
    }

    private string Script(string name, string commands)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, $"#!/bin/sh\nexport WINEPREFIX='{_directory}/prefix' WINEDEBUG=-all\n{commands}\n");
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        return path;
    }
}
