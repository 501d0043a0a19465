using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>The state of a replica, reduced to what can be compared.</summary>
internal readonly record struct StateDigest(
    Digest Data, int Waiters, long FunctionBytes, string RecentChanges, long UsedBytes, long HardLimit,
    string ScriptClock)
{
    public static StateDigest Of(CommandContext state)
    {
        return new(Digest.Of(state.Databases), state.Databases.Blocked.Count, Scripts.Of(state).Libraries.Bytes,
            Saved(state.Databases.RecentChanges), state.Budget.UsedBytes, state.Budget.HardLimit,
            Saved(state.State.ScriptClock));

        static string Saved(ISnapshotPart part)
        {
            RdbExtras fields = [];
            part.SaveForDigest(fields);
            return string.Concat(fields.Select(field => Convert.ToHexString(field.Value)));
        }
    }

    /// <summary>Names the parts that differ, each with both values.</summary>
    public string DescribeDifference(StateDigest expected)
    {
        (string Name, object Actual, object Expected)[] parts =
        [
            (nameof(Data), Data, expected.Data),
            (nameof(Waiters), Waiters, expected.Waiters),
            (nameof(FunctionBytes), FunctionBytes, expected.FunctionBytes),
            (nameof(RecentChanges), RecentChanges, expected.RecentChanges),
            (nameof(UsedBytes), UsedBytes, expected.UsedBytes),
            (nameof(HardLimit), HardLimit, expected.HardLimit),
            (nameof(ScriptClock), ScriptClock, expected.ScriptClock),
        ];
        return string.Join("; ", parts.Where(part => !part.Actual.Equals(part.Expected))
            .Select(part => $"{part.Name} is '{part.Actual}' instead of '{part.Expected}'"));
    }
}

/// <summary>What a generated run has recorded for the checks that follow it.</summary>
internal sealed class RunHistory
{
    public Features Features { get; init; }

    /// <summary>What clients send first, if they need a password.</summary>
    public string Login { get; set; } = Swarm.Login;

    /// <summary>When the operator began to replace the default user's password; null until then.</summary>
    public TimeSpan? LoginChangedAt { get; set; }

    /// <summary>The data before the first entry, if there was any.</summary>
    public byte[]? ImportedFile { get; set; }

    /// <summary>The committed log, from index 1.</summary>
    public List<LogEntry> Log { get; } = [];

    /// <summary>When each entry of <see cref="Log"/> was first known to be committed.</summary>
    public List<TimeSpan> CommitTimes { get; } = [];

    /// <summary>For each node, when it first had each index on its disk.</summary>
    public Dictionary<SimulatedNode, List<TimeSpan>> SyncTimes { get; } = [];

    public IReadOnlyList<SimulatedNode> Nodes { get; init; } = [];

    public List<ClientHistory> Clients { get; } = [];

    /// <summary>
    /// The requests that an entry may carry, by <see cref="EntryKeys"/>, in the order of their sending.
    /// </summary>
    public Dictionary<string, List<Operation>> ByEntryKey { get; } = [];

    /// <summary>Samples of the replicas' states.</summary>
    public List<(long Index, int Node, StateDigest Digest)> Digests { get; } = [];

    /// <summary>The snapshots that nodes have stored or sent to a Redis replica.</summary>
    public List<(int Node, byte[] File)> Snapshots { get; } = [];

    /// <summary>Further rules, which see the oracle after each entry of its replay.</summary>
    public List<Action<OracleEngine>> StateRules { get; } = [];

    /// <summary>Indexes at which no client may wait any more that had left before the given time.</summary>
    public List<(long Index, TimeSpan LeftBefore)> Checkpoints { get; } = [];

    /// <summary>The least data at which the options of the run let a majority refuse writes.</summary>
    public long MaxMemory { get; set; } = long.MaxValue;

    /// <summary>The oracle's used_memory after each entry, from index 0.</summary>
    public List<long> UsedBytes { get; } = [];

    /// <summary>Whether the workload's function was declared no-writes after each entry, from index 0.</summary>
    public List<bool> HasReadingFunction { get; } = [];

    /// <summary>The lowest raft.log-max-file-size that any node has had.</summary>
    public long LogLimit { get; set; } = long.MaxValue;

    /// <summary>When a disk was first filled.</summary>
    public TimeSpan? FirstFullDiskAt { get; set; }

    /// <summary>From then on, each change of the space that a leader has for an entry that adds data.</summary>
    public List<(TimeSpan At, long Bytes)> SpaceForData { get; } = [];

    public RingOverflows RingOverflows { get; } = new();

    /// <summary>When faults were active, other than a clean stop of one node.</summary>
    public List<(TimeSpan From, TimeSpan To)> Failures { get; } = [];

    /// <summary>When a node was made to drop its whole log, also the entries that followers still lacked.</summary>
    public List<TimeSpan> ForcedCompactions { get; } = [];

    /// <summary>When nodes were killed or lost their power.</summary>
    public List<(SimulatedNode Node, TimeSpan At)> Crashes { get; } = [];

    /// <summary>The range of the errors of the clocks that can have set cluster time, in milliseconds.</summary>
    public (long Least, long Most) LeaderSkew { get; set; }

    /// <summary>The committed index when all faults had ended and the cluster had come to rest.</summary>
    public long SettledIndex { get; set; }

    /// <summary>The connections that were open then.</summary>
    public List<ClientHistory> OpenWhenSettled { get; } = [];

    /// <summary>The first request that was served late or not at all during a fault, without an exemption.</summary>
    public SimulationException? Lateness { get; private set; }

    public IEnumerable<Operation> Operations => Clients.SelectMany(client => client.Operations);

    /// <summary>The last committed configuration.</summary>
    public ClusterConfiguration Configuration { get; set; } = ClusterConfiguration.Empty;

    /// <summary>The group version that came with recovered data, and so has no entry.</summary>
    public int InheritedVersion { get; set; }

    /// <summary>The entry that raised the group to a version. Rules that need the version hold only after it.</summary>
    public long IndexOfVersion(int version) => version <= InheritedVersion ? 0
        : 1 + Log.FindIndex(entry => entry.Type == EntryType.Application
            && entry.Payload.Span is [EntryPayload.Version, byte raised, ..] && raised >= version);

    /// <summary>
    /// Reports that a node did not serve in time. During a fault the run continues, so that all other rules are still
    /// checked.
    /// </summary>
    /// <exception cref="SimulationException">There was no fault in that period.</exception>
    public void ReportLateness(SimulatedNode node, TimeSpan from, TimeSpan to, string rule, string detail)
    {
        if (!node.Past.Was(Condition.Fault, from, to))
            throw new SimulationException(rule, $"{detail}, without a fault");

        Lateness ??= new SimulationException(rule, detail);
    }

    /// <summary>The cluster time of the last entry that was committed at a moment.</summary>
    public long TimeAt(Moment moment) => Log[(int)moment.Committed - 1].Time;
}
