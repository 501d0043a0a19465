using NUnit.Framework;

namespace Redis.Server.Tests.Wire;

/// <summary>
/// What a redis-server between 7.4 and 8.0 answers, which no redis-server at hand can be asked for:
/// Conversations/**/*.txt. In files whose names end in resp3 all clients speak RESP3. "# Redis: " precedes what is
/// answered otherwise on purpose (docs/commands.md).
/// </summary>
[TestFixture]
internal sealed class ConversationTests : SingleNode
{
    private static string Folder => SourceTree.PathOf("Redis.Server.Tests", "Wire", "Conversations");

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
