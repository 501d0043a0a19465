using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Removes the entries of old application versions from the log, so that a later build may drop their code. Used under
/// the consensus lock, except for <see cref="NeedsSnapshot"/>.
/// </summary>
/// <remarks>
/// A snapshot alone would not do that. Raft keeps some entries before the snapshot for lagging followers, and a new
/// node replays them if the log still begins at index 1. So after a snapshot, this class compacts the log through the
/// entry that made the snapshot's version active.
/// </remarks>
internal sealed class VersionRetirement(RaftReplica replica, VersionState state, VersionReports reports)
{
    private const int MaxBytesPerRead = 1024 * 1024;

    // The version in this node's latest snapshot, which is the oldest that it still needs.
    private volatile int _oldest;

    // Some member has asked to retire all versions below this one.
    private volatile int _retiresBefore;

    /// <summary>Whether a snapshot would now retire the versions that some member has asked for.</summary>
    public bool NeedsSnapshot => _oldest < _retiresBefore && _retiresBefore <= state.Active;

    /// <summary>Asks all members to retire the versions below the given one, which must be committed.</summary>
    public void Request(int version)
    {
        Affinity.Require(ThreadRole.Consensus);
        _retiresBefore = Math.Max(_retiresBefore, version);
        reports.Own = reports.Own with { RetiresBefore = _retiresBefore };
    }

    /// <summary>The oldest version that a member with data still needs, and that member.</summary>
    public (int Version, int Member) FindOldest(RaftServer server) => server.Configuration.Members
        .Where(member => member.Role != MemberRole.Witness)
        .Select(member => (member.Id == server.NodeId ? _oldest : reports.Of(member.Id).Oldest, member.Id))
        .DefaultIfEmpty().Min();

    /// <summary>Called when Raft has been given a snapshot that was loaded, taken or received.</summary>
    public void OnSnapshot(RaftServer server, SnapshotId snapshot)
    {
        Affinity.Require(ThreadRole.Consensus);
        int version = state.InSnapshot;
        if (version > _oldest && FindRaise(version, snapshot.Last.Index) is { } raise)
            server.CompactLog(raise);

        _oldest = version;
        reports.Own = reports.Own with { Oldest = version };
    }

    /// <summary>Searches the entries that a snapshot covers for the one that made a version active.</summary>
    private long? FindRaise(int version, long last)
    {
        RaftLog log = replica.Files!.Log!;
        last = Math.Min(last, log.Last.Index);
        for (long next = log.Base.Index + 1; next <= last;)
        {
            ReadOnlySpan<LogEntry> entries =
                log.SliceIfIntact(next, int.CreateSaturating(last - next + 1), MaxBytesPerRead).Span;
            if (entries.IsEmpty)
                return last; // the damaged entry may be the one that raised the version

            foreach (ref readonly LogEntry entry in entries)
            {
                if (entry.Type == EntryType.Application && TokenEntry.VersionOf(entry.Payload.Span) >= version)
                    return entry.Index;
            }

            next += entries.Length;
        }

        return null;
    }
}
