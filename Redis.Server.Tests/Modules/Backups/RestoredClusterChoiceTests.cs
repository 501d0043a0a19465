using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using static Redis.Server.Tests.Modules.Backups.RestoreInputs;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Which groups a point-in-time restore takes from a store that several clusters share.</summary>
/// <remarks>
/// Bars separate the logs of groups a, b and c, which have one entry a minute. Each character is the state after it:
/// <c>0</c> empty, <c>k</c> with keys, <c>r</c> restored from a, <c>e</c> restored from a and flushed, <c>x</c>
/// unreadable, <c>?</c> pruned, <c>B</c> only in a backup. The shards of one cluster are <c>1</c> empty, <c>2</c> with
/// keys, <c>3</c> restored from a, <c>X</c> unreadable, <c>-</c> without slots. A target is a minute, or <c>#</c> and
/// the last index. A backup is its groups and its minute, and <c>r</c> if the cluster was restored from a.
/// </remarks>
internal sealed class RestoredClusterChoiceTests
{
    private const long Minute = TimeSpan.MillisecondsPerMinute;

    [TestCase("kkk|    kkk", "1", "", "a1", TestName = "AGroupThatBeganLater_IsIgnored")]
    [TestCase("kkkkk|   kk", "1", "into=b", "a1", TestName = "ATargetThatBeganLater_IsIgnored")]
    [TestCase("kk|  ??kk", "1", "into=b", "a1", TestName = "APrunedTarget_YieldsToItsPredecessor")]
    [TestCase("kkkkk|???kk", "1", "", "a1", TestName = "APrunedNeighbor_IsIgnored")]
    [TestCase("kkk|kkk", "#2", "into=b", "b1", TestName = "AnIndex_MeansTheTargetsLog")]
    [TestCase(" 222|2222", "#2", "cluster=a", "a2 b2", TestName = "AnIndex_TakesOtherShardsToItsTime")]
    [TestCase("kk|   kk", "4", "into=b", "b4", TestName = "ATime_MeansTheTargetsHistory")]
    [TestCase("kkk|000", "1", "into=b", "b1", TestName = "AnEmptyTarget_GetsNoKeysOfItsNeighbor")]
    [TestCase("kk|   00", "latest", "into=b", "a1", TestName = "AnEmptyReplacement_GetsTheLostCluster")]
    [TestCase("kk|   rr", "latest", "", "b4", TestName = "ASuccessor_IsPreferred")]
    [TestCase("kk|   ee", "latest", "", "b4", TestName = "AFlushedSuccessor_IsPreferred")]
    [TestCase("00|   rr", "latest", "into=a", "b4", TestName = "AnEmptyPredecessor_GetsItsSuccessor")]
    [TestCase("00|kkkk", "3", "", "b3", TestName = "AnEmptyClusterThatHadEnded_IsIgnored")]
    [TestCase("00|000", "latest", "", "b2", TestName = "OfEmptyClusters_TheNewestIsTaken")]
    [TestCase("111|22|0000", "latest", "", "a2 b1", TestName = "TheKeysOfAnyShard_Count")]
    [TestCase("kk|   111|   33", "latest", "", "b5 c4", TestName = "TheOriginsOfAnyShard_Count")]
    [TestCase("22|2---", "latest", "", "a1 b3", TestName = "AShardWithoutSlots_IsNoClusterOfItsOwn")]
    [TestCase("222222|2-", "latest", "", "a5 b1", TestName = "AShardWithoutSlots_IsRestored")]
    [TestCase("2222222|2-", "latest", "", "a6", TestName = "AShardThatWasShutDown_IsLeftOut")]
    [TestCase("2222|2-", "3", "", "a3", TestName = "AShardWithoutSlotsAndLog_IsLeftOut")]
    [TestCase("k00|    00", "latest", "backup=a0", "a2", TestName = "AFlushedCluster_IsKnownByItsBackups")]
    [TestCase("222|2200", "latest", "backup=ab0", "a2", TestName = "BackupsOfAFormerCluster_DoNotCount")]
    [TestCase("  B|00000", "latest", "backup=a2", "a2", TestName = "AClusterWithoutAnArchive_IsFound")]
    [TestCase("  B|00000", "latest", "backup=a2 cluster=b", "b4", TestName = "ANamedCluster_ExcludesOtherBackups")]
    public void TheGroups_AreChosen(string logs, string target, string options, string groups) =>
        Assert.That(Restore(logs, target, options), Is.EqualTo(groups));

