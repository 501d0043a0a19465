using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Info;

/// <summary>
/// Introspection and configuration commands, and data whose options change meanwhile. Conversations/*.txt holds blocks
/// of lines with the clients that send them. The expected replies come from redis-server 8.8, and each block restores
/// the options that it changes.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed partial class IntrospectionConversationTests() : SingleNode("--enable-debug-command", "yes")
{
    private static IEnumerable<string> Files => Directory
        .GetFiles(SourceTree.PathOf("Redis.Server.Tests", "Long", "Frontend", "Info", "Conversations"), "*.txt")
        .Select(path => Path.GetFileName(path)).Order(StringComparer.Ordinal);

    [TestCaseSource(nameof(Files))]
    public async Task EveryLine_IsAnsweredAsByRedis(string file)
    {
        string text = await File.ReadAllTextAsync(
            SourceTree.PathOf("Redis.Server.Tests", "Long", "Frontend", "Info", "Conversations", file));
        List<string> differences = [];
        foreach (string block in text.Split("\n\n"))
        {
            string[] ours = await HeardFromAsync(Node.Port, block);
            string[] theirs = await HeardFromAsync(OracleServer.Port, block);
            string[] old = await HeardFromAsync(OracleServer.PortOf(OracleRelease.Redis70), block);
            differences.AddRange(
                from one in ours.Zip(theirs.Select(WithValkeysSubcommand), old)
                where one.First != one.Second && !OurOwn().IsMatch(one.First)
                    && !(one.First == one.Third && AsInRedis70().IsMatch(one.First))
                select $"\n ours: {one.First}\nRedis: {one.Second}");
        }

        Assert.That(string.Concat(differences), Is.Empty);
    }

    private static string WithValkeysSubcommand(string exchange) =>
        exchange.Replace("+CACHING, +GETNAME", "+CACHING, +CAPA, +GETNAME", StringComparison.Ordinal);

    private static async Task<string[]> HeardFromAsync(int port, string block)
    {
        using TestClient clean = await TestClient.ConnectAsync(port);
        await clean.AskAsync("FLUSHALL");
        using Conversation conversation = new(port);
        await conversation.HoldAsync(block);
        return [.. Conversation.ExchangesOf(conversation.Heard).Select(Comparable)];
    }

    /// <summary>
    /// Removes what differs between any two servers: client ids, ports, times, traffic, buffer sizes and modules.
    /// </summary>
    private static string Comparable(string line)
    {
        line = Addresses().Replace(Seconds().Replace(Modules().Replace(line, ""), "$seconds"), "address");
        return Sizes().Replace(Ids().Replace(line, "$1=n"), "$1=n");
    }

    /// <summary>Payloads have the format of Redis 7.0. The others tell of internals that have changed since.</summary>
    [GeneratedRegex(@"^.*\b(dump|object (encoding|refcount)|debug (quicklist|dict-resizing)|maxmemory-samples)\b",
        RegexOptions.IgnoreCase)]
    private static partial Regex AsInRedis70();

    /// <summary>
    /// As in Valkey, EXEC takes conditions and a shutdown has more flags. At maxmemory, MULTI refuses only what may add
    /// data. A hash table has its own order, a list that has shrunk is a listpack at once, and LOLWUT writes no poem.
    /// The history of CLIENT LIST is incomplete.
    /// </summary>
    [GeneratedRegex(@"^\w+: (.*\bexec x|config set shutdown-on-sigint ""x y""|multi \| fcall oom|hscan h 0 novalues"
        + @"|object encoding ql|lolwut|command docs client\|list)", RegexOptions.IgnoreCase)]
    private static partial Regex OurOwn();

    [GeneratedRegex(@"%?\[\$name, \$vectorset, .*?\[\]\]")]
    private static partial Regex Modules();

    [GeneratedRegex(@"127\.0\.0\.1:\d+")]
    private static partial Regex Addresses();

    [GeneratedRegex(@"(?<=\$age-seconds, )\$[0-9.]+|\$[0-9]+\.[0-9]+")]
    private static partial Regex Seconds();

    [GeneratedRegex(@"\b(id|redir|\$id|\$redirect|entry-id|timestamp-[\w-]+)(?:=|, :)[0-9]+")]
    private static partial Regex Ids();

    [GeneratedRegex(@"\b(fd|age|idle|qbuf|qbuf-free|rbs|rbp|tot-mem|argv-mem|multi-mem|obl|events"
        + @"|tot-net-(in|out)|tot-cmds|avg-pipeline-len-(sum|cnt))=(-?[0-9]+|rw?)")]
    private static partial Regex Sizes();
}
