using Raft.Core;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Proposes the log entry that a read needs, and makes the read run again when the proposal ends. Apply thread only.
/// </summary>
/// <remarks>
/// A read waits only once, even if the entry is lost or cannot be proposed. Its second attempt judges expiry by cluster
/// time alone. That is still linearizable, because the read index is already confirmed.
/// <para>
/// The reads that are pipelined after it share that wait. They arrived before the entry was proposed, so its timestamp
/// is late enough for them too, and their results are stored with it.
/// </para>
/// </remarks>
internal sealed class ReadRetries(IProposer proposer, WriteBacks writeBacks, Action<RequestQueue> resumeClient)
{
    // The limit is high enough that a read rarely waits for another read's tick. It bounds the ticks that pile up while
    // nothing is committed.
    private const int MaxTicksInFlight = 32;

    // Reads that arrived at the limit of ticks in flight. Those ticks' timestamps may be too early for them, so they
    // share the next tick.
    private readonly List<WaitingRead> _readsForNextTick = [];
    private int _ticksInFlight;

    /// <summary>
    /// Makes a read wait for a tick, an entry that only advances cluster time, so that keys expire. Returns false if
    /// nothing can be proposed.
    /// </summary>
    public bool TryWaitForTick(RequestQueue queue, ClientRequest read, bool isLeader)
    {
        WaitingRead waiter = PrepareSecondAttempt(queue, read);
        long last = ShareAttempt(queue);
        if (isLeader && last > read.Number)
            ProposeUnawaited(writeBacks.Build(queue, last, includesHead: false));

        if (_ticksInFlight >= MaxTicksInFlight)
            _readsForNextTick.Add(waiter);
        else if (!TryProposeTick([waiter]))
            return false;

        read.MarkRepeating();
        return true;
    }

    /// <summary>
    /// Proposes the read itself, so that all nodes cache its result, such as the estimate of PFCOUNT. Returns false if
    /// nothing can be proposed.
    /// </summary>
    public bool TryWaitForWriteBack(RequestQueue queue, ClientRequest read)
    {
        WaitingRead waiter = PrepareSecondAttempt(queue, read);
        long last = ShareAttempt(queue);
        List<byte[]> entries = writeBacks.Build(queue, last, includesHead: true);
        ProposeUnawaited(entries[..^1]);

        byte[] entry = entries[^1];
        bool waits = proposer.ProposeAsLeader(entry, _ => Wake([waiter]));
        if (waits)
            read.MarkRepeating();

        return waits;
    }

    /// <summary>
    /// Lets the requests before the client's next write share the first one's entry, and returns the last one's number.
    /// That write may change what later reads need. Call it before proposing, so that all have arrived by the entry's
    /// timestamp.
    /// </summary>
    /// <remarks>They share a failed proposal too, because otherwise each would scan the rest of the pipeline.</remarks>
    private static long ShareAttempt(RequestQueue queue)
    {
        long last = queue.Head!.Number;
        while (queue.Find(last + 1) is { Kind: not RequestKind.Write })
            queue[++last].UsesClusterTime = true;

        return last;
    }

    /// <summary>These entries precede the awaited one in the log. If they fail, only a cache stays empty.</summary>
    private void ProposeUnawaited(List<byte[]> entries)
    {
        foreach (byte[] entry in entries)
            proposer.ProposeAsLeader(entry, static _ => { });
    }

    private static WaitingRead PrepareSecondAttempt(RequestQueue queue, ClientRequest read)
    {
        read.Assert(!read.UsesClusterTime, "a read waits for at most one entry");
        read.UsesClusterTime = true;
        return new WaitingRead(queue, read.Number);
    }

    private bool TryProposeTick(WaitingRead[] reads)
    {
        bool isProposed = proposer.ProposeViaLeader(EntryPayload.TickBytes, fate => OnTickEnded(reads, fate));
        if (isProposed)
            _ticksInFlight++;
        return isProposed;
    }

    private void OnTickEnded(WaitingRead[] reads, ProposalFate fate)
    {
        WaitingRead[] next = [.. _readsForNextTick];
        _readsForNextTick.Clear();
        _ticksInFlight--;
        bool isNextProposed = next.Length > 0 && fate == ProposalFate.Committed && TryProposeTick(next);
        Wake(reads);

        // Reads that get no tick run now, and judge expiry by cluster time.
        if (!isNextProposed)
            Wake(next);
    }

    private void Wake(WaitingRead[] reads)
    {
        foreach ((RequestQueue queue, long number) in reads)
        {
            // The read may have been answered meanwhile, just before a later write of its pipeline.
            if (queue.Find(number) is { State: RequestState.Repeating } read)
            {
                read.MarkReady();
                resumeClient(queue);
            }
        }
    }

    private readonly record struct WaitingRead(RequestQueue Queue, long Number);
}
