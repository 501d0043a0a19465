using System.Text;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Cases that generators seldom find, listed by command in Cases/*.txt: error texts, the order of checks, limits. Each
/// block of redis-cli lines runs from an empty dataset, in RESP2 and RESP3, and the expected replies come from a real
/// redis-server. Cases/Newer covers what 7.0 lacks.
/// </summary>
[TestFixture]
internal sealed class EdgeCaseTests
{
    private const string Newer = "Newer";

    private static string Cases => SourceTree.PathOf("Redis.Server.Tests", "Oracle", "Cases");

    private static IEnumerable<TestCaseData> Files =>
        from path in Directory.GetFiles(Cases, "*.txt", SearchOption.AllDirectories).Order(StringComparer.Ordinal)
        let file = Path.GetRelativePath(Cases, path)
        from release in Enum.GetValues<OracleRelease>()
        from version in new[] { 2, 3 }
        where release == OracleRelease.Redis88 || !file.StartsWith(Newer, StringComparison.Ordinal)
        select new TestCaseData(file, release, version);

    [TestCaseSource(nameof(Files))]
    public void Every_case_is_answered_as_by_Redis(string file, OracleRelease release, int version)
    {
        ReplyTable rules = new(AllFamilies.List, release);
        StringBuilder differences = new();
        foreach (Request[] block in Blocks(
            File.ReadAllLines(Path.Combine(Cases, file))))
        {
            using OracleConnection oracle = OracleServer.Connect(version, release);
            using LocalExecutor local = new(release) { Writer = { Version = version } };
            IReadOnlyList<Reply> theirs = oracle.Run([new Request("FLUSHALL"), .. block]);
            for (int i = 0; i < block.Length; i++)
            {
                Reply ours = local.Run(block[i]);
                if (!rules.AreAlike(block[i], ours, theirs[i + 1]))
                    differences.Append($"{block[i]}\n   ours: {ours}\n  redis: {theirs[i + 1]}\n");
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
