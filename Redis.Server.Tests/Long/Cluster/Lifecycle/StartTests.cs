using System.Diagnostics;
using System.Globalization;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>What does and does not prevent a node from starting, and the messages that it prints.</summary>
[TestFixture]
[Category("Long")]
internal sealed class StartTests
{
    /// <summary>From the documentation range, so no machine has it and binding fails as for ::1 without IPv6.</summary>
    private const string Missing = "2001:db8::5";

    private string _directory = "";

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("start").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    /// <summary>
    /// The line "bind 127.0.0.1 -::1" of stock files, and a pidfile in a directory that others write.
    /// </summary>
    [Test]
    public async Task UnavailableOptionalResources_DoNotStopTheNode()
    {
        string nowhere = Path.Combine(_directory, "no", "redis.pid");
        string metrics = $"{LoopbackPorts.Next()}";
        string[] options = ["--bind", "127.0.0.1", $"-{Missing}", "--metrics-port", metrics, "--pidfile", nowhere];
        using TestNode node = new(_directory, options);
        node.Start();
        await node.ReadyAsync();
        await node.PrintedAsync("The pidfile could not be written");
        Assert.That(await node.TerminateAsync(), Is.Zero);
    }

    /// <summary>Service managers treat any other exit as a failure.</summary>
    [Test]
    [Platform("Linux")]
    public async Task ANodeStoppedDuringStartup_ExitsCleanly()
    {
        string file = Path.Combine(_directory, "redis.conf");
        await ExternalProcess.RunAsync("mkfifo", file);
        using ServerProcess node = ServerProcess.Start(file);
        // a FIFO opens once both sides open it; the node then waits for its configuration
        await using FileStream configuration = await Task.Run(
            () => new FileStream(file, FileMode.Open, FileAccess.Write, FileShare.ReadWrite, bufferSize: 0));
        node.Terminate();
        Assert.That(await node.ExitAsync(), Is.Zero);
    }

    [Test]
    public async Task DefaultsFromTheEnvironment_ApplyUnlessAnOptionOverridesThem()
    {
        using TestNode node = new(_directory, "--maxclients", "50");
        node.Start(new Dictionary<string, string> { ["REDIS_RAFT_DEFAULTS"] = "maxclients 40\ntimeout 77" });
        await node.ReadyAsync();

        Assert.That(await node.AskAsync("CONFIG", "GET", "timeout"), Is.EqualTo("[$timeout, $77]"));
        Assert.That(await node.AskAsync("CONFIG", "GET", "maxclients"), Is.EqualTo("[$maxclients, $50]"));
    }

    [Test]
    public async Task WithoutAnyListener_ANodeDoesNotStart()
    {
        string[][] starts =
        [
            ["--bind", "127.0.0.1", Missing],
            ["--port", "0"],
            ["--bind", $"-{Missing}"],
            ["--unixsocket", Path.Combine(_directory, "no", "socket")],
            ["--unixsocket", new string('s', 200)],
        ];
        string[] reasons =
        [
            $"Could not listen on [{Missing}]:",
            "Configured to not listen anywhere: port is 0, tls-port 0",
            "Configured to not listen anywhere: ",
            "Could not listen on the unixsocket ",
            "Could not listen on the unixsocket ",
        ];
        TestNode[] nodes = [.. starts.Select((options, i) => new TestNode(Path.Combine(_directory, $"{i}"), options))];
        foreach (TestNode node in nodes)
            node.Start();
        foreach ((TestNode node, string reason) in nodes.Zip(reasons))
        {
            using (node)
            {
                Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.CannotListen), node.Output);
                Assert.That(node.Output, Does.Contain(reason).And.Not.Contain("Ready to accept"));
            }
        }
    }

    [Test]
    public async Task Readiness_IsLogged_OnlyWhenTheLastPortListens()
    {
        using TestNode node = new(_directory, "--metrics-port", TestNode.SecondPortPlaceholder);
        node.Start();
        await node.PrintedAsync("Ready to accept connections");

        Assert.That(node.Output.Split("Ready to accept connections")[0], Does.Contain("Metrics at http://"));
    }

    /// <summary>The same command run twice, also with .NET's file locking disabled.</summary>
    [Test]
    public async Task ASecondProcess_IsRefused_AndLeavesThePidfileAlone([Values("0", "1")] string locksNothing)
    {
        Dictionary<string, string> environment = new() { ["DOTNET_SYSTEM_IO_DISABLEFILELOCKING"] = locksNothing };
        using TestNode node = new(_directory, "--pidfile", "redis.pid");
        node.Start(environment);
        await node.ReadyAsync();
        string file = Path.Combine(_directory, "redis.pid");
        await Eventually.TrueAsync("the pidfile", () => Task.FromResult(File.Exists(file)));
        using TestNode second = new(_directory, "--pidfile", "redis.pid");
        second.Start(environment);
        Assert.That(await second.Process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryLocked), second.Output);
        Assert.That(File.ReadAllText(file), Is.EqualTo($"{node.Process.Id}\n"));
        Assert.That(await node.TerminateAsync(), Is.Zero);
        Assert.That(File.Exists(file), Is.False);
    }

    /// <summary>Many scripts run "redis-server --daemonize yes" and then use redis-cli immediately.</summary>
    [Test]
    public async Task ADaemon_HasItsOwnProcess_AndIsReadyWhenTheParentExits()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Windows has services instead.");
        Dictionary<string, string> environment = new() { [LocalNode.StopWithParentVariable] = "" };
        using TestNode node = new(_directory, "--daemonize", "yes", "--pidfile", "redis.pid");
        node.Start(environment);
        Assert.That(await node.Process.ExitAsync(), Is.Zero, node.Output);
        string id = await File.ReadAllTextAsync(Path.Combine(_directory, "redis.pid"));
        using Process daemon = Process.GetProcessById(int.Parse(id, CultureInfo.InvariantCulture));
        try
        {
            Assert.That(node.Output, Is.Empty, "it says something only if it fails");
            Assert.That(await node.AskAsync("PING"), Is.EqualTo("+PONG"));
            Assert.That(daemon.SessionId, Is.EqualTo(daemon.Id), "the end of the terminal's session must not stop it");
            node.Start(environment);
            Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryLocked));
            Assert.That(node.Output, Does.Contain("is in use by another process"));
        }
        finally
        {
            daemon.Kill();
        }
    }

    [Test]
    public async Task AnErrorInAFile_IsReportedAtStartup()
    {
        string file = Path.Combine(_directory, "redis.conf");
        await File.WriteAllTextAsync(file, "timeout 5\nrename-command FOO bar\n");
        using ServerProcess node = ServerProcess.Start(file, "--dir", _directory);
        Assert.That(await node.ExitAsync(), Is.EqualTo(ExitCode.BadOptions));
        string reason = $"No such command in rename-command: rename-command FOO bar ({file}, line 2)";
        Assert.That(node.Output, Does.Contain(reason));
    }
}
