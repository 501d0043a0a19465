using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>Lets a waiting script get its answer, however many entries wait behind the script.</summary>
internal sealed class AnswerLog(Consensus consensus) : IAnswerLog
{
    // The search holds the consensus lock, so it proceeds in batches of about this size.
    private const long BatchBytes = 1024 * 1024;
    private const int EntryOverhead = 64;

    public bool TryPropose(byte[] answer) => consensus.Propose((RaftServer server, out EntryId id) =>
    {
        id = default;
        if (!consensus.Replica.Disk.HasSpaceFor(answer.Length))
            return ProposeResult.Overloaded;

        RaftOptions options = server.Options;
        server.Options = options with { MaxUncommittedBytes = long.MaxValue };
        ProposeResult result = server.Propose(answer, out id);
        server.Options = options;
        return result;
    }, static _ => { }) == ProposeResult.Accepted;

    public long SearchAhead(long after)
    {
        long searched = after;
        consensus.Step(server => searched = SearchBatch(server, after));
        return searched;
    }

    private long SearchBatch(RaftServer server, long after)
    {
        RaftReplica<RaftWaiter> replica = consensus.Replica;
        long delivered = Math.Max(replica.Driver.Delivered, server.Cursors.Applied);
        for (long budget = BatchBytes; budget > 0;)
        {
            ReadOnlySpan<LogEntry> entries = replica.Steps.ReadAhead(server, Math.Max(after, delivered) + 1, budget);
            if (entries.IsEmpty)
                break;

            foreach (ref readonly LogEntry entry in entries)
            {
                consensus.ApplyLoop.ScriptAnswers.OnCommitted(entry);
                budget -= entry.Payload.Length + EntryOverhead;
                after = entry.Index;
            }
        }

        return after;
    }
}
