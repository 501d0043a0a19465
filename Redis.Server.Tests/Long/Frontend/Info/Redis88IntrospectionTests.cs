using NUnit.Framework;
using Redis.Server.Engine.Acl;

namespace Redis.Server.Tests.Frontend.Info;

/// <summary>The server describes its commands, clients and state as Redis 8.8 does.</summary>
[TestFixture]
[Category("Long")]
internal sealed class Redis88IntrospectionTests : SingleNode
{
    // The server keeps no histogram of key sizes, and does not count iterations of its event loop by what they did.
    private static readonly string[] AbsentFromInfo = ["# Keysizes", "eventloop_cycles_with_clients_processing"];

    [Test]
    public async Task EveryCommand_HasTheSameRow_OrIsKnownToBeAbsent()
    {
        (Reply ours, Reply theirs) = await AskBothAsync("COMMAND");
        Dictionary<string, Reply> rows = RowsOf(ours).ToDictionary(row => row.Elements[0].AsString);
        List<string> differences = [];
        foreach (Reply row in RowsOf(theirs))
        {
            string name = row.Elements[0].AsString;
            bool exists = rows.TryGetValue(name, out Reply? own);
            if (exists == UnimplementedCommands.AreNamedBy($"+{name}"))
                differences.Add($"{name} is {(exists ? "listed as absent" : "missing")}");
            else if (exists && name != "exec" && Describe(own!) != Describe(row)) // EXEC takes conditions here
                differences.Add($"{Describe(own!)}\n  is not {Describe(row)}");
        }

        Assert.That(rows, Has.Count.GreaterThan(350));
        Assert.That(string.Join('\n', differences), Is.Empty);

        static IEnumerable<Reply> RowsOf(Reply all) =>
            all.Elements.SelectMany(row => row.Elements[9].Elements.Prepend(row));

        static string Describe(Reply row) =>
            Descriptions.Remove(string.Join(' ', row.Elements[..9].Select(ReplyText.Of)));
    }

    [Test]
    public async Task Info_HasEverySectionAndField()
    {
        (Reply ours, Reply theirs) = await AskBothAsync("INFO");
        Assert.That(NamesOf(theirs).Except(NamesOf(ours)), Is.EquivalentTo(AbsentFromInfo));

        static IEnumerable<string> NamesOf(Reply info) => info.AsString.Split("\r\n").Select(line => line.Split(':')[0])
            .Where(name => !name.StartsWith("db", StringComparison.Ordinal)
                && !name.StartsWith("errorstat", StringComparison.Ordinal));
    }

    [Test]
    public async Task AClientsLine_HasTheSameFields()
    {
        (Reply ours, Reply theirs) = await AskBothAsync("CLIENT", "INFO");
        Assert.That(NamesOf(ours), Is.EqualTo(NamesOf(theirs)));

        static IEnumerable<string> NamesOf(Reply line) => line.AsString.Split(' ').Select(field => field.Split('=')[0]);
    }

    [TestCase("MEMORY STATS")]
    [TestCase("HELLO")]
    [TestCase("ACL GETUSER default")]
    [TestCase("FUNCTION STATS")]
    [TestCase("CLIENT TRACKINGINFO")]
    public async Task AMap_HasTheSameKeys(string request)
    {
        (Reply ours, Reply theirs) = await AskBothAsync(request.Split(' '));
        Assert.That(KeysOf(ours), Is.EqualTo(KeysOf(theirs)));

        static IEnumerable<string> KeysOf(Reply map) => map.Elements.Chunk(2).Select(pair => pair[0].AsString)
            .Where(key => key is not ['d', 'b', '.', >= '0' and <= '9', ..]);
    }

    [Test]
    public async Task TheCategories_AreTheSame()
    {
        (Reply ours, Reply theirs) = await AskBothAsync("ACL", "CAT");
        Assert.That(ReplyText.Of(ours), Is.EqualTo(ReplyText.Of(theirs)));
        Assert.That(await Node.AskAsync("ACL", "CAT", "array"), Is.EqualTo("[]"));
    }

    [Test]
    public async Task TheSlowLog_CutsEntriesAsConfigured()
    {
        using TestClient client = await ConnectAsync();
        await client.AskAsync("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-entry-max-argc", "3",
            "slowlog-entry-max-string-len", "5");
        await client.AskAsync("RPUSH", "a long key", "1", "2");
        Assert.That(await client.AskAsync("SLOWLOG", "GET", "1"),
            Does.Contain("[$RPUSH, $a lon... (5 more bytes), $... (2 more arguments)]"));
        Assert.That(await InfoField.ReadAsync(client, "slowlog_commands_count"), Is.Not.EqualTo("0"));
    }

    [Test]
    public async Task ANewStream_HasTheConfiguredLimitsForProducers()
    {
        using TestClient client = await ConnectAsync();
        await client.AskAsync("CONFIG", "SET", "stream-idmp-duration", "7", "stream-idmp-maxsize", "9");
        await Eventually.TrueAsync("the options to be applied", async () =>
        {
            await client.PipelineAsync([new("DEL", "s"), new("XADD", "s", "*", "f", "v")]);
            return (await client.AskAsync("XINFO", "STREAM", "s"))
                .Contains("$idmp-duration, :7, $idmp-maxsize, :9", StringComparison.Ordinal);
        });
    }

    private async Task<(Reply Ours, Reply Theirs)> AskBothAsync(params string[] words)
    {
        using OracleConnection oracle = OracleServer.Connect(2);
        using TestClient client = await ConnectAsync();
        return (await client.CallAsync(words), oracle.Run([new Request(words)])[0]);
    }
}
