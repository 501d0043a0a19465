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
    public async Task Every_line_is_answered_as_by_Redis(string file)
    {
        string text = await File.ReadAllTextAsync(
            SourceTree.PathOf("Redis.Server.Tests", "Long", "Frontend", "Info", "Conversations", file));
        List<string> ours = [], theirs = [];
        foreach (string block in text.Split("\n\n"))
        {
            ours.AddRange(await HeardFromAsync(Node.Port, block));
            theirs.AddRange(await HeardFromAsync(OracleServer.Port, block));
        }

        Conversation.AssertEqual(ours, theirs);
    }

    private static async Task<string[]> HeardFromAsync(int port, string block)
    {
        using TestClient clean = await TestClient.ConnectAsync(port);
        await clean.AskAsync("FLUSHALL");
        using Conversation conversation = new(port);
        await conversation.HoldAsync(block);
        return [.. conversation.Heard.Select(line => Comparable(Descriptions.Remove(line)))];
    }

    /// <summary>
    /// Removes what differs between any two servers: client ids, ports, times and buffer sizes.
    /// </summary>
    private static string Comparable(string line) =>
        Sizes().Replace(Ids().Replace(Addresses().Replace(Seconds().Replace(line, "$seconds"), "address"), "$1=n"), "$1=n");

    [GeneratedRegex(@"127\.0\.0\.1:\d+")]
    private static partial Regex Addresses();

    [GeneratedRegex(@"(?<=\$age-seconds, )\$[0-9.]+|\$[0-9]+\.[0-9]+")]
    private static partial Regex Seconds();

    [GeneratedRegex(@"\b(id|redir|\$id|\$redirect)(?:=|, :)[0-9]+")]
    private static partial Regex Ids();

    [GeneratedRegex(@"\b(fd|age|idle|qbuf|qbuf-free|rbs|rbp|tot-mem|argv-mem|multi-mem|obl|events)=(-?[0-9]+|rw?)")]
    private static partial Regex Sizes();
}