    [TestCase("kkkkk|???kk", "1", "into=b", "b has no state", TestName = "APrunedTarget_GetsNoKeysOfItsNeighbor")]
    [TestCase(" kk", "0", "", "a has no state", TestName = "ATimeBeforeAllLogs_IsRefused")]
    [TestCase("kk|    kk", "3", "", "after that moment: bbbbbbbb", TestName = "ATimeBetweenClusters_NamesTheLater")]
    [TestCase("kk|   00", "4", "into=b", "a has no state", TestName = "AnEmptyReplacement_IsNotRestored")]
    [TestCase("kkk|kkk", "#2", "", "several groups", TestName = "AnIndexOfSeveralLogs_IsRefused")]
    [TestCase("222|222", "#2", "into=a", "its own indexes", TestName = "AnIndexOfAnUnnamedShard_IsRefused")]
    [TestCase("kk|   kk", "latest", "into=b", "several clusters", TestName = "AReplacementWithKeys_IsAmbiguous")]
    [TestCase("kkkkk|  rr", "latest", "backup=a0", "several clusters", TestName = "ALivingOriginal_IsAmbiguous")]
    [TestCase("kk  B|  rr", "latest", "backup=a4", "several clusters", TestName = "ALaterBackup_ShowsALivingOriginal")]
    [TestCase("kk|   xx", "latest", "backup=b3r", "b has no state", TestName = "AnUnreadableSuccessor_IsNotSkipped")]
    [TestCase("111|2X|0000", "latest", "", "b has no state", TestName = "AnUnreadableShard_MayHaveKeys")]
    [TestCase("2222|22", "3", "", "b has no state", TestName = "AShardWithSlots_IsNeverLeftOut")]
    [TestCase("  B", "2", "backup=a2", "there is no archived log", TestName = "ATime_NeedsAnArchive")]
    [TestCase("kk", "latest", "cluster=c", "log of cluster c", TestName = "AnUnknownCluster_IsRefused")]
    public void TheRestore_IsRefused(string logs, string target, string options, string reason) =>
        Assert.That(Assert.Throws<IOException>(() => Restore(logs, target, options))!.Message, Does.Contain(reason));

    /// <summary>Returns each restored group with its minute.</summary>
    private static string Restore(string logs, string target, string options)
    {
        using Source source = new(logs.Split('|'), Option("backup"));
        RecoveryTarget moment = target == "latest" ? RecoveryTarget.Latest
            : target[0] == '#' ? RecoveryTarget.Before(target[1] - '0' + 1)
            : RecoveryTarget.Until((target[0] - '0') * Minute);
        return string.Join(' ', new ClusterReplay(new History([source]), moment, source.Replay, _ => { })
            .Run(Option("cluster"), () => Option("into").Select(IdOf))
            .Select(group => $"{group.GroupId[0]}{group.Time / Minute}"));

        string Option(string name) => options.Split(' ').Select(option => option.Split('='))
            .FirstOrDefault(words => words[0] == name)?[1] ?? "";
    }

    private sealed class Source(string[] logs, string backup) : IHistorySource
    {
        private readonly TemporaryDirectory _directory = new();

        public RangeListing ListRanges() => new(
            from log in logs.Index()
            let born = log.Item.AsSpan().IndexOfAnyExcept(' ')
            let first = log.Item.AsSpan().IndexOfAnyExcept(" ?B")
            let last = log.Item.AsSpan().LastIndexOfAnyExcept(" ?B")
            where first >= 0
            select new LogRange(log.Item, ShortId((char)('a' + log.Index)), first - born + 1, last - born + 1,
                first * Minute, last * Minute, () => throw new NotSupportedException()));

        public IEnumerable<ClusterFacts> ListBackedUpClusters() => backup.Where(char.IsDigit).Select(minute =>
            new ClusterFacts(ShortId(backup[0]), backup.TakeWhile(char.IsLetter).Select(ShortId).ToHashSet(),
                (minute - '0') * Minute, (minute - '0') * Minute, true, backup[^1] == 'r' ? [IdOf('a')] : [], backup));

        public IEnumerable<EntryPart> FindSkips(string group) => [];

        public IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target) => [];

        public ReplayedGroup Replay(string group, RecoveryTarget moment)
        {
            string log = logs[group[0] - 'a'];
            int minute = moment.IsLatest ? log.Length - 1
                : moment.IsIndex ? log.AsSpan().IndexOfAnyExcept(' ') + (int)moment.MaxIndex - 1
                : (int)(moment.MaxTime / Minute);
            char state = log.ElementAtOrDefault(minute);
            if (state is '\0' or ' ' or '?' or 'x' or 'X')
                throw new IOException($"{group[0]} has no state");

            string path = _directory[$"{group}-{minute}"];
            File.WriteAllBytes(path, Snapshot(group[0], 1, key: state is '0' or 'e' or '1' or '-' ? null : "k",
                origin: state is 'r' or 'e' or '3' ? 'a' : null));
            List<ShardGroup> shards = [..
                from other in logs.Index()
                let role = other.Item[Math.Min(minute, other.Item.Length - 1)]
                where role is '1' or '2' or '3' or 'X' or '-'
                select new ShardGroup(IdOf((char)('a' + other.Index)),
                    role == '-' ? [] : [new SlotRange(other.Index, other.Index, SlotRole.Stable, 0)], [])];
            return new ReplayedGroup(IdOf(group[0]), path, minute * Minute,
                shards.Find(shard => shard.Id[0] == group[0]) is { } own
                    ? new ClusterReplayTests.Topology(own, shards, shards.Sum(shard => shard.Ranges.Count)) : null);
        }

        public void Dispose() => _directory.Dispose();

        private static string ShortId(char group) => BackupName.ShortId(IdOf(group));
    }
}
