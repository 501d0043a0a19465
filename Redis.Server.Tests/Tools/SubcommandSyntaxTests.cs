using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Tools;

/// <summary>How the arguments of subcommands are parsed, rejected and described.</summary>
[TestFixture]
internal sealed class SubcommandSyntaxTests
{
    private const string Connection = "--user --password --tls --cacert --cacertdir --cert --key --insecure";

    [TestCase("backup", "node1:6379 --to /backups --patience 5")]
    [TestCase("restore", "--from /backups --patience=5 node1:6379")]
    public void ARemovedOption_IsRefused_WithItsReplacement(string name, string line) =>
        Assert.That(
            Assert.Throws<ConfigurationException>(() => Tool.Run(name, line.Split(' '), TextWriter.Null))!.Report,
            Does.Contain("use --timeout"));

    [TestCase("status", $"--watch --json --can-stop {Connection}")]
    [TestCase("local-cluster --nodes 3", "--nodes --groups --port --dir")]
    [TestCase("reshard", $"--slots --to --back --keys-a-second --dry-run {Connection}")]
    [TestCase("rebalance", $"--weight --keys-a-second --dry-run {Connection}")]
    [TestCase("backup node1:6379", $"--to --keep --timeout {Connection}")]
    [TestCase("backup list", "--from --timeout")]
    [TestCase("restore", $"--from --name --cluster --replace --dry-run --timeout {Connection}")]
    [TestCase("recover", "--dir --yes")]
    [TestCase("log show", "--command --grep")]
    [TestCase("log verify", "--dbfilename")]
    public void Help_NamesEveryReleasedOption(string line, string options)
    {
        string[] words = line.Split(' ');
        foreach (string help in (string[])["--help", "-h"])
        {
            using StringWriter output = new();
            Assert.That(Tool.Run(words[0], [.. words[1..], help], output), Is.Zero);
            Assert.That($"{output}", Does.Contain($"redis-raft-server {words[0]} "));
            Assert.That(options.Split(' '), Is.SubsetOf($"{output}".Split(' ', ',').Distinct()));
        }
    }

    [TestCase("status", "Required argument 'host:port' missing")]
    [TestCase("status nowhere", "expected host:port")]
    [TestCase("status a:1 b:2", "b:2")]
    [TestCase("status a:1 --can-stop --json", "cannot be combined")]
    [TestCase("status a:1 --tls --cacert no.crt", "cannot be read")]
    [TestCase("reshard a:1 --slots 1", "--slots and --to")]
    [TestCase("reshard a:1 --to b", "--slots and --to")]
    [TestCase("reshard a:1 --slots x --to b", "expected slots")]
    [TestCase("reshard a:1 --slots 1 --to b --back", "cannot be combined")]
    [TestCase("rebalance a:1 --weight 2", "expected GROUP=WEIGHT")]
    [TestCase("migrate a:1", "'--from' is required")]
    [TestCase("migrate a:1 --from redis://me:secret@b:2", "'--from': expected host:port")]
    [TestCase("migrate redis://:secret@a:1 --from b:2", "@a:1': expected host:port")]
    [TestCase("migrate a:1 rediss://me:a@secret@b:2 --from b:2", "@b:2")]
    [TestCase("status me:secret@a:1", "expected host:port")]
    [TestCase("migrate a:1 --from b:2 --sentinel c:3", "--sentinel and --master-name")]
    [TestCase("migrate a:1 --from b:2 --from-tls --cacert no.crt", "cannot be read")]
    [TestCase("backup a:1", "'--to' is required")]
    [TestCase("backup a:1 --to . --keep 0", "expected a number from 1")]
    [TestCase("backup a:1 --to . --pasword secret", "'--pasword': unknown option")]
    [TestCase("restore --from .", "name the nodes")]
    [TestCase("restore a:1 --from . --until 14:03", "expected a date and time")]
    [TestCase("restore a:1 --from . --until 2026-07-31T14:03 --before 9", "only one of")]
    [TestCase("recover --yes", "--dir")]
    [TestCase("recover .", "with --dir")]
    [TestCase("recover --dir . --yse", "Did you mean --yes?")]
    [TestCase("local-cluster five", "'five' is not an option")]
    [TestCase("local-cluster --node 5", "Did you mean --nodes?")]
    [TestCase("status a:1 --pasword secret", "Did you mean --password?")]
    [TestCase("status a:1 --pasword=secret", "Did you mean --password?")]
    [TestCase("status a:1 --tls --cacert no.crt", "--cacert: ")]
    [TestCase("backup lsit --from .", "Did you mean list?")]
    [TestCase("log shwo .", "Did you mean show?")]
    [TestCase("log", "Required command")]
    [TestCase("log show", "Required argument 'path' missing")]
    public void InvalidArguments_AreNamed(string line, string reason)
    {
        string[] words = line.Split(' ');
        string report =
            Assert.Throws<ConfigurationException>(() => Tool.Run(words[0], words[1..], TextWriter.Null))!.Report;
        Assert.That(report, Does.Contain(reason).And.Contain("--help").And.Not.Contain("secret"));
        Assert.That(report, Does.StartWith($"redis-raft-server {words[0]}"), "no configuration is at fault");
    }

    [Test]
    public void AValue_IsTakenLiterally()
    {
        string[] passwords =
            ["-h", "--help", "--", "--tls", "--user=x", "@file", "a=b:c", "=", " a b ", "\"a\"", "", "a\udcff"];
        foreach (string password in passwords)
        {
            Assert.That(Parse("--password", password, "--user", "me").Password, Is.EqualTo(password));
            Assert.That(Parse($"--password={password}", "--user", "me").Password, Is.EqualTo(password));
            Assert.That(Parse([.. Parse("--password", password).Arguments]).Password, Is.EqualTo(password));
        }
    }

    [Test]
    public void OfRepeatedOptions_TheLastCounts() =>
        Assert.That(Parse("--insecure", "--user", "a", "--insecure", "--user=b").User, Is.EqualTo("b"));

    [Test]
    public void APositionalArgumentWithAnAtSign_IsAPath()
    {
        using StringWriter output = new();
        Assert.That(Tool.Run("log", ["show", "@missing"], output), Is.EqualTo(ExitCode.DataDamaged));
        Assert.That($"{output}", Does.Contain("@missing"));
    }

    private static NodeAccess Parse(params string[] arguments)
    {
        NodeAccess? parsed = null;
        SubcommandSyntax.Run(new Subcommand("test", "", syntax =>
        {
            Lazy<NodeAccess> access = syntax.Connection();
            syntax.Handle(_ =>
            {
                parsed = access.Value;
                return ExitCode.Success;
            });
        }), arguments, Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null));
        return parsed!;
    }
}
