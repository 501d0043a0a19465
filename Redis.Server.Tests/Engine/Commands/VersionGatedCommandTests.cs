using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>
/// While a group has members of an earlier release, all members reject the command forms that those do not know, and
/// give scripts the same replies as those do.
/// </summary>
internal sealed class VersionGatedCommandTests
{
    private static readonly string[] Before =
    [
        "SET k old", "SET n 5", "ZADD z 36.46555684433417 m", "GEOADD g 13.361389 38.115556 m", "RPUSH l \" 1\" 0",
        "XADD s 1-1 a b", "XADD s 2-1 a b", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS s >",
    ];

    [TestCase("SET k v IFEQ old")]
    [TestCase("SET k v IFNE x")]
    [TestCase("SET k v IFDNE 0123456789abcdef")]
    [TestCase("DELEX k")]
    [TestCase("DELIFEQ k old")]
    [TestCase("DIGEST k")]
    [TestCase("MSETEX 1 a b")]
    [TestCase("INCREX n")]
    [TestCase("BITOP DIFF d k n")]
    [TestCase("BITOP one d k n")]
    [TestCase("ZUNIONSTORE d 1 z AGGREGATE COUNT")]
    [TestCase("XADD s KEEPREF * a b")]
    [TestCase("XADD s IDMP p 1 * a b")]
    [TestCase("XADD s IDMPAUTO p * a b")]
    [TestCase("XTRIM s MAXLEN 1 ACKED")]
    [TestCase("XDELEX s IDS 1 1-1")]
    [TestCase("XACKDEL s g IDS 1 1-1")]
    [TestCase("XNACK s g FAIL IDS 1 1-1")]
    [TestCase("XCFGSET s IDMP-MAXSIZE 5")]
    [TestCase("XREADGROUP GROUP g d CLAIM 0 STREAMS s >")]
    public void NewCommands_AreRefused_UntilAllMembersKnowThem(string line)
    {
        using LocalExecutor older = Begin(GroupVersion.Redis88 - 1), newer = Begin(GroupVersion.Redis88);
        Digest before = Digest.Of(older.Databases);
        Assert.That(older.Run(Request.Parse(line)).Kind, Is.EqualTo('-'));
        Assert.That(Digest.Of(older.Databases), Is.EqualTo(before));
        Assert.That(newer.Run(Request.Parse(line)).Kind, Is.Not.EqualTo('-'));
    }

    [TestCase("return redis.call('ZSCORE', 'z', 'm')", "36.46555684433417", "36.465556844334174")]
    [TestCase("return redis.call('GEOPOS', 'g', 'm')[1][1]", "13.36138933897018433", "13.361389338970184")]
    [TestCase("return #redis.call('XINFO', 'STREAM', 's')", "20", "32")]
    [TestCase("return #redis.pcall('SORT', 'l')", "2", "0")]
    public void NewCommands_ReachScripts_OnceAllMembersSupportThem(string script, string earlier, string today)
    {
        using LocalExecutor older = Begin(GroupVersion.Redis88 - 1), newer = Begin(GroupVersion.Redis88);
        Assert.That(older.Run("EVAL", script, "0").AsString, Is.EqualTo(earlier));
        Assert.That(newer.Run("EVAL", script, "0").AsString, Is.EqualTo(today));
    }

    private static LocalExecutor Begin(int version)
    {
        LocalExecutor local = new() { Version = version };
        foreach (string line in Before)
            Assert.That(local.Run(Request.Parse(line)).Kind, Is.Not.EqualTo('-'), line);
        return local;
    }
}
