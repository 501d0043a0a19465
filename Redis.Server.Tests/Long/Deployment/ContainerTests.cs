using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text.Json;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Deployment;

/// <summary>The image's contents and the files that start it, tested without a container engine.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")] // the files are for Linux
[Category("Long")]
internal sealed class ContainerTests
{
    private string _root = null!;

    private static string EntryPoint => SourceTree.PathOf("docs", "deploy", "entrypoint.sh");

    private static string HealthCheck => SourceTree.PathOf("docs", "deploy", "health-check.sh");

    private static string Compose => File.ReadAllText(SourceTree.PathOf("docs", "deploy", "compose.yml"));

    /// <summary>The options of each group. The last one is the raft.bootstrap list.</summary>
    private static string[][] OptionsOfCompose =>
        [.. Regex.Matches(Compose, "(?m)^  command: (.*)$").Select(
            command => JsonSerializer.Deserialize<string[]>(command.Groups[1].Value)!)];

    [SetUp]
    public void SetUp()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("The image is one for Linux.");
        _root = Directory.CreateTempSubdirectory("image").FullName;
    }

    [TearDown]
    public void TearDown() => Directory.Delete(_root, recursive: true);

    [TestCase("", "", "--dir /data --protected-mode no")]
    [TestCase("--bind 0.0.0.0", "", "--dir /data --protected-mode no --bind 0.0.0.0")]
    [TestCase("--hz 1", "", "--dir /data --port 1 --protected-mode no --hz 1", "1")]
    [TestCase("/etc/node.conf --hz 1", "", "/etc/node.conf --dir /data --port 1 --hz 1", "1")]
    [TestCase("--protected-mode yes", "node1:6379",
        "--dir /data --raft.addr node1:6379 --protected-mode no --protected-mode yes")]
    [TestCase("redis-server --bind 0.0.0.0 --loadmodule redisraft.so", "",
        "--dir /data --protected-mode no --bind 0.0.0.0 --loadmodule redisraft.so")]
    [TestCase("redis-server /etc/node.conf --hz 1", "", "/etc/node.conf --dir /data --hz 1")]
    [TestCase("redis-raft-server /etc/redis/config", "", "/etc/redis/config --dir /data")]
    [TestCase("redis-server", "", "--dir /data --protected-mode no")]
    [TestCase("/usr/local/bin/valkey-server", "", "--dir /data --protected-mode no")]
    [TestCase("redis-raft-server status node1:6379", "node1:6379", "status node1:6379", "1")]
    [TestCase("redis-raft-server recover --dir /data", "", "recover --dir /data")]
    [TestCase("backup node1:6379 --to /b", "", "backup node1:6379 --to /b")]
    [TestCase("proxy node1:6379 node2:6379", "node1:6379", "proxy node1:6379 node2:6379", "3000")]
    [TestCase("redis-server --version", "", "--version")]
    [TestCase("--check-config /etc/node.conf", "", "--check-config /etc/node.conf")]
    public async Task TheEntryPoint_AddsDefaultsThatOptionsMayOverride(
        string arguments, string address, string started, string port = "")
    {
        Fake("redis-raft-server", "echo \"$@\"");
        ProcessStartInfo start = Shell(EntryPoint, arguments, ("RAFT_ADDR", address), ("PORT", port));
        (int code, string output) = await ExternalProcess.RunAsync(start);
        Assert.That((code, output.Trim()), Is.EqualTo((0, started)));
    }

    [Test]
    public async Task TheEntryPoint_RunsEverySubcommand([Values("", "redis-server ")] string program)
    {
        Fake("redis-raft-server", "echo \"$@\"");
        foreach (Subcommand subcommand in Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null).Subcommands)
        {
            Assert.That(await ExternalProcess.RunAsync(Shell(EntryPoint, $"{program}{subcommand.Name} --help")),
                Is.EqualTo((0, $"{subcommand.Name} --help\n")));
        }
    }

    [TestCase(null, "", "", "node's")]
    [TestCase("default", "", "", "node's")]
    [TestCase("alice", "", "", "")]
    [TestCase(null, "operator's", "missing", "operator's")]
    [TestCase(null, "", "missing", "")]
    public void ASubcommand_UsesTheNodesPassword_UnlessTheOperatorGivesCredentials(
        string? user, string given, string file, string expected)
    {
        Dictionary<string, string> variables =
            new() { ["REDISCLI_AUTH"] = given, ["REQUIREPASS_FILE"] = file, ["REQUIREPASS"] = "node's" };
        Assert.That(ConnectionOptions.DefaultPassword(user, name => variables[name]), Is.EqualTo(expected));
    }

    /// <summary>A container's host name contains a dot only if the user chose it.</summary>
    [TestCase("x9.redisraft.internal", "--port {0}", "x9.redisraft.internal:{0}")]
    [TestCase("x9.redisraft.internal", "--PORT {0}", "x9.redisraft.internal:{0}")]
    [TestCase("x9.redisraft.internal", "--port {0} --RAFT.ADDR other.host:{0}", "other.host:{0}")]
    [TestCase("x9.redisraft.internal", "node.conf", "from.file:{0}")]
    [TestCase("a1b2c3", "--port {0}", "")]
    public async Task AHostNameWithADot_IsTheDefaultAddress(
        string hostName, string arguments, string address)
    {
        NeedsCli();
        int port = LoopbackPorts.Next();
        string Of(string text) => text.Replace("{0}", $"{port}", StringComparison.Ordinal);
        Fake("redis-raft-server", $"exec \"{ServerProcess.Program}\" \"$@\" --bind 127.0.0.1");
        Fake("hostname", $"echo {hostName}");
        string file = Path.Combine(_root, "node.conf");
        await File.WriteAllTextAsync(file, Of("port {0}\nraft.addr from.file:{0}\n"));
        ProcessStartInfo start = Shell(EntryPoint, Of(arguments).Replace("node.conf", file, StringComparison.Ordinal),
            ("DATA_DIR", _root), (LocalNode.StopWithParentVariable, "1"));
        start.RedirectStandardInput = start.RedirectStandardOutput = true;
        using Process node = ExternalProcess.Start(start);
        string said = await Eventually.GetAsync("the node's address", async () =>
        {
            (int code, string reply) = await ExternalProcess.RunAsync(
                "redis-cli", "-p", $"{port}", "CONFIG", "GET", "raft.addr");
            return code == 0 ? reply : null;
        });
        Assert.That(said.Split('\n')[1], Is.EqualTo(Of(address)));
    }

    [Test]
    public async Task ARemovedNode_JoinsAgain_WhenItsSetHasGrownAgain()
    {
        Fake("redis-raft-server", "exit 0");
        Task<(int, string)> StartAsync(string pod) => ExternalProcess.RunAsync(
            Shell(EntryPoint, "", ("DATA_DIR", _root), ("POD_UID", pod)));
        await StartAsync("one");
        string removed = Path.Combine(_root, "removed-node-4");
        Directory.CreateDirectory(removed);
        await StartAsync("one");
        Assert.That(removed, Does.Exist, "the pod's container was just started again");
        await StartAsync("two");
        Assert.That(removed, Does.Not.Exist);
        Assert.That(Path.Combine(_root, "former-node-4"), Does.Exist);
    }

    [TestCase("secret\n", "secret")]
    [TestCase("\uFEFF\"a\\b $c #ä'\r\n", "\"a\\b $c #ä'")]
    public async Task APasswordInAFile_ReachesTheServer_ButNotItsCommandLine(string content, string password)
    {
        Fake("redis-raft-server", "echo \"$@\"; cat");
        string file = Path.Combine(_root, "password");
        await File.WriteAllTextAsync(file, content);
        (_, string output) = await ExternalProcess.RunAsync(
            Shell(EntryPoint, "", ("REQUIREPASS_FILE", file), ("RAFT_CLUSTER_PASSWORD_FILE", file)));
        using StringReader lines = new(output);
        Assert.That(await lines.ReadLineAsync(), Is.EqualTo("--dir /data --protected-mode no -"));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["-"], lines);
        Assert.That((options.Security.RequirePass, options.Raft.ClusterPassword), Is.EqualTo((password, password)));
        Assert.That(ConnectionOptions.DefaultPassword(null, name => name == "REQUIREPASS_FILE" ? file : null),
            Is.EqualTo(password), "subcommands read the file alike");
    }

    [Test]
    public async Task APasswordInTheCommand_ReachesTheServer_ButIsNoArgumentOfItsInit()
    {
        Fake("tini", "echo \"$*\"; shift; exec \"$@\"");
        Fake("redis-raft-server", "echo \"$*\"");
        (_, string output) =
            await ExternalProcess.RunAsync(Shell(EntryPoint, "--requirepass s3$cret", ("TINI_SUBREAPER", "1")));

        string[] lines = output.Trim().Split('\n');
        Assert.That(lines[0], Does.StartWith("-- ").And.Not.Contain("s3"));
        Assert.That(lines[1], Does.EndWith("--requirepass s3$cret"));
    }

    [TestCase("/dev/null")]
    [TestCase("missing")]
    public async Task AFileWithoutAPassword_StartsNoOpenServer(string file)
    {
        Fake("redis-raft-server", "exit 0");
        (int code, string output) = await ExternalProcess.RunAsync(Shell(EntryPoint, "", ("REQUIREPASS_FILE", file)));
        Assert.That(code, Is.EqualTo(1));
        Assert.That(output, Does.Contain($"no password for requirepass in {file}"));
    }

    [TestCase("# protected-mode yes\ninclude /dev/null\n", "yes", "no yes .")]
    [TestCase("\uFEFFprotected-mode yes\r\ndir other\r\nraft.standalone member\r\n", "yes", "yes member other")]
    [TestCase("raft.standalone yes\n", "member", "no member .")]
    public async Task InPlaceOfRedis_TheFileOverridesTheImagesDefaults(string content, string variable, string values)
    {
        Fake("redis-raft-server", "echo \"$@\"; echo \"$REDIS_RAFT_DEFAULTS\"");
        string other = Directory.CreateDirectory(Path.Combine(_root, "other")).FullName;
        string file = Path.Combine(_root, "redis.conf");
        await File.WriteAllTextAsync(file, content.Replace("other", other, StringComparison.Ordinal));
        string[] lines = await StandaloneAsync(file, ("RAFT_STANDALONE", variable));

        // The server reads the defaults before the file.
        string both = Path.Combine(_root, "both.conf");
        await File.WriteAllLinesAsync(both, [.. lines[1..], $"include {file}"]);
        ServerOptions options = CommandLine.Parse(ModuleList.All, [both, .. lines[0].Split(' ')[1..]], TextReader.Null);
        Assert.That($"{options.Table.Find("protected-mode")!.Text} {options.Table.Find("raft.standalone")!.Text} "
            + Path.GetRelativePath(_root, options.Directory), Is.EqualTo(values));
    }

    [Test]
    public async Task InPlaceOfRedis_ADirectoryForTheFile_IsReportedAndLeftOut()
    {
        Fake("redis-raft-server", "echo \"$@\"");
        string file = Directory.CreateDirectory(Path.Combine(_root, "redis.conf")).FullName;
        Assert.That(await StandaloneAsync($"redis-server {file} --hz 1", ("RAFT_STANDALONE", "yes")),
            Is.EqualTo(["--hz 1", $"{file} is a directory, so the server starts without a configuration file."]));
    }

    /// <summary>A node's address and files show that such a variable was meant for it, as 0.4.0 allowed.</summary>
    [TestCase("upload.png", false)]
    [TestCase("upload.0000000001", false)]
    [TestCase("raft.meta", true)]
    [TestCase("redisraft.db.0000000007", true)]
    [TestCase("raft.durable", true)]
    public async Task InPlaceOfRedis_TheVariablesOfAnApplication_AreIgnored(string file, bool areMeant)
    {
        Fake("redis-raft-server", "echo \"$@\"; echo \"$REDIS_RAFT_DEFAULTS\"");
        string other = Directory.CreateDirectory(Path.Combine(_root, "other")).FullName;
        await File.WriteAllTextAsync(Path.Combine(other, file), "");
        string[] lines = await StandaloneAsync("valkey-server", ("RAFT_STANDALONE", "yes"), ("PORT", "3000"),
            ("DATA_DIR", other), ("RAFT_ADDR", areMeant ? "redis1:3000" : "redis1:6379"));

        using StringReader defaults = new(string.Join('\n', lines[1..]));
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["-", .. lines[0].Split(' ')], defaults);
        Assert.That((options.Port, options.Directory), Is.EqualTo(areMeant ? (3000, other) : (6379, _root)));
    }

    [Test]
    public async Task TheEntryPoint_RunsOtherCommandsUnchanged()
    {
        Fake("redis-raft-server", "exit 9");
        (int code, string output) = await ExternalProcess.RunAsync(Shell(EntryPoint, "echo redis-cli -h node1"));
        Assert.That((code, output.Trim()), Is.EqualTo((0, "redis-cli -h node1")));
    }

    /// <summary>
    /// An address in compose.yml must reach the same node from the containers and from the host. With the policy
    /// on-failure, the nodes would stay down after the engine restarts.
    /// </summary>
    [Test]
    public void InCompose_PortsAreThoseOfTheAddresses_AndNodesRestartWithTheEngine()
    {
        Match[] nodes = Regex.Matches(Compose, "PORT: \"(\\d+)\"\\s+RAFT_ADDR: (\\S+)\\s+ports:\\s+- \"(\\S+)\"")
            .ToArray();
        string[] ports = [.. nodes.Select(node => node.Groups[1].Value)];
        string[] addresses = [.. nodes.Select(node => node.Groups[2].Value)];
        Assert.That(addresses, Is.EqualTo(OptionsOfCompose.SelectMany(options => options[^1].Split(','))));
        Assert.That(addresses, Is.EqualTo(ports.Select((port, i) => $"node{i + 1}:{port}")));
        string[] published = [.. nodes.Select(node => node.Groups[3].Value)];
        Assert.That(published, Is.EqualTo(ports.Select(port => $"127.0.0.1:{port}:{port}")));
        Assert.That(Compose, Does.Match(@"x-node: &node\n(  .*\n)*  restart: unless-stopped\n"));
        Assert.That(Regex.Count(Compose, "(?m)^ *restart:"), Is.EqualTo(1), "no service overrides the policy");
    }

    /// <summary>
    /// This makes a rolling update wait for each node, and keeps clients away from nodes that cannot serve them.
    /// </summary>
    [Test]
    public async Task InKubernetes_ReadinessComesFromTheNode_AndClientsReachOnlyReadyOnes()
    {
        string text = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", "kubernetes.yml"));
        Assert.That(text, Does.Match(@"readinessProbe:\n +exec: {command: \[health-check.sh, ready\]}"));
        Assert.That(text, Does.Match(@"preStop:\n +exec: .*until health-check.sh can-stop;"));
        Assert.That(text, Does.Match(@"livenessProbe:\n +exec: {command: \[health-check.sh, alive\]}"));
        string[] services = [.. text.Split("---\n").Where(part => part.Contains("kind: Service\n",
            StringComparison.Ordinal))];
        Assert.That(services.Single(service => !service.Contains("publishNotReadyAddresses",
            StringComparison.Ordinal)), Does.Contain("name: redis-raft-clients"));
    }

    [TestCase("compose.yml", "\"--raft.slot-config\", \"\", \"--raft.bootstrap\", \"node1")]
    [TestCase("stack.yml", "--raft.slot-config \"\" --raft.bootstrap")]
    [TestCase("kubernetes.yml", "--raft.slot-config\n            - \"\"\n")]
    public async Task TheStepBeforeASecondGroup_EmptiesTheSlots_InOneLine(string name, string expected)
    {
        string file = SourceTree.PathOf("docs", "deploy", name), text = await File.ReadAllTextAsync(file);
        string script = Regex.Match(text, $"# +sed -i.old '(.*)' docs/deploy/{name}").Groups[1].Value;
        (int code, string edited) = await ExternalProcess.RunAsync("sed", script, file);
        Assert.That((code, edited.Split('\n').Except(text.Split('\n')).Count()), Is.EqualTo((0, 1)));
        Assert.That(edited, Does.Contain(expected));
    }

    /// <summary>The command in the file derives a second group, which leaves all slots to the first one.</summary>
    [Test]
    public async Task AnotherGroupInKubernetes_IsTheSameUnderAnotherName()
    {
        string file = SourceTree.PathOf("docs", "deploy", "kubernetes.yml");
        string text = await File.ReadAllTextAsync(file);
        string script = Regex.Match(text, "# +sed '(.*)' docs/deploy/kubernetes.yml").Groups[1].Value;
        (int code, string other) = await ExternalProcess.RunAsync("sed", script, file);
        Assert.That(code, Is.Zero);
        Assert.That(Regex.Match(text, @"--raft\.slot-config\n +- (.*)").Groups[1].Value, Is.EqualTo("\"0:16383\""));
        Assert.That(Regex.Match(other, @"--raft\.slot-config\n +- (.*)").Groups[1].Value, Is.EqualTo("\"\""));
        Assert.That(other, Does.Contain("redis-raft-b-0.redis-raft-b.$(POD_NAMESPACE).svc:6379,redis-raft-b-1."));
        Assert.That(Regex.Matches(other, "app: ([a-z-]+)").Select(app => app.Groups[1].Value),
            Is.All.EqualTo("redis-raft-b"));
        Assert.That(other, Does.Contain("name: \"redis-raft-clients\"").And.Contain("name: \"redis-raft-nodes\""));
    }

    /// <summary>
    /// Reproduces compose.yml with plain processes: host names, no INIT, the health check, SIGTERM, and a client that
    /// cannot follow a redirect to another name.
    /// </summary>
    [Test]
    public async Task ThreeNodesOfTheImage_FormAClusterByTheirHostNames()
    {
        NeedsCli();
        Fake("redis-raft-server", $"exec \"{ServerProcess.Program}\" \"$@\"");
        int[] ports = [LoopbackPorts.Next(), LoopbackPorts.Next(), LoopbackPorts.Next()];
        string list = string.Join(',', ports.Select(port => $"localhost:{port}"));
        string options = $"{string.Join(' ', OptionsOfCompose[0][..^1])} {list} --bind 127.0.0.1 --logfile node.log";
        List<Process> nodes = [];
        try
        {
            foreach (int port in ports)
            {
                string data = Directory.CreateDirectory(Path.Combine(_root, $"data{port}")).FullName;
                ProcessStartInfo start = Shell(
                    EntryPoint, options, ("PORT", $"{port}"), ("RAFT_ADDR", $"localhost:{port}"), ("DATA_DIR", data),
                    (LocalNode.StopWithParentVariable, "1"));
                start.RedirectStandardInput = true;
                nodes.Add(ExternalProcess.Start(start));
            }

            foreach (int port in ports)
            {
                await Eventually.TrueAsync($"node {port} to be healthy", async () =>
                    (await ExternalProcess.RunAsync(Shell(HealthCheck, "", ("PORT", $"{port}")))).Code == 0);
            }

            await Eventually.TrueAsync("a cluster of three", async () =>
            {
                (_, string info) = await ExternalProcess.RunAsync("redis-cli", "-p", $"{ports[0]}", "INFO", "raft");
                return info.Contains("raft_num_voting_nodes:3", StringComparison.Ordinal);
            });
            foreach (int port in ports)
            {
                await Eventually.TrueAsync($"a write at {port}", async () =>
                {
                    (_, string reply) = await ExternalProcess.RunAsync("redis-cli", "-p", $"{port}", "SET", "a", "1");
                    Assert.That(reply, Does.Not.Contain("MOVED"));
                    return reply.Contains("OK", StringComparison.Ordinal);
                });
            }

            Assert.That((await ExternalProcess.RunAsync("/bin/sh", "-c", $"kill -TERM {nodes[0].Id}")).Code, Is.Zero);
            await nodes[0].WaitForExitAsync(new CancellationTokenSource(Eventually.Limit).Token);
            Assert.That(nodes[0].ExitCode, Is.Zero, "the entry point has become the server: it gets the signal");
            Assert.That((await ExternalProcess.RunAsync(Shell(HealthCheck, $"{ports[0]}"))).Code, Is.EqualTo(1),
                "nobody answers");
        }
        finally
        {
            nodes.ForEach(node => node.Dispose());
        }
    }

    /// <summary>A failed liveness check would kill the node and all its clients' connections.</summary>
    [Test]
    public async Task ANodeThatServesItsClients_IsAlive()
    {
        NeedsCli();
        using TestNode node = new(Path.Combine(_root, "node"), "--requirepass", "secret", "--maxclients", "1");
        node.Start();
        await node.ReadyAsync();
        Assert.That(await HealthAsync("", node), Is.Zero, "it wants a password");
        using TestClient client = await Eventually.GetAsync("the check's connection to be released", async () =>
        {
            TestClient next = await node.ConnectAsync();
            if (await next.AskAsync("AUTH", "secret") == "+OK")
                return next;

            next.Dispose();
            return null;
        });
        Assert.That(await HealthAsync("alive", node), Is.Zero, "all places are taken");
        Assert.That((await HealthAsync("started", node), await HealthAsync("ready", node)), Is.EqualTo((0, 1)),
            "it belongs to no cluster");
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        await Eventually.TrueAsync("it to be ready", async () => await HealthAsync("ready", node) == 0);
        node.Process.Kill();
        Assert.That(await HealthAsync("alive", node), Is.EqualTo(1));
    }

    /// <summary>The next node may be stopped only once this one has loaded its data.</summary>
    [Test]
    public async Task ANodeThatLoads_IsAliveAndNotReady()
    {
        NeedsCli();
        using TestNode node = new(Path.Combine(_root, "node"));
        node.Start("--raft.bootstrap", node.Address);
        await node.ReadyAsync();
        await Eventually.TrueAsync("a key", async () => await node.AskAsync("SET", "a", "1") == "+OK");
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        node.Process.Kill();
        node.Start("--key-load-delay", "3000000");
        await node.ReadyAsync();
        Assert.That((await HealthAsync("alive", node), await HealthAsync("started", node),
            await HealthAsync("ready", node)), Is.EqualTo((0, 1, 1)));
        await Eventually.TrueAsync("it to be ready", async () => await HealthAsync("ready", node) == 0);
    }

    /// <summary>
    /// Swarm makes a task reachable after its first successful check, and kills it after several failed ones.
    /// </summary>
    [Category("Long")]
    [Test]
    public async Task InSwarm_ANodeThatCatchesUpStaysHealthy_AndARemovedOneIsNot()
    {
        NeedsCli();
        using TestCluster cluster = await TestCluster.FormAsync(1, TestCluster.ProductTiming);
        TestNode leader = cluster.Nodes[0];
        Assert.That(await leader.AskAsync("SET", "a", new string('x', 100)), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        TestNode node = await cluster.AddAsync("--key-load-delay", "2000000");
        Assert.That(await HealthAsync("started", node), Is.Zero, "the leader has to reach it");
        Task<string> joining = node.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address);
        await Eventually.TrueAsync("it to catch up", async () =>
        {
            Assert.That(await HealthAsync("started", node), Is.Zero);
            return await HealthAsync("ready", node) == 0;
        });
        Assert.That(await joining, Is.EqualTo("+OK"));
        Assert.That((await node.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));

        await Eventually.TrueAsync("its removal",
            async () => await leader.AskAsync("RAFT.NODE", "REMOVE", "2") == "+OK");
        Assert.That(await node.Process.ExitAsync(), Is.Zero);
        node.Start();
        await node.ReadyAsync();
        Assert.That(await node.AskAsync("RAFT.HEALTH"), Is.EqualTo("+none starting removed"));
        Assert.That((await node.InfoAsync()).Field("raft_formation_warning"), Does.Contain("was removed"));
        Assert.That((await HealthAsync("alive", node), await HealthAsync("started", node)), Is.EqualTo((0, 1)));
    }

    /// <summary>The preStop hook: the update of a Parallel StatefulSet does not look at the other pods.</summary>
    [Category("Long")]
    [Test]
    public async Task ANode_CannotStop_WhileTheMajorityNeedsIt()
    {
        Fake("redis-raft-server", "echo a full container has no memory for a second process; exit 1");
        using TestCluster cluster = await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        TestNode node = cluster.Nodes[0];
        cluster.Nodes[2].Process.Kill();
        await Eventually.TrueAsync("it to have to wait", async () => await HealthAsync("can-stop", node) == 1);
        cluster.Nodes[2].Start();
        await Eventually.TrueAsync("it to be free to stop", async () => await HealthAsync("can-stop", node) == 0);
        node.Process.Kill();
        Assert.That(await HealthAsync("can-stop", node), Is.Zero, "a node that does not answer holds nothing up");
    }

    /// <summary>Docker forwards a name without a healthy task to the public DNS.</summary>
    [Test]
    public void TheNamesOfTheStack_AreInADomainThatNobodyCanOwn()
    {
        string stack = File.ReadAllText(SourceTree.PathOf("docs", "deploy", "stack.yml"));
        Assert.That(Regex.Matches(stack, @"redisraft2?\.(\w+)").Select(name => name.Groups[1].Value),
            Is.Not.Empty.And.All.EqualTo("internal"));
    }

    [Test]
    public void TheImage_NeedsNoBuildKit_AndIsPublishedLikeTheRelease()
    {
        string text = File.ReadAllText(SourceTree.PathOf("docs", "deploy", "Dockerfile"));
        Assert.That(text, Does.Not.Match(@"--(chmod|link|mount)\b|<<|# *syntax=|TARGETARCH"), "these need BuildKit");
        static string[] PropertiesIn(string file) => [.. Regex.Matches(file, @"-p:[\w=/.]+").Select(one => one.Value)];
        Assert.That(PropertiesIn(text),
            Is.Not.Empty.And.SubsetOf(PropertiesIn(File.ReadAllText(SourceTree.PathOf(".ci", "cake", "publish.cake")))));
        Assert.That(Compose, Does.Contain($"/dotnet/sdk:{Environment.Version.ToString(2)}\n"));
        Assert.That(File.ReadAllText(SourceTree.PathOf("docs", "containers.md")),
            Does.Contain($"-t redis-on-raft:{ServerVersion.Text} "), "the tag in kubernetes.yml");
    }

    /// <summary>
    /// The server accepts the options in the files. Validating the YAML itself would need a container engine.
    /// </summary>
    [TestCase("compose.yml")]
    [TestCase("stack.yml")]
    [TestCase("kubernetes.yml")]
    [TestCase("Dockerfile")]
    public void TheOptionsInTheFiles_AreAcceptedByTheServer(string file)
    {
        string text = File.ReadAllText(SourceTree.PathOf("docs", "deploy", file));
        string[] named =
            [.. text.Split(' ', '"', ',', '[', ']', '\n')
                .Where(word => word.StartsWith("--", StringComparison.Ordinal)
                    && word.Contains("raft.", StringComparison.Ordinal) | word == "--bind")];
        Assert.Multiple(() =>
        {
            Assert.That(text, Does.Not.Contain("\t"));
            Assert.That(named, Is.Not.Empty);
            foreach (string name in named)
                Assert.That(new ServerOptions(ModuleList.All).Table.Find(name[2..]), Is.Not.Null, name);
        });
    }

    /// <summary>In a 128 MB container, the runtime limits the heap to three quarters of that.</summary>
    [Test]
    public async Task ANodeIn128Megabytes_RefusesWritesAtMaxmemory_AndKeepsRunning()
    {
        const long limit = 128L << 20;
        using TestNode node = new(Path.Combine(_root, "node"), "--raft.log-max-file-size", "16mb");
        node.Start(new Dictionary<string, string>
        {
            ["DOTNET_GCHeapHardLimit"] = (limit * 3 / 4).ToString("X",
            CultureInfo.InvariantCulture)
        }, "--raft.bootstrap", node.Address);
        using ResidentPeak peak = new();
        peak.Watch(node.Process.Id);
        await node.ReadyAsync();
        using TestClient client = await node.ConnectAsync();
        await Eventually.TrueAsync("a cluster of one", async () => await client.AskAsync("SET", "first", "1") == "+OK");
        string value = new('v', 16 * 1024);
        string reply = "";
        for (int i = 0; i < 20_000 && !reply.StartsWith("-OOM", StringComparison.Ordinal); i++)
            reply = await client.AskAsync("SET", $"key{i}", value);
        Assert.That(reply, Does.StartWith("-OOM"));
        Assert.That(await client.AskAsync("GET", "first"), Is.EqualTo("$1"));
        Assert.That(await client.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", "key", value), Is.EqualTo("+OK"));
        TestContext.Out.WriteLine($"peak of the memory that the kernel cannot drop: {peak.Bytes >> 20} MB");
        Assert.That(peak.Bytes, Is.InRange(1, ResidentPeak.AllowedIn(limit)));
    }

    [Test]
    public async Task OnASmallTmpfs_ANodeWarnsOnce_AndKeepsItsFilesSmall()
    {
        using SmallDisk disk = SmallDisk.Mount(32);
        using TestNode node = new(Path.Combine(disk.Path, "node"), "--raft.standalone", "yes");
        node.Start(new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = "6000000" });
        await node.PrintedAsync("restored");
        await node.ReadyAsync();
        for (int megabytes = 0; megabytes < 40; megabytes++)
        {
            Assert.That(await node.AskAsync("SET", "key", new string('v', 1_000_000)), Is.EqualTo("+OK"));
            await Eventually.TrueAsync("compaction",
                () => Task.FromResult(new DriveInfo(disk.Path).AvailableFreeSpace > 16 << 20));
        }

        Assert.That(Regex.Count(node.Output, "directory is in memory.* 4.00M"), Is.EqualTo(1), node.Output);
    }

    private static void NeedsCli()
    {
        if (InstalledProgram.Find("redis-cli") is null)
            Assert.Ignore("redis-cli is not installed.");
    }

    private async Task<int> HealthAsync(string question, TestNode node) =>
        (await ExternalProcess.RunAsync(Shell(HealthCheck, $"{question} {node.Port}"))).Code;

    private async Task<string[]> StandaloneAsync(string arguments, params (string Name, string Value)[] environment)
    {
        ProcessStartInfo start = Shell(EntryPoint, arguments, environment);
        start.WorkingDirectory = _root;
        return (await ExternalProcess.RunAsync(start)).Output.Trim().Split('\n');
    }

    private void Fake(string name, string body)
    {
        string path = Path.Combine(_root, name);
        File.WriteAllText(path, $"#!/bin/sh\n{body}\n");
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
    }

    /// <summary>Runs one of the image's scripts, with the test's own programs first on the PATH.</summary>
    private ProcessStartInfo Shell(string script, string arguments, params (string Name, string Value)[] environment)
    {
        ProcessStartInfo start = new("/bin/sh",
            [script, .. arguments.Split(' ', StringSplitOptions.RemoveEmptyEntries)]);
        start.Environment["PATH"] = $"{_root}{Path.PathSeparator}{start.Environment["PATH"]}";
        foreach ((string name, string value) in environment)
            start.Environment[name] = value;
        return start;
    }
}
