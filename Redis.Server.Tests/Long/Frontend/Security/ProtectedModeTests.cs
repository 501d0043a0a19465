using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Tests.Documents.Walks;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>protected-mode, seen from this machine and from another one.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed class ProtectedModeTests
{
    private const string Request = "printf 'GET /metrics HTTP/1.1\\r\\n\\r\\n'";
    private const string Figures = $"(exec 3<>/dev/tcp/10.0.0.1/9121 && {Request} >&3 && head -1 <&3)";

    [Test]
    public async Task WithoutAPassword_AnotherMachineGetsNeitherDataNorMetrics()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of Linux's namespaces.");
        using Machines machines = await Machines.StartAsync(2, i => $"10.0.0.{i}");
        const string start = "redis-raft-server --dir /var/lib/redis-raft --metrics-port 9121 --metrics-bind 10.0.0.1";
        await machines.LeaveRunningAsync(1, new Example(start, ""));
        await Eventually.TrueAsync("an answer", async () => await machines.TypeAsync(1, "redis-cli PING") == "PONG\n");
        Assert.That(await machines.TypeAsync(2, "redis-cli -h 10.0.0.1 PING"), Does.Contain("DENIED Redis is"));
        Assert.That(await machines.TypeAsync(2, Figures), Does.StartWith("HTTP/1.1 403 Forbidden"));
        string fromLoopback = Figures.Replace("10.0.0.1", "127.0.0.1", StringComparison.Ordinal);
        Assert.That(await machines.TypeAsync(1, fromLoopback), Does.Contain("refused"), "metrics-bind");

        Assert.That(await machines.TypeAsync(1, "redis-cli CONFIG SET protected-mode no"), Does.Contain("OK"));
        Assert.That(await machines.TypeAsync(2, "redis-cli -h 10.0.0.1 PING"), Does.Contain("PONG"));
        Assert.That(await machines.TypeAsync(2, Figures), Does.StartWith("HTTP/1.1 200 OK"));
    }

    [Test]
    public async Task Local_MeansThisMachine()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of Linux's namespaces.");
        using Machines machines = await Machines.StartAsync(2, i => $"10.0.0.{i}");
        const string start = "redis-raft-server --dir /var/lib/redis-raft --protected-mode no "
            + "--enable-protected-configs local --enable-debug-command local";
        await machines.LeaveRunningAsync(1, new Example(start, ""));
        await Eventually.TrueAsync("an answer", async () => await machines.TypeAsync(1, "redis-cli PING") == "PONG\n");
        Assert.That(await machines.TypeAsync(1, "redis-cli CONFIG SET dbfilename dump.rdb"), Does.Contain("OK"));
        Assert.That(await machines.TypeAsync(1, "redis-cli DEBUG SLEEP 0"), Does.Contain("OK"));
        Assert.That(await machines.TypeAsync(2, "redis-cli -h 10.0.0.1 CONFIG SET dbfilename other.rdb"),
            Does.Contain("can't set protected config"));
        Assert.That(await machines.TypeAsync(2, "redis-cli -h 10.0.0.1 DEBUG SLEEP 0"),
            Does.Contain("enable-debug-command"));
    }
}
