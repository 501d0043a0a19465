using Raft.Storage;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// What a message of Raft promises must be on its sender's disk when it leaves: the term, the vote, the acknowledged or
/// announced entries, and the installed snapshot. So a missing sync fails a test although no power cut follows it.
/// </summary>
internal static class PromiseChecker
{
    /// <summary>Describes the message in a frame if a power cut would break its promise; otherwise null.</summary>
    public static string? FindBroken(ReadOnlyMemory<byte> frame, SimulatedProcess sender, SimulatedProcess receiver)
    {
        SyncedState disk = sender.Synced;
        ByteReader reader = PeerCodec.Open(frame);
        PeerFrame kind = PeerCodec.Kind(frame.Span);
        switch (kind)
        {
            case PeerFrame.VoteRequest:
                VoteRequest request = MessageCodec.ReadVoteRequest(ref reader);
                return Unless(request.IsPreVote || disk.HasVote(request.Term, request.Candidate), request);
            case PeerFrame.VoteReply:
                VoteReply vote = MessageCodec.ReadVoteReply(ref reader);
                if (!vote.Granted)
                    return Unless(disk.Term >= vote.Term, vote);

                return Unless(vote.IsPreVote || disk.HasVote(vote.Term, receiver.Synced.NodeId), vote);
            case PeerFrame.AppendRequest:
                LogEntry[] entries = [];
                AppendRequest append = MessageCodec.ReadAppendRequest(ref reader, ref entries);
                return Unless(HasLog(sender, append.Term, append.Announced), append);
            case PeerFrame.AppendReply:
                AppendReply reply = MessageCodec.ReadAppendReply(ref reader);
                return Unless(HasLog(sender, reply.Term, reply.Success ? reply.Match : 0), reply);
            case PeerFrame.SnapshotReply:
                SnapshotReply stored = MessageCodec.ReadSnapshotReply(ref reader);
                return Unless(HasLog(sender, stored.Term, stored.Installed ? stored.Snapshot.Last.Index : 0), stored);
            case PeerFrame.SnapshotRequest or PeerFrame.TimeoutNow:
            case PeerFrame.ReadIndexRequest or PeerFrame.ReadIndexReply:
                return Unless(disk.Term >= reader.Long(), kind);
            default:
                return null;
        }
    }

    private static string? Unless<TMessage>(bool isKept, TMessage message) => isKept ? null : $"{message}";

    /// <summary>Whether the disk has a term, and the log or a snapshot up to an index.</summary>
    private static bool HasLog(SimulatedProcess sender, long term, long index)
    {
        // While a message waits for its connection, the leader of a later term may replace the entries.
        SyncedState disk = sender.Synced;
        if (disk.Term != term || index == 0)
            return disk.Term >= term;

        // With syncs turned off, an acknowledgement promises nothing.
        ReplicaFiles files = sender.Machine.OpenFiles!;
        RaftLog log = files.Log!;
        if (!log.Fsync || index <= disk.SnapshotIndex(files.Snapshots))
            return true;

        if (disk.TermAt(index) is not { } syncedTerm)
            return false;

        // The disk may still have a conflicting entry of an earlier leader there.
        return index < log.Base.Index || (index <= log.Last.Index && syncedTerm == log.TermAt(index));
    }
}
