using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Commands;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Oracle;

/// <summary>Our command metadata matches that of a real redis-server.</summary>
[TestFixture]
internal sealed class CommandTableTests
{
    private static readonly CommandTable Table =
        new([.. ReplicatedCommands.Rows, .. CommandCommands.Rows, .. HotKeysCommands.Rows]);

    /// <summary>The commands that Redis has too.</summary>
    private static IEnumerable<Command> Known(OracleConnection oracle) => Table.Commands
        .Where(command => !oracle.Run([new Request("COMMAND", "INFO", command.Name)])[0].Elements[0].IsNull);

    [TestCase(2)]
    [TestCase(3)]
    [Category("Long")]
    public void EveryRow_IsTheSame(int version)
    {
        using OracleConnection oracle = OracleServer.Connect(version);
        int compared = 0;
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (Command command in Known(oracle).Where(command => command.Name != "exec")) // ours takes conditions
        {
            Reply theirs = oracle.Run([new Request("COMMAND", "INFO", command.Name)])[0].Elements[0];
            Reply ours = Ours(version, CommandIntrospection.Info, "COMMAND", "INFO", command.Name).Elements[0];
            Assert.That(Describe(ours), Is.EqualTo(Describe(theirs)), command.Name);
            compared++;
        }

        TestContext.Out.WriteLine($"{compared} rows compared.");
        Assert.That(compared, Is.GreaterThan(100));
    }

    [TestCase(2)]
    [TestCase(3)]
    [Category("Long")]
    public void Documentation_HasTheSameSinceAndGroup(int version)
    {
        using OracleConnection oracle = OracleServer.Connect(version);
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (Command command in Known(oracle).Where(command => command.Subcommands.Count == 0))
        {
            Reply theirs = oracle.Run([new Request("COMMAND", "DOCS", command.Name)])[0];
            Reply ours = Ours(version, CommandIntrospection.Docs, "COMMAND", "DOCS", command.Name);
            Assert.That(Lasting(ours), Is.EqualTo(Lasting(theirs)), command.Name);
        }
    }

    [Test]
    [Category("Long")]
    public void CommandsMissingFrom70_AreDescribedAsIn88()
    {
        using OracleConnection oracle = OracleServer.Connect(3);
        Assert.Multiple(() =>
        {
            foreach (Command command in Table.Commands.Where(command =>
                command.Name == "hotkeys" || (command.Since == GroupVersion.Redis88 && command.Name != "delifeq"
                    && !command.Name.StartsWith("raft.", StringComparison.Ordinal))))
            {
                Reply theirs = oracle.Run([new Request("COMMAND", "INFO", command.Name)])[0];
                Reply ours = Ours(3, CommandIntrospection.Info, "COMMAND", "INFO", command.Name);
                Assert.That(Describe(ours), Is.EqualTo(Describe(theirs)), command.Name);
                theirs = oracle.Run([new Request("COMMAND", "DOCS", command.Name)])[0];
                ours = Ours(3, CommandIntrospection.Docs, "COMMAND", "DOCS", command.Name);
                Assert.That(Lasting(ours), Is.EqualTo(Lasting(theirs)), command.Name);
                Assert.That(Arguments(Field(ours, "arguments")), Is.EqualTo(Arguments(Field(theirs, "arguments"))),
                    command.Name);
            }
        });
    }

    [TestCase("set a b")]
    [TestCase("set a b get")]
    [TestCase("mset a b c d")]
    [TestCase("mset a")]
    [TestCase("get a b")]
    [TestCase("nothing a")]
    [TestCase("keys a")]
    [TestCase("blpop a b c 0")]
    [TestCase("lmpop 2 a b left")]
    [TestCase("lmpop x a b left")]
    [TestCase("lmpop 9 a b left")]
    [TestCase("object encoding k")]
    [TestCase("copy a b replace")]
    [TestCase("bitfield a get u8 0")]
    [TestCase("bitfield a get u8 0 set u8 0 1")]
    [TestCase("bitop and dest a b c")]
    [TestCase("zunionstore d 2 a b weights 1 2")]
    [TestCase("zinter 2 a b")]
    [TestCase("sort a by w_* get # store d")]
    [TestCase("sort a store x store y")]
    [TestCase("georadius a 1 2 3 km store d")]
    [TestCase("sintercard 2 a b limit 3")]
    public void GetKeys_FindsTheSameKeys(string line) => ReferenceRedis.Check(redis =>
    {
        string[] words = ["COMMAND", "GETKEYSANDFLAGS", .. line.Split(' ')];
        Reply theirs = redis.Run([new Request(words)], 3)[0];
        Assert.That(Describe(Ours(3, CommandIntrospection.GetKeysAndFlags, words)), Is.EqualTo(Describe(theirs)));
    });

