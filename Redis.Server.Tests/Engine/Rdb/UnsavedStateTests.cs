using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>State that the snapshots of releases up to 0.9.0 lack, before, during and after an upgrade.</summary>
internal sealed class UnsavedStateTests
{
    private const int Aligned = GroupVersion.WholeSnapshots;
    private const int Before = Aligned - 1;
    private const string Cafe = "caf\u00c3\u00a9";

    private static readonly string[] Regrant =
        ["RAFT.SETUSER app 0 0 \"\" on ~* &* +@all -flushall", "RAFT.SETUSER app 0 0 \"\" +flushall"];

    private static readonly string[] WaitForAgedEntry =
    [
        "XADD jobs 1-0 f v", "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g first STREAMS jobs >",
        "XREADGROUP GROUP g second BLOCK 0 CLAIM 60000 STREAMS jobs >", "SET other 1",
        "XCLAIM jobs g first 0 1-0 IDLE 48000 JUSTID",
    ];

    // The release of 1-0 gets the number 3, and so follows 2-0, which has the time 2.
    private static readonly string[] ReleaseBesideEarlyClaim =
    [
        "XADD s 1-0 f v", "XADD s 2-0 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >",
        .. Enumerable.Repeat("XNACK s g FAIL IDS 1 1-0", 3), "XCLAIM s g c 0 2-0 TIME 2 JUSTID",
    ];

    [TestCase(Before)]
    [TestCase(Aligned)]
    public void AWaitingClaim_IsServedAtTheSameEntry(int version)
    {
        using EngineGroup group = new(version);
        group.Run(WaitForAgedEntry);
        group.Load(group.Save());

        for (int second = 0; second < 65; second++, group.Now += 1000)
            group.Run("XPENDING jobs g");

        Assert.That(group.Run("XPENDING jobs g - + 1").Elements[0].Elements[1].AsString, Is.EqualTo("second"));
    }

    [TestCase(Before)]
    [TestCase(Aligned)]
    public void ARegrantedUser_GetsItsStoredReplyEverywhere(int version)
    {
        using EngineGroup group = new(version);
        group.Run(Regrant);
        byte[] request =
        [
            .. UserPayload.Header("app", revision: -1, isShared: true),
            .. EngineGroup.FrameOf("RAFT.ONCE order EVAL \"return redis.call('incr', 'orders')\" 0"),
        ];
        group.Apply(request);
        group.Load(group.Save());

        group.Apply(request);

        Assert.That(group.Engines.Select(one => Encoding.ASCII.GetString(one.LastReply)), Is.All.EqualTo(":1\r\n"));
    }

    [TestCase(Before)]
    [TestCase(Aligned)]
    public void ReleasedEntries_KeepTheirPlaceInTheClaimOrder(int version)
    {
        using EngineGroup group = new(version);
        group.Run(ReleaseBesideEarlyClaim);
        group.Load(group.Save());

        Assert.That(group.Run("XREADGROUP GROUP g d COUNT 1 CLAIM 1 STREAMS s >").ToString(), Does.Contain("2-0"));

        // A group without released entries continues its numbers too.
        group.Run("XCLAIM s g c 0 1-0 TIME 2 JUSTID");
        group.Load(group.Save());
        group.Run("XNACK s g FAIL IDS 1 2-0");
        Assert.That(group.Run("XREADGROUP GROUP g d COUNT 1 CLAIM 1 STREAMS s >").ToString(), Does.Contain("1-0"));
    }

    [TestCase(Before, 2, TestName = "An earlier entry forgets the id that was recorded first")]
    [TestCase(Aligned, 1, TestName = "A producer forgets its lowest entry id")]
    public void IdempotencyIdsOutOfOrder(int version, int forgotten)
    {
        using EngineGroup group = new(version);
        RecordOutOfOrder(group);
        if (version == Aligned)
            group.Load(group.Save());

        group.Run("XADD s IDMP p m3 * f v", $"XADD s IDMP p m{3 - forgotten} * f v");
        Assert.That(group.Run("XLEN s").AsString, Is.EqualTo("3"));
        group.Run($"XADD s IDMP p m{forgotten} * f v");
        Assert.That(group.Run("XLEN s").AsString, Is.EqualTo("4"));
    }

    [Test]
    public void AFirstArgumentOutsideAscii_AllowsItselfAlone()
    {
        using EngineGroup group = new(Aligned);
        group.Run($"RAFT.SETUSER app 0 0 \"\" on ~* +GET|{Cafe}S +get|caf\u00c3\u00a8s");
        group.Load(group.Save());

        foreach (OracleEngine engine in group.Engines)
        {
            Assert.That(AclText.List(RightsOf(engine)), Does.Contain($"+get|{Cafe}s"));
            string[] keys =
                [$"{Cafe}s", "CAF\u00c3\u00a9s", "caf\u00c3\u00a8s", "caf\u00e3\u00a9s", "caf\0\0\0", "caf"];
            Assert.That(keys.Where(key => MayGet(engine, key)), Is.EqualTo(keys[..3]));
        }
    }

