using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Commands;

/// <summary>
/// Conversations/**/*.txt, with the replies of redis-server 7.4 to 8.0 written down. They hold what Oracle/Cases cannot
/// check: several clients, options, an exact order, or a reply other than that of 8.8. In files whose names end in
/// resp3 all clients use RESP3. "# Redis: " marks a reply that differs on purpose (docs/commands.md).
/// </summary>
[TestFixture]
internal sealed class ConversationTests : SingleNode
{
    private static string Folder =>
        SourceTree.PathOf("Redis.Server.Tests", "Long", "Frontend", "Commands", "Conversations");

    private static IEnumerable<string> Subjects =>
        Directory.GetFiles(Folder, "*.txt", SearchOption.AllDirectories)
            .Select(path => Path.GetRelativePath(Folder, path)).Order(StringComparer.Ordinal);

    [TestCaseSource(nameof(Subjects))]
    [Category("Long")]
    public async Task IsAnsweredAsByNewerRedis(string subject)
    {
        string[] written =
            [.. File.ReadLines(Path.Combine(Folder, subject))
                .Where(line => !line.StartsWith("# ", StringComparison.Ordinal))];
        int version = subject.EndsWith("resp3.txt", StringComparison.Ordinal) ? 3 : 2;
        using RecordedConversation conversation = new(Node.Port, version);
        Assert.That(string.Join('\n', await conversation.HoldAsync(written)), Is.EqualTo(string.Join('\n', written)));
    }
}