    [Test]
    [Category("Long")]
    public void List_FiltersByCategoryAndPattern()
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        foreach (string[] filter in new[] { new[] { "ACLCAT", "hash" }, ["ACLCAT", "bitmap"], ["ACLCAT", "nothing"],
            ["PATTERN", "get*"], ["PATTERN", "object|*"], ["MODULE", "x"] })
        {
            Request request = new(["COMMAND", "LIST", "FILTERBY", .. filter]);
            HashSet<string> theirs = [.. oracle.Run([request])[0].Elements.Select(element => element.AsString)];
            string[] ours =
                [.. Ours(2, CommandIntrospection.List, ["COMMAND", "LIST", "FILTERBY", .. filter])
                    .Elements.Select(element => element.AsString)];
            // Redis may have commands that we lack, and we have some of our own.
            Assert.That(ours.Where(name => Exists(oracle, name)), Is.SubsetOf(theirs), string.Join(' ', filter));
            Assert.That(theirs.Where(name => Table.Find(Encoding.ASCII.GetBytes(name)) != null), Is.SubsetOf(ours),
                string.Join(' ', filter));
        }
    }

    private static string[] Lasting(Reply docs)
    {
        Reply[] fields = docs.Elements[1].Elements;
        return [.. fields.Chunk(2).Where(pair => pair[0].AsString is "since" or "group")
            .Select(pair => pair[1].AsString)];
    }

    private static Reply Field(Reply docs, string name) => docs.Elements[1].Elements.Chunk(2)
        .FirstOrDefault(pair => pair[0].AsString == name)?[1] ?? docs.Elements[0];

    /// <summary>The arguments without their descriptions.</summary>
    private static string Arguments(Reply docs) => docs.Kind == '%'
        ? string.Concat(docs.Elements.Chunk(2).Where(pair => pair[0].AsString != "summary")
            .Select(pair => $"{pair[0].AsString}: {Arguments(pair[1])}; "))
        : docs.Elements.Length > 0 ? $"[{string.Join(", ", docs.Elements.Select(Arguments))}]"
        : docs.AsString;

    private static bool Exists(OracleConnection oracle, string name) =>
        !oracle.Run([new Request("COMMAND", "INFO", name)])[0].Elements[0].IsNull;

    private static Reply Ours(int version, Action<CommandTable, CommandArgs, RespWriter> answer, params string[] words)
    {
        using RespWriter frame = new(), reply = new() { Version = version };
        new Request(words).WriteTo(frame);
        RequestParser parser = new();
        parser.Parse(frame.Written, out _);
        answer(Table, parser.Args(frame.Written), reply);
        return Reply.TryRead(reply.Written, out _)!;
    }

    /// <summary>Formats a row as text, with sorted flags and only the subcommands that we have.</summary>
    private static string Describe(Reply reply)
    {
        if (reply.Elements.Length == 0)
            return reply.Kind + reply.AsString;
        IEnumerable<string> parts = reply.Elements.Select(Describe);
        if (reply.Elements[0] is { Kind: '$', AsString: "notes" })
            parts = parts.Where((_, i) => i != 1); // the note's wording is our own
        bool isFlags = reply.Elements.All(element => element.Kind == '+');
        bool isSubcommands = reply.Elements.All(element => element.Elements.Length == 10);
        if (isSubcommands)
            parts = reply.Elements.Where(element => Has(element.Elements[0].AsString)).Select(Describe);
        return $"{reply.Kind}[{string.Join(' ', isFlags || isSubcommands ? parts.Order(StringComparer.Ordinal) : parts)}]";
    }

    private static bool Has(string fullName)
    {
        string[] parts = fullName.Split('|');
        Command? container = Table.Find(Encoding.ASCII.GetBytes(parts[0]));
        return container != null
            && (parts.Length == 1 || Table.FindSubcommand(container, Encoding.ASCII.GetBytes(parts[1])) != null);
    }
}