    [Test]
    public void AFirstArgumentOutsideAscii_AllowsNothingInEarlierEntries()
    {
        using EngineGroup group = new(Before);
        group.Run($"RAFT.SETUSER app 0 0 \"\" on ~* +get|{Cafe}");
        Assert.That(AclText.List(RightsOf(group.Engines[0])), Does.Contain("+get|caf\0\0"));
        Assert.That(MayGet(group.Engines[0], Cafe), Is.False);

        // The rules of a user from an aclfile travel in the entry.
        byte[] script = new RequestHeaders { Caller = AclText.Bytes($"user file on ~* +eval +get|{Cafe}") }
            .Wrap(EngineGroup.FrameOf($"EVAL \"return redis.call('get', ARGV[1])\" 0 {Cafe}"));
        group.Apply(script);
        Assert.That(Encoding.Latin1.GetString(group.Engines[0].LastReply), Does.Contain("ACL failure"));
        group.Raise(Aligned);
        group.Apply(script);
        Assert.That(Encoding.Latin1.GetString(group.Engines[0].LastReply), Is.EqualTo("$-1\r\n"));
    }

    [Test]
    public void ARuleOutsideAsciiForAnUnimplementedCommand_Loads(
        [Values(Before, Aligned)] int version, [Values("+json.\u00e9", "+vadd|\u00e9")] string rule)
    {
        using EngineGroup group = new(version);
        Assert.That(group.Run($"RAFT.SETUSER app 0 0 \"\" on {rule}").AsString, Is.EqualTo("OK"));

        Assert.That(EngineGraph.FindDifference(group.Engines[0], group.Load(group.Save())), Is.Null);
    }

    [Test]
    public void Sort_CostsTheSame_WhateverTheEncodingOfAString()
    {
        using EngineGroup group = new(Aligned);
        group.Run("RPUSH ids a", "SET n:a 123456789", "APPEND n:a 012345678");
        group.Load(group.Save());
        long[] before = [.. group.Engines.Select(engine => engine.Context.Budget.Available)];

        group.Run("SORT ids BY n:* ALPHA GET n:* STORE out");

        Assert.That(group.Engines.Select((engine, i) => before[i] - engine.Context.Budget.Available).Distinct(),
            Has.Exactly(1).Items);
    }

    [Test]
    public void TheEndOfARestore_CanBeRetriedAfterASnapshot()
    {
        using EngineGroup group = new(Aligned);
        string backup = Request.Quote(group.Save());
        string id = group.Run("RAFT.RESTORE BEGIN").AsString;
        group.Run($"RAFT.RESTORE PIECE {id} 0 {backup}", $"RAFT.RESTORE END {id}");
        group.Load(group.Save());

        Assert.That(group.Run($"RAFT.RESTORE END {id}").Kind, Is.EqualTo(':'));
    }

    [Test]
    public void MembersThatLoadedEarlierSnapshots_HaveOneDigest_AndAreEqualFromTheUpgradeOn(
        [Values(Before - 2, Before - 1, Before)] int former, [Values(Aligned, GroupVersion.Newest)] int raised)
    {
        using EngineGroup group = new(former);
        group.Run([.. Regrant, $"RAFT.SETUSER reader 0 0 \"\" on ~* +get|{Cafe}"]);
        LoadAsFromEarlierRelease(group);
        group.Run(ReleaseBesideEarlyClaim);
        group.Run("RENAME s released");
        RecordOutOfOrder(group);
        group.Run(WaitForAgedEntry);
        LoadAsFromEarlierRelease(group);

        Assert.That(group.Digests, Has.Exactly(1).Items);
        Assert.That(group.Engines.Skip(1).Select(one => EngineGraph.FindDifference(group.Engines[0], one)),
            Is.All.Not.Null);

        group.Raise(raised);

        Assert.That(group.Digests, Has.Exactly(1).Items);
        Assert.That(group.Engines.Select(one => EngineGraph.FindDifference(group.Engines[0], one)), Is.All.Null);
    }

    [Test]
    public void AfterTheUpgrade_TheDigestCoversTheSavedState([Values] bool isUser)
    {
        using EngineGroup group = new(Aligned);
        group.Run(isUser ? Regrant : WaitForAgedEntry);

        LoadAsFromEarlierRelease(group);

        Assert.That(group.Digests, Has.Exactly(2).Items);
    }

    private static void RecordOutOfOrder(EngineGroup group) => group.Run(
        $"XADD s {group.Now}-1 f v", $"XADD s {group.Now}-2 f v", "XCFGSET s IDMP-MAXSIZE 2",
        $"XIDMPRECORD s p m2 {group.Now}-2", $"XIDMPRECORD s p m1 {group.Now}-1");

    /// <summary>Adds a member that lacks all that release 0.10.0 has added to snapshots.</summary>
    private static void LoadAsFromEarlierRelease(EngineGroup group)
    {
        byte[] snapshot = group.Save();
        OracleEngine member = group.Load(snapshot);

        using MemoryStream file = new(snapshot);
        RdbReader reader = new(file, new DataOptions()) { RestoresLayout = false };
        Databases loaded = new() { Now = member.Time };
        reader.Load(loaded);
        member.Context.Databases.ReplaceWith(loaded);
        RdbExtras earlier = [.. reader.Extras.Where(field =>
            Encoding.ASCII.GetString(field.Key) is not ("raft-blocked-wake-times" or "raft-users-narrowed"))];
        foreach (ISnapshotPart part in member.Context.State.SnapshotParts)
            part.Restore(earlier);
    }

    private static AclRights RightsOf(OracleEngine engine)
    {
        ReplicatedUsers.Of(engine.Context).TryFind("app", out AclRights? rights);
        return rights!;
    }

    private static bool MayGet(OracleEngine engine, string key) => !RightsOf(engine).Check(
        engine.Context.Table.Find("get"u8)!,
        engine.Parse(EngineGroup.FrameOf($"GET {Request.Quote(AclText.Bytes(key))}"))).IsDenied;
}
