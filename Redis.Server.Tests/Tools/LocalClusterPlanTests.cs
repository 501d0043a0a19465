using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Tools;

internal sealed class LocalClusterPlanTests
{
    [Test]
    public void WithoutArguments_ThreeNodesFromPort5001()
    {
        LocalClusterPlan plan = Parse([]);
        Assert.Multiple(() =>
        {
            Assert.That((plan.Nodes, plan.PortOf(1), plan.PortOf(3)), Is.EqualTo((3, 5001, 5003)));
            Assert.That(plan.DirectoryOf(2), Is.EqualTo(Path.GetFullPath("local-cluster/node2")));
        });
    }

    [Test]
    public void EveryGroup_WarmsUpQuickly_ButABenchmarksClusterDoesNot()
    {
        Assert.That(Parse(["--groups", "2"]).EachGroup.Select(group => group.WarmsUpQuickly), Is.All.True);
        Assert.That(new LocalClusterPlan(3, 5001, "data", [], "").WarmsUpQuickly, Is.False);
    }

    [Test]
    public void TheQuickWarmUp_IsLeftOut_IfTheUserTunesTheCompiler()
    {
        Dictionary<string, string?> plain = [];
        Dictionary<string, string?> tuned = new() { ["DOTNET_TieredPGO"] = "1" };

        LocalNode.AddQuickWarmUp(plain);
        LocalNode.AddQuickWarmUp(tuned);

        Assert.That(plain["DOTNET_TieredPGO"], Is.EqualTo("0"));
        Assert.That(tuned.Values, Is.EqualTo(new[] { "1" }));
    }

    [Test]
    public void OtherOptions_GoToEveryNode_AndComeLast()
    {
        LocalClusterPlan plan = Parse(
            ["--nodes", "1", "--raft.log-fsync", "no", "--requirepass", "secret"]);
        Assert.That(plan.ArgumentsOf(1).TakeLast(4),
            Is.EqualTo(new[] { "--raft.log-fsync", "no", "--requirepass", "secret" }));
        Assert.That(plan.Password, Is.EqualTo("secret"));
    }

    [TestCase("--requirepass", "--help")]
    [TestCase("--requirepass", "--nodes")]
    [TestCase("--requirepass", "--")]
    [TestCase("--requirepass", "@file")]
    [TestCase("--requirepass", "")]
    [TestCase("--maxmemory 10mb", "--save")]
    public void ServerOptions_ArePassedThroughUnchanged(string first, string second)
    {
        LocalClusterPlan plan = Parse(["--port", "7001", first, second, "--nodes", "5"]);
        Assert.That(plan.NodeOptions, Is.EqualTo(new[] { first, second }));
        Assert.That((plan.FirstPort, plan.Nodes), Is.EqualTo((7001, 5)));
    }

    [Test]
    public void Groups_AreLaidOutConsecutively_AndShareTheSlots()
    {
        LocalClusterPlan plan = Parse(["--groups=3", "--port=7001", "--maxmemory", "10mb"]);
        Assert.That(plan.EachGroup.Select(group => group.PortOf(1)), Is.EqualTo(new[] { 7001, 7004, 7007 }));
        Assert.That(plan.EachGroup[2].DirectoryOf(1), Is.EqualTo(Path.GetFullPath("local-cluster/group3/node1")));
        string[] slots =
            [.. plan.EachGroup.Select(
                group => group.ArgumentsOf(1).SkipWhile(word => word != "--raft.slot-config").ElementAt(1))];
        Assert.That(slots, Is.EqualTo(new[] { "0:5460", "5461:10921", "10922:16383" }));
    }

    [Test]
    public void MetricsPort_IsTheFirstNodes()
    {
        LocalClusterPlan plan = Parse(["--metrics-port", "9121"]);
        Assert.That(Enumerable.Range(1, 3).Select(node => plan.ArgumentsOf(node)[^1]),
            Is.EqualTo(new[] { "9121", "9122", "9123" }));
    }

    [TestCase("*", ExpectedResult = "http://127.0.0.1:9125/")]
    [TestCase("::1", ExpectedResult = "http://[::1]:9125/")]
    public string APage_HasTheAddressOfItsNode(string bind) =>
        $"{Parse(["--groups", "2", "--metrics-port", "9121", "--metrics-bind", bind]).EachGroup[1].PageOf(2)}";

