using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>Runs each read once its read index is confirmed and applied. Apply thread only.</summary>
/// <remarks>
/// A read must not change the state, so in two cases it waits for a log entry and then runs again. First, a key may
/// have expired by the leader's clock but not yet by cluster time, the timestamp of the last applied entry. The read
/// then waits for a tick, an entry that only advances cluster time. Second, the read may have a result to cache (the
/// estimate of PFCOUNT, the script of EVAL_RO), and is then proposed as an entry. A read waits only once, even if the
/// entry is lost. Its second attempt (marked by UsesClusterTime) judges expiry by cluster time alone. That attempt is
/// still linearizable, because the read index is already confirmed.
/// </remarks>
internal sealed class ReadRunner(ServerApplyLoop loop, CommandRunner runner, CommandMeter meter, Responder responder,
    IGroupView group, IProposer proposer, IRequestSubmitter submitter)
{
    // The limit is high enough that a read rarely waits for another read's tick. It bounds the ticks that pile up while
    // nothing is committed.
    private const int MaxTicksInFlight = 32;

    private static readonly Refusal Loading = Refusal.Loading.With("Redis is loading the dataset in memory");

    private readonly CommandContext _context = runner.Context;

    // Reads that arrived at the limit of ticks in flight. Those ticks' timestamps may be too early for them, so they
    // share the next tick.
    private readonly List<(RequestQueue Queue, long Number)> _readsForNextTick = [];
    private int _ticksInFlight;

    // Consecutive reads of one client, up to request number _runThrough, form a "run". They share one key prefetch and
    // one reading of the leader's clock, which is valid for all of them, because they all arrived before it was taken.
    private long _runThrough;
    private long _leaderTime;
    private bool _isLeader;

    /// <summary>
    /// Tries to answer a client's oldest request, a read. <paramref name="isInline"/> means that a network thread is
    /// doing the apply work, and must not run anything slow.
    /// </summary>
    /// <returns>
    /// True if the caller can continue with the client's queue: the read was answered, has an error to be sent, or can
    /// run again at once. False if the read has to wait or to run elsewhere.
    /// </returns>
    public bool TryAnswer(RequestQueue queue, ClientRequest read, bool isInline)
    {
        Affinity.Require(ThreadRole.Apply);
        if (loop.IsStateIncomplete)
        {
            // A snapshot must replace the data first. The caller sends this error, which INFO commandstats omits.
            read.ResolveUncounted(Loading);
            return true;
        }

        if (_runThrough < read.Number)
            BeginRun(queue, read.Number);

        responder.BeginReply(queue);

        runner.Prepare(read.Payload, read.Command, read.Arguments, out PreparedRequest prepared);
        if (!prepared.IsQuick && isInline)
            return DeferToDedicatedThread(queue);

        if (runner.IsWritingFunction(prepared) && TryConvertToWrite(queue, read))
        {
            bool wasRefused = read.State == RequestState.Resolved;
            return wasRefused; // a refusal can be sent now, whereas a proposal waits for its entry
        }

        // A transaction (whose Command is null) has OriginalCommands if it contains a node-local command. Such a
        // command may have side effects, as CLIENT KILL does, so the transaction must not run twice. Whether it needs
        // a tick is therefore decided before it runs.
        bool runsOnce = read.Command is null && queue.OriginalCommands is not null;
        if (!read.UsesClusterTime && NeedsTickFirst(read, runsOnce) && TryWaitForEntry(queue, read, entry: null))
            return false;

        // A reply that grows beyond this length is discarded, which sets ExceedsInlineLimit.
        _context.Reply.DeferralThreshold = isInline ? Responder.MaxInlineReply : int.MaxValue;
        if (TryAbortExec(read, loop.ClusterTime))
        {
            responder.EndReply(queue, read);
            return true;
        }

        // If the next request is a confirmed read of this run, the command statistics can time the two together.
        bool isFollowedByRead = read.Number < _runThrough && read.Number < queue.ConfirmedThrough;
        meter.NextCommand = isFollowedByRead ? queue[read.Number + 1].Command : null;

        // Only the leader proposes a read as an entry in order to cache its result ("write-back").
        bool isAnswered = runner.Read(prepared, loop.LastApplied.Position, loop.ClusterTime, _leaderTime,
            read.UsesClusterTime || runsOnce, queue, skipsWriteBack: !_isLeader);
        meter.NextCommand = null;
        if (isAnswered)
        {
            if (responder.TryRedirect(queue, read.Payload))
                return false; // its key belongs to another shard group, which answers it

            responder.EndReply(queue, read);
            return true;
        }

        // The reply was discarded. Either it was too long for a network thread, or the read needs a log entry first.
        if (_context.Reply.ExceedsInlineLimit)
            return DeferToDedicatedThread(queue);
        byte[]? writeBack = _context.Request.NeedsWriteBack ? read.Payload.ToArray() : null;
        bool isWaiting = TryWaitForEntry(queue, read, writeBack);
        return !isWaiting; // a read that cannot wait runs again at once
    }

    /// <summary>
    /// Answers a read that cannot wait, because a later write of its client is about to be applied. Expiry is judged at
    /// the given time, which is that of the write's entry.
    /// </summary>
    public void AnswerAsOf(long time, RequestQueue queue, ClientRequest read)
    {
        Affinity.Require(ThreadRole.Apply);
        read.Assert(!loop.IsStateIncomplete, "a read sees one complete state");
        if (read.State != RequestState.Ready)
            read.MarkReady();

        responder.BeginReply(queue);
        if (!TryAbortExec(read, time))
        {
            runner.Prepare(read.Payload, read.Command, read.Arguments, out PreparedRequest prepared);
            runner.Read(prepared, loop.LastApplied.Position, time, time, isByClusterTime: true, queue);
        }

        responder.EndReply(queue, read);
    }

    /// <summary>Makes the next read begin a new run, with a new timestamp.</summary>
    public void EndRun() => _runThrough = 0;

    private void BeginRun(RequestQueue queue, long first)
    {
        // LastPublished is the newest request that the network thread has handed to the apply thread.
        long limit = Math.Min(queue.LastPublished, first + Prefetch.MaxKeys - 1);
        long last = first;
        while (last < limit && queue[last + 1].Kind == RequestKind.Read)
            last++;

        if (KeyPrefetcher.IsWorthwhile((int)(last - first + 1)))
        {
            for (long number = first; number <= last; number++)
                runner.Prefetcher.Note(queue[number].Payload.Span, default);

            runner.Prefetcher.Fetch();
        }

        _runThrough = last;
        _leaderTime = group.ReadTime();
        _isLeader = group.State.Role == RaftRole.Leader;
    }

    /// <summary>Leaves the client's read to the dedicated apply thread. Always returns false (not answered).</summary>
    private bool DeferToDedicatedThread(RequestQueue queue)
    {
        responder.LeftForDedicatedThread = queue;
        return false;
    }

    /// <summary>
    /// If the read is an EXEC whose watched keys have changed or expired, writes the null reply and returns true.
    /// </summary>
    private bool TryAbortExec(ClientRequest read, long now)
    {
        if (read.Watches is not { } watches || (!watches.AbortsExec && watches.EarliestExpiry >= now))
            return false;

        _context.Reply.Clear(); // decoding the request may have written an error
        _context.Reply.NullArray();
        return true;
    }

    /// <summary>
    /// Whether a transaction must wait for a tick before it starts. It must if a watched key has expired by the
    /// leader's clock. A transaction that cannot run twice must also wait if any key has expired.
    /// </summary>
    private bool NeedsTickFirst(ClientRequest read, bool runsOnce) =>
        (read.Watches?.EarliestExpiry < _leaderTime || (runsOnce && _context.Databases.EarliestExpiry < _leaderTime))
            && loop.ClusterTime < _leaderTime;

    /// <summary>
    /// Handles an FCALL that was classified as a read, but whose function has since been replaced by one that may
    /// write. Proposes it as a write, or refuses it if this node cannot propose. Returns false if it must stay a read.
    /// The client's requests stay in order, because its connection holds back writes while an FCALL read is in flight.
    /// </summary>
    private bool TryConvertToWrite(RequestQueue queue, ClientRequest read)
    {
        // It stays a read if a write of this client already waits for its entry, or the group's version is too old.
        if (queue.HasProposal || _context.Version < GroupVersion.ProposalIds)
            return false;

        if (group.RefusalFor(Need.LeaderOrProxy) is { } refusal)
        {
            read.Resolve(refusal);
            return true;
        }

        ReadOnlySpan<byte> request = read.Payload.Span;
        UserPayload.Take(ref request, out _); // skips the header that names the user
        byte[] userHeader = read.Payload.Span[..^request.Length].ToArray();
        read.MarkProposed();

        // The policy says what the client gets if the node cannot commit. The FCALL now counts as a script that writes,
        // unless it has no Command, as when another node has relayed it.
        read.Classify(read.Command is null ? OutagePolicy.Plain : OutagePolicy.Script);

        // The function may run a pop such as LPOP. Other nodes may then keep the reply, in case this node gets a
        // snapshot instead of the entry. HeaderOfPop tells them the client's RESP version for that reply.
        byte[]? header = read.ReplyHoldsRemovedData ? queue.HeaderOfPop(userHeader, _context.Version) : userHeader;
        submitter.ProposeAgain(queue, [.. header ?? [], .. request]);
        return true;
    }

    /// <summary>
    /// Proposes the given entry, or a tick if it is null, and makes the read wait for it. Returns false if nothing can
    /// be proposed. In both cases, the read's next attempt judges expiry by cluster time alone.
    /// </summary>
    private bool TryWaitForEntry(RequestQueue queue, ClientRequest read, byte[]? entry)
    {
        read.Assert(!read.UsesClusterTime, "a read waits for at most one entry");
        read.UsesClusterTime = true;
        (RequestQueue, long) waiter = (queue, read.Number);
        bool waits = true;
        if (entry is not null)
            waits = proposer.ProposeAsLeader(entry, _ => Wake([waiter]));
        else if (_ticksInFlight >= MaxTicksInFlight)
            _readsForNextTick.Add(waiter);
        else
            waits = TryProposeTick([waiter]);

        if (waits)
            read.MarkRepeating(); // Wake makes it ready again

        return waits;
    }

    private bool TryProposeTick((RequestQueue, long)[] reads)
    {
        bool isProposed = proposer.ProposeViaLeader(EntryPayload.TickBytes, fate => OnTickEnded(reads, fate));
        if (isProposed)
            _ticksInFlight++;
        return isProposed;
    }

    private void OnTickEnded((RequestQueue, long)[] reads, ProposalFate fate)
    {
        (RequestQueue, long)[] next = [.. _readsForNextTick];
        _readsForNextTick.Clear();
        _ticksInFlight--;
        bool isNextProposed = next.Length > 0 && fate == ProposalFate.Committed && TryProposeTick(next);
        Wake(reads);

        // Reads that get no tick run now, and judge expiry by cluster time.
        if (!isNextProposed)
            Wake(next);
    }

    private void Wake((RequestQueue Queue, long Number)[] reads)
    {
        foreach ((RequestQueue queue, long number) in reads)
        {
            // The read may have been answered meanwhile, just before a later write of its pipeline.
            if (queue.Find(number) is { State: RequestState.Repeating } read)
            {
                read.MarkReady();
                responder.Advance(queue, isInline: false);
            }
        }
    }
}
