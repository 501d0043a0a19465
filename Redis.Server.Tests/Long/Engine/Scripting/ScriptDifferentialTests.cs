using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Generated scripts give the same replies and dataset as on a real redis-server, and the same dataset on a
/// simulated follower. The default run is deterministic. REDIS_ORACLE_SEED=&lt;number&gt; tries other scripts, and
/// REDIS_ORACLE_SCRIPTS=&lt;number&gt; sets their number.
/// </summary>
[Category("Long")]
[TestFixture(OracleRelease.Redis88, 500)]
[TestFixture(OracleRelease.Redis70, 100)]
internal sealed partial class ScriptDifferentialTests(OracleRelease release, int usualCount)
{
    private const int Batch = 50;
    private const int Shown = 20;

    private static readonly ulong Seed = ulong.Parse(
        Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") ?? "20260102", CultureInfo.InvariantCulture);

    private readonly ReplyTable _rules = new(AllFamilies.List);

    private int Count => Environment.GetEnvironmentVariable("REDIS_ORACLE_SCRIPTS") is { } count
        ? int.Parse(count, CultureInfo.InvariantCulture) : TestScale.Of(usualCount);

    [Test]
    public void GeneratedScripts_AnswerAsRedis()
    {
        StringBuilder differences = new();
        int found = 0;
        for (int batch = 0; batch < Count / Batch && found < Shown; batch++)
        {
            string[] scripts = Gen.ArrayOf(ScriptGenerator.Script, Batch)
                .Sample(1, new Rnd(Seed + (ulong)batch), 100)[0];
            found += Compare(scripts, batch % 2 + 2, differences);
        }

        Assert.That(found, Is.Zero, () => $"REDIS_ORACLE_SEED={Seed}\n{differences}");
    }

    /// <summary>Returns how many scripts or datasets differ.</summary>
    private int Compare(string[] scripts, int version, StringBuilder differences)
    {
        using OracleConnection oracle = OracleServer.Connect(version, release);
        using LocalExecutor local = new(release), follower = new(release);
        if (release == OracleRelease.Redis70)
            local.Version = follower.Version = GroupVersion.ScriptNumbers - 1; // later ones format numbers otherwise
        local.Writer.Version = version;
        follower.Writer.IsMuted = true;
        follower.Now = local.Now;
        Request[] requests = [.. scripts.Select(script => new Request("EVAL", script, "1", "k1", "arg", "12"))];
        int found = Compare(requests, [.. oracle.Run([new Request("FLUSHALL"), .. requests]).Skip(1)], local,
            version, differences);
        foreach (Request request in requests)
            follower.RunRaw(request);
        if (found == 0)
        {
            Request[] reads = [.. Dataset.Read(local.Run)];
            found += Compare(reads, oracle.Run(reads), local, version, differences);
        }

        if (Digest.Of(local.Keyspace).Equals(Digest.Of(follower.Keyspace)))
            return found;
        differences.Append(
            CultureInfo.InvariantCulture, $"leader and follower differ after\n{string.Join('\n', scripts)}\n");
        return found + 1;
    }

    private int Compare(Request[] requests, IReadOnlyList<Reply> theirs, LocalExecutor local,
        int version, StringBuilder differences)
    {
        int found = 0;
        for (int i = 0; i < requests.Length; i++)
        {
            Reply ours = local.Run(requests[i]);
            if (AreAlike(requests[i], ours, theirs[i]))
                continue;
            found++;
            differences.Append(
                CultureInfo.InvariantCulture, $"RESP{version} {requests[i]}\n   ours: {ours}\n  redis: {theirs[i]}\n");
        }

        return found;
    }

    private bool AreAlike(Request request, Reply ours, Reply theirs) =>
        Text(ours).Equals(Text(theirs), StringComparison.Ordinal) || _rules.AreAlike(request, ours, theirs);

    /// <summary>
    /// Removes known differences: addresses, which of several bad arguments is named (up to the C compiler), the
    /// variable name in errors of arithmetic on strings, and the sign of NaN (docs/commands.md). String lengths are
    /// therefore ignored too, and only the contents are compared.
    /// </summary>
    private static string Text(Reply reply)
    {
        string text = Address().Replace(reply.ToString(), "0xADDRESS");
        text = WrongArgument().Replace(text, "bad argument to $1 script");
        text = WrongOperand().Replace(text, "perform arithmetic on $1")
            .Replace("-nan", "nan", StringComparison.Ordinal);
        return Length().Replace(text, "$$");
    }

    [GeneratedRegex(@"\$[0-9]+")]
    private static partial Regex Length();

    [GeneratedRegex("0x[0-9a-f]{8,}")]
    private static partial Regex Address();

    [GeneratedRegex(@"bad argument #\d+ to '(\w+)' \(.*?\) script")]
    private static partial Regex WrongArgument();

    [GeneratedRegex(@"perform arithmetic on \w+ '[^']*' \((a \w+ value)\)")]
    private static partial Regex WrongOperand();
}