    [TestCase(false, ExpectedResult = "kill -9 7")]
    [TestCase(true, ExpectedResult = "taskkill /f /pid 7")]
    public string TheCommandThatKills_IsTheSystems(bool isWindows) => new ShellSyntax(isWindows).Kill(7);

    [TestCase(false, "/data/node1", ExpectedResult = "/data/node1")]
    [TestCase(false, "it's $5", ExpectedResult = @"'it'\''s $5'")]
    [TestCase(false, "", ExpectedResult = "''")]
    [TestCase(true, @"C:\data\node1", ExpectedResult = @"C:\data\node1")]
    [TestCase(true, @"C:\my data\", ExpectedResult = @"""C:\my data\\""")]
    [TestCase(true, "a\"&b", ExpectedResult = "\"a\"\"&b\"")]
    public string AWord_IsQuotedForTheSystemsShell(bool isWindows, string word) =>
        new ShellSyntax(isWindows).Quote(word);

    [Test]
    public void WithACertificate_NodesUseOnlyTls_AndTheHintsShowHowToConnect()
    {
        ShellSyntax shell = ShellSyntax.OfThisSystem;
        using TestAuthority authority = new("ours");
        string[] files = authority.ServerOptions("node");
        string relative = Path.GetRelativePath(Directory.GetCurrentDirectory(), files[1]);
        LocalClusterPlan plan = Parse(
            ["--port", "7001", "--requirepass", "secret", files[0], relative, .. files[2..]]);
        Assert.Multiple(() =>
        {
            Assert.That(plan.ToolOptions,
                Is.EqualTo($" -a secret --tls --cacert {shell.Quote(authority.CaFile)}"
                    + $" --cert {shell.Quote(files[1])} --key {shell.Quote(files[3])}"));
            Assert.That(string.Join(' ', plan.ArgumentsOf(2)),
                Does.StartWith("--tls-cluster yes --port 0 --tls-port 7002 ")
                    .And.Contain("--raft.cluster-password secret --requirepass secret"));
            Assert.That(plan.ArgumentsOf(1), Does.Contain(files[1]),
                "a path means what it means here, not in the node's directory");
            Assert.That(plan.Access.Tls, Is.Not.Null);
        });
    }

    [TestCase("--tls-cert-file no.crt --tls-key-file no.key --tls-ca-cert-file no.crt", "cannot be read")]
    [TestCase("--nodes 4", "use an odd number: 4 nodes survive no more failures than 3, because a majority of 4 is 3")]
    [TestCase("--nodes 0", "expected a number from 1 to 99")]
    [TestCase("--nodes", "Required argument missing for option: '--nodes'")]
    [TestCase("--port 65535", "the ports would end beyond 65535")]
    [TestCase("--raft.no-such-option 1", "Bad directive or wrong number of arguments")]
    public void InvalidArguments_AreReported(string arguments, string reason) =>
        Assert.That(Refusal(() => Parse(arguments.Split(' '))), Does.Contain(reason));

    [Test]
    public void ABusyPort_IsNamedBeforeAnythingStarts()
    {
        using Socket busy = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        busy.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        busy.Listen(1);
        int port = ((IPEndPoint)busy.LocalEndPoint!).Port;
        LocalClusterPlan plan = Parse(["--nodes", "1", "--port", $"{port}"]);
        Assert.That(Refusal(plan.Prepare),
            Does.Contain($">>> 'port {port}'").And.Contain("choose other ports with --port"));
    }

    [Test]
    public void ADirectoryThatCannotBeWritten_IsNamed()
    {
        string file = Path.GetTempFileName();
        try
        {
            LocalClusterPlan plan = Parse(["--nodes", "1", "--port", "1", "--dir", file])
                with
            { FirstPort = LoopbackPorts.Next() };
            Assert.That(Refusal(plan.Prepare),
                Does.Contain($">>> 'dir {file}'").And.Contain("choose another with --dir"));
        }
        finally
        {
            File.Delete(file);
        }
    }

    private static LocalClusterPlan Parse(IReadOnlyList<string> arguments)
    {
        LocalClusterPlan? plan = null;
        SubcommandSyntax.Run(new Subcommand("local-cluster", "", syntax =>
        {
            Func<ToolContext, LocalClusterPlan> read = LocalClusterPlan.Define(syntax);
            syntax.Handle(context => (plan = read(context)).Nodes);
        }), arguments, Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null));
        return plan!;
    }

    private static string Refusal(Action action) => Assert.Throws<ConfigurationException>(action)!.Report;
}
