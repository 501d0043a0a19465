using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Runtime;
using Redis.Server.Tests.Documents.Walks;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Deployment;

/// <summary>The node as a systemd service: its notifications to systemd, and the unit file.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ServiceTests
{
    [Test]
    public async Task Systemd_IsNotifiedWhenClientsAreServed_AndWhenTheNodeStops()
    {
        string directory = Directory.CreateTempSubdirectory("notify").FullName;
        using TestCluster cluster = new(TestCluster.ProductTiming);
        try
        {
            string path = Path.Combine(directory, "socket");
            using Socket systemd = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            systemd.Bind(new UnixDomainSocketEndPoint(path));
            TestNode node = await cluster.AddAsync();
            await cluster.FormAsync();
            Assert.That(await node.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
            Assert.That(await node.TerminateAsync(), Is.Zero);

            node.Start(new Dictionary<string, string> { [ServiceNotification.SocketVariable] = path });
            Assert.That(await ReceiveAsync(systemd), Does.StartWith("READY=1\n"));
            Assert.That(await node.AskAsync("GET", "kept"), Is.Not.Null.And.Not.StartsWith("-LOADING"),
                "no waiting: it is ready");
            node.Process.Terminate();
            Assert.That(await ReceiveAsync(systemd), Does.StartWith("STOPPING=1\n"));
            Assert.That(await node.Process.ExitAsync(), Is.Zero);
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    [Test]
    public async Task ANodeWithoutSystemd_Starts()
    {
        using TestCluster cluster = new();
        TestNode node = new(Directory.CreateTempSubdirectory("notify").FullName);
        node.Start(new Dictionary<string, string> { [ServiceNotification.SocketVariable] = "/nowhere/socket" });
        await node.ReadyAsync();
        Assert.That(await node.TerminateAsync(), Is.Zero);
        node.Dispose();
        Directory.Delete(node.Directory, recursive: true);
    }

    [Test]
    [SupportedOSPlatform("linux")]
    public async Task AServiceThatCannotDetectItsAddress_AsksForRaftAddr_AndKeepsRunning()
    {
        using Machines machines = await Machines.StartAsync(1, i => $"10.0.0.{i}");
        await StartWithoutNetlinkAsync(machines, 1);
        foreach (string command in (string[])["INIT", "JOIN 10.0.0.1:6379"])
        {
            string refusal = await machines.TypeAsync(1, $"redis-cli RAFT.CLUSTER {command}");
            Assert.That(refusal, Does.Match("^ERR this machine's addresses cannot be read \\(.*set raft\\.addr"));
        }

        Assert.That(await machines.TypeAsync(1, "redis-cli CONFIG SET raft.addr 10.0.0.1:6379"), Does.Contain("OK"));
        Assert.That(await machines.TypeAsync(1, "redis-cli RAFT.CLUSTER INIT"), Does.StartWith("OK "));
    }

    [Test]
    [SupportedOSPlatform("linux")]
    public async Task AMemberThatCannotDetectItsAddress_CanStillChangeItsPort()
    {
        const string started = "redis-raft-server --dir /var/lib/redis-raft --protected-mode no";
        using Machines machines = await Machines.StartAsync(2, i => $"10.0.0.{i}");
        for (int machine = 1; machine <= 2; machine++)
        {
            await machines.LeaveRunningAsync(machine, new Example(started, ""));
            await AnsweringAsync(machines, machine);
        }

        await machines.FollowAsync(1, new Example("redis-cli RAFT.CLUSTER INIT", "OK ..."));
        await machines.FollowAsync(2, new Example("redis-cli RAFT.CLUSTER JOIN 10.0.0.1:6379", "OK"));
        await Eventually.TrueAsync("the member to know the others",
            async () => (await machines.TypeAsync(2, "redis-cli EXISTS any")).Trim() == "0");
        await machines.CutPowerAsync(2);
        await StartWithoutNetlinkAsync(machines, 2);
        Assert.That(await machines.TypeAsync(2, "redis-cli CONFIG SET port 6380"), Does.StartWith("OK"));
        Assert.That(await machines.TypeAsync(2, "redis-cli -p 6380 CONFIG SET port 0"),
            Does.Contain("the other nodes reach this one at its port, and there would be none"));
        Assert.That(await machines.TypeAsync(2, "redis-cli -p 6380 CONFIG SET bind 10.0.0.2"), Does.StartWith("OK"));
    }

    /// <summary>
    /// Linux reports a machine's addresses through AF_NETLINK. This fails its use in the same way as
    /// RestrictAddressFamilies= does.
    /// </summary>
    [SupportedOSPlatform("linux")]
    private static async Task StartWithoutNetlinkAsync(Machines machines, int machine)
    {
        bool isX64Linux = OperatingSystem.IsLinux() && RuntimeInformation.ProcessArchitecture == Architecture.X64;
        if (!isX64Linux || InstalledProgram.Find("perl") is null)
            Assert.Ignore("The filter is perl's, and for x64 Linux.");
        machines.Write(machine, "without-netlink", """
            # Classic BPF: a call of socket (41) for AF_NETLINK (16) fails with EAFNOSUPPORT (97), all else is allowed.
            my @filter = ([0x20, 0, 0, 0], [0x15, 0, 3, 41], [0x20, 0, 0, 16], [0x15, 0, 1, 16],
                [6, 0, 0, 0x50000 | 97], [6, 0, 0, 0x7fff0000]);
            my $program = pack 'Sx6P', scalar(@filter), join '', map { pack 'SCCL', @$_ } @filter;
            syscall(157, 38, 1, 0, 0, 0) == 0 && syscall(157, 22, 2, $program, 0, 0) == 0 or die "no filter: $!";
            exec @ARGV;
            """);
        await machines.LeaveRunningAsync(machine,
            new Example("perl without-netlink redis-raft-server --dir /var/lib/redis-raft --protected-mode no", ""));
        await AnsweringAsync(machines, machine);
    }

    [UnsupportedOSPlatform("windows")]
    private static Task AnsweringAsync(Machines machines, int machine) =>
        Eventually.TrueAsync("an answer", async () => await machines.TypeAsync(machine, "redis-cli PING") == "PONG\n");

    /// <summary>
    /// A read-only disk or a port in use may recover within a minute, but by default systemd gives up after five starts
    /// in ten seconds.
    /// </summary>
    [Test]
    public void TransientFailures_AreRetriedIndefinitely()
    {
        string unit = File.ReadAllText(SourceTree.PathOf("docs", "deploy", "redis-raft.service"));
        string final = $"{ExitCode.BadOptions} {ExitCode.DataDamaged}";
        Assert.That(unit, Does.Match($"(?m)^RestartPreventExitStatus={final}$"));
        Assert.That(unit, Does.Match("(?m)^Restart=on-failure$").And.Match("(?m)^StartLimitIntervalSec=0$"));
    }

    /// <summary>The manual's commands, the unit and CONFIG REWRITE agree on who owns the configuration file.</summary>
    [Test]
    public void TheConfigurationOfTheService_CanBeRewritten()
    {
        string unit = File.ReadAllText(SourceTree.PathOf("docs", "deploy", "redis-raft.service"));
        string document = File.ReadAllText(SourceTree.PathOf("docs", "production.md"));
        Assert.That(unit, Does.Match("(?m)^ExecStart=\\S+ /etc/redis-raft/redis-raft.conf$"));
        Assert.That(unit, Does.Match("(?m)^User=redis-raft$"));
        Assert.That(unit, Does.Match("(?m)^ReadWritePaths=/etc/redis-raft$"), "else ProtectSystem=strict");
        Assert.That(unit, Does.Match("(?m)^RestrictAddressFamilies=.*\\bAF_NETLINK\\b"), "for raft.addr");
        Assert.That(document, Does.Match(" install -d .*-o redis-raft .*/etc/redis-raft "), "for a new file");
    }

    [Test]
    public void TheBackupDirectoryOfTheManual_IsWritableForTheService_WhichDoesNotLookAtIt()
    {
        string place = File.ReadLines(SourceTree.PathOf("docs", "backups.md"))
            .First(line => line.StartsWith("backup-to ", StringComparison.Ordinal))["backup-to ".Length..];
        string[] settings = [.. File.ReadLines(SourceTree.PathOf("docs", "deploy", "redis-raft.service"))
            .Where(line => !line.StartsWith('#'))];
        Assert.That(settings, Does.Contain($"ReadWritePaths=-{place[..place.LastIndexOf('/')]}"));
        Assert.That(settings, Has.None.Contains(place), "systemd would wait for a mount that hangs");
    }

    /// <summary>
    /// Substitutes the built server for the installed one, the only file that verify would otherwise not find.
    /// </summary>
    [TestCase("redis-raft.service")]
    [TestCase("redis-raft-proxy.service")]
    public async Task TheUnitFile_IsAcceptedBySystemd(string name)
    {
        if (InstalledProgram.Find("systemd-analyze") is not { } analyze)
        {
            Assert.Ignore("systemd-analyze is not installed.");
            return;
        }

        string directory = Directory.CreateTempSubdirectory("unit").FullName;
        string unit = Path.Combine(directory, name);
        string text = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", name));
        await File.WriteAllTextAsync(unit,
            text.Replace("/usr/local/bin/redis-raft-server", ServerProcess.Program, StringComparison.Ordinal));
        (int exit, string output) = await ExternalProcess.RunAsync(analyze, "verify", "--man=no", unit);
        Assert.That(output.Split('\n').Where(line => line.Contains(name, StringComparison.Ordinal)), Is.Empty);
        Assert.That(exit, Is.Zero, output);

        (int _, string help) = await ExternalProcess.RunAsync(analyze, "--help");
        if (help.Contains("--threshold", StringComparison.Ordinal))
        {
            (exit, output) = await ExternalProcess.RunAsync(analyze, "security", "--offline=yes", "--threshold=20",
                "--no-pager", unit);
            Assert.That(exit, Is.Zero, $"the document says 1.7 of 10, systemd-analyze:\n{output}");
        }

        Directory.Delete(directory, recursive: true);
    }

    private static async Task<string> ReceiveAsync(Socket socket)
    {
        byte[] buffer = new byte[1024];
        using CancellationTokenSource limit = new(Eventually.Limit);
        return Encoding.ASCII.GetString(buffer, 0, await socket.ReceiveAsync(buffer, limit.Token));
    }
}
