using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The supervisor and the operator of a run in which entries throw, exhaust the heap or hang (raft.fail-keys). They
/// restart nodes that have died or hang in such an entry, and skip it once a node is held. A node that is held at any
/// other entry was killed there too often, and is told to retry.
/// </summary>
internal sealed class FatalEntries(SimulatedCluster cluster, RunHistory history, Operators operators, Faults faults)
{
    public const string Prefix = "fatal:";
    public const string Options = $"--raft.fail-keys {Prefix}";

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    // The entries that have a fatal request, with the number of those that are not skipped yet.
    private readonly Dictionary<long, int> _pending = [];
    private int _examined;
    private TimeSpan _nextCommandAt;

    /// <summary>Whether a node is held, or may still meet a fatal entry.</summary>
    public bool IsActive { get; private set; }

    public static bool IsFatal(ReadOnlySpan<byte> request) =>
        EntryPayload.LikelyKey(new Envelope(request).Request).StartsWith("fatal:"u8);

    /// <summary>Called for each committed entry, before any node can have applied it.</summary>
    public void OnCommitted()
    {
        for (; _examined < history.Log.Count; _examined++)
        {
            LogEntry entry = history.Log[_examined];
            ReadOnlySpan<byte> payload = entry.Type == EntryType.Application ? OracleEngine.PayloadOf(entry) : default;
            for (int offset = 0; offset < payload.Length;)
            {
                if (IsFatal(payload[PipelinePayload.Next(payload, ref offset)]))
                    _pending[entry.Index] = _pending.GetValueOrDefault(entry.Index) + 1;
            }

            if (EntryHolds.SkipOf(entry, EntryPayload.Skip) is { } skipped && _pending[skipped.Index]-- == 0)
                throw new SimulationException("needless skip", $"{entry.Id} skips too much of entry {skipped.Index}");
        }

        faults.HasFatalEntry = _pending.Values.Sum() > 0;
        if (faults.HasFatalEntry)
            SetActive(true);
    }

    public void Watch()
    {
        long last = _pending.Keys.DefaultIfEmpty().Max();
        bool isUnfinished = faults.HasFatalEntry
            || (IsActive && cluster.Members.Any(node => node.IsUp && node.AppliedIndex < last));
        SetActive(isUnfinished || cluster.Members.Any(node => node.Held is not null));
        foreach (SimulatedNode node in cluster.Members.ToList())
        {
            if (node.HasDiedInEntry || (node.HangsInEntry && cluster.Random.Next(3) == 0))
            {
                history.Crashes.Add((node, cluster.Now));
                node.Restart();
            }
            else if (node.Held is { } held && cluster.Now >= _nextCommandAt)
            {
                _nextCommandAt = cluster.Now + cluster.RandomTime(2 * Operators.MaxWait);
                operators.Send(node, CommandFor(held), 4 * Operators.MaxWait);
            }
        }

        cluster.Scheduler.After(Interval, null, Watch);
    }

    /// <summary>FORCE loses nothing here, because no node survives the entry.</summary>
    private string CommandFor(StuckEntry held) => !_pending.ContainsKey(held.Index) ? "RAFT.HELD RETRY"
        : $"RAFT.HELD SKIP {held.Index}{(cluster.Random.Next(2) == 0 ? "" : " FORCE")}";

    private void SetActive(bool isActive)
    {
        if (isActive != IsActive)
            faults.IsStuck = IsActive = isActive;
    }
}
