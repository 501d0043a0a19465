using System.Text;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Cases that generators seldom find, listed by command in Cases/*.txt: error texts, the order of checks, limits. Each
/// block of redis-cli lines runs from an empty dataset, in RESP2 and RESP3, and the expected replies come from a real
/// redis-server.
/// </summary>
[TestFixture]
internal sealed class EdgeCaseTests
{
    private const string EndOfRedis70 = "# Redis 7.0 lacks what follows.";

    private static string Cases => SourceTree.PathOf("Redis.Server.Tests", "Oracle", "Cases");

    private static IEnumerable<string> Files => Directory.GetFiles(Cases, "*.txt")
        .Select(path => Path.GetRelativePath(Cases, path)).Order(StringComparer.Ordinal);

    [Test]
    public void EveryCase_IsAnsweredAsByRedis([ValueSource(nameof(Files))] string file, [Values(2, 3)] int version) =>
        ReferenceRedis.Check(redis => Compare(redis, file, version));

    [Test]
    [Category("Long")]
    public void TheModeOfOldLogs_AnswersAsRedis70(
        [Values("bitmaps", "collections", "expiry", "keys", "sortedsets", "streams", "strings")] string name,
        [Values(2, 3)] int version) => Compare(ReferenceRedis.Live(OracleRelease.Redis70), $"{name}.txt", version);

    private static void Compare(ReferenceRedis redis, string file, int version)
    {
        bool isOld = redis.Release == OracleRelease.Redis70;
        ReplyTable rules = new(AllFamilies.List.Select(family => isOld ? family.ForRedis70() : family));
        string[] lines = File.ReadAllLines(Path.Combine(Cases, file));
        StringBuilder differences = new();
        foreach (Request[] block in Blocks(isOld ? [.. lines.TakeWhile(line => line != EndOfRedis70)] : lines))
        {
            using LocalExecutor local = new(redis.Release) { Writer = { Version = version } };
            local.Now = redis.TimeOf(block, version);
            Reply[] theirs = redis.Run(block, version);
            for (int i = 0; i < block.Length; i++)
            {
                Reply ours = local.Run(block[i]);

                // The rules for order, chance and time would accept any error. XREAD has one text of Redis 7.4.
                bool isExact = ours.Kind == '-' && !isOld && block[i].Name != "xread";
                if (isExact ? !ours.Raw.SequenceEqual(theirs[i].Raw) : !rules.AreAlike(block[i], ours, theirs[i]))
                    differences.Append($"{block[i]}\n   ours: {ours}\n  redis: {theirs[i]}\n");
            }
        }

        Assert.That(differences.ToString(), Is.Empty);
    }

    private static IEnumerable<Request[]> Blocks(string[] lines)
    {
        List<Request> block = [];
        foreach (string line in lines.Append(""))
        {
            if (line.StartsWith('#'))
                continue;
            if (line.Length > 0)
            {
                block.Add(Request.Parse(line));
            }
            else if (block.Count > 0)
            {
                yield return [.. block];
                block.Clear();
            }
        }
    }
}
