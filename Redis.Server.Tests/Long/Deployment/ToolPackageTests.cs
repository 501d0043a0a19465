using System.Diagnostics;
using System.Net.Sockets;
using NUnit.Framework;
using Raft.Core.Tests.Packages;

namespace Redis.Server.Tests.Deployment;

/// <summary>The server as a .NET tool, from a feed that has nothing but its package.</summary>
[Category("Long")]
public sealed class ToolPackageTests
{
    [Test]
    [Category("Nightly")]
    public async Task ThePackageOfThisBuild_InstallsAndServes()
    {
        using DotNetCli cli = new();
        await DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "pack", "Redis.Server", "--no-build",
            "-c", DotNetCli.Configuration, "-o", cli["packages"]);
        await InstallAndServeAsync(cli);
    }

    /// <summary>As docs/quick-start.md makes it.</summary>
    [Test]
    [Category("Nightly")]
    public async Task ThePackageOfAFreshClone_InstallsAndServes()
    {
        await GitHistory.RequireAsync("HEAD");
        using DotNetCli cli = new();
        await cli.RunAsync(".", "git", "clone", "--quiet", new Uri(SourceTree.Root).AbsoluteUri, "clone");
        await DotNetCli.RunInSourcesAsync(cli["clone"], "dotnet", "pack", "Redis.Server", "--output", cli["packages"]);
        await InstallAndServeAsync(cli);
    }

    private static async Task InstallAndServeAsync(DotNetCli cli)
    {
        // The configured feed does not exist, so the commands fail if they consult any source but the given one.
        await File.WriteAllTextAsync(cli["NuGet.config"],
            """<configuration><packageSources><clear /><add key="other" value="missing" /></packageSources></configuration>""");
        await cli.RunAsync(".", "dotnet", "tool", "install", "redis-raft-server", "--tool-path", "tools",
            "--source", "packages");
        Assert.That(await cli.RunAsync(".", cli["tools", "redis-raft-server"], "--version"),
            Does.StartWith("Redis on Raft"));

        // "dnx" is "dotnet tool exec".
        int port = FreePorts.Next(1);
        using Process cluster = cli.Start(".", "dotnet", "tool", "exec", "--source", "packages", "redis-raft-server",
            "--yes", "--", "local-cluster", "--nodes", "1", "--port", $"{port}");
        try
        {
            // The tool is first unpacked.
            await Eventually.TrueAsync("the reply of a script", () => RunsScriptAsync(port), 4 * Eventually.Limit);
        }
        finally
        {
            cluster.Kill(entireProcessTree: true);
            await cluster.WaitForExitAsync();
        }
    }

    /// <summary>Scripts need the native library that the package has for each platform.</summary>
    private static async Task<bool> RunsScriptAsync(int port)
    {
        try
        {
            using TestClient client = await TestClient.ConnectAsync(port);
            return await client.AskAsync("EVAL", "redis.call('SET', KEYS[1], 'v') return 'done'", "1", "key")
                == "$done";
        }
        catch (Exception exception) when (exception is SocketException or IOException)
        {
            return false;
        }
    }
}
