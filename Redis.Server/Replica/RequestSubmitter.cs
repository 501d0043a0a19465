using System.Runtime.InteropServices;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Submits a connection's batch of parsed ("staged") requests to Raft, taking the consensus lock (the lock that guards
/// the Raft server) only once. Each <see cref="WriteRun"/> becomes a proposal, which a leader appends and a follower
/// forwards. All reads share one read index. To "publish" a request is to hand it to the apply thread. Called on
/// network threads.
/// </summary>
internal sealed class RequestSubmitter(GroupView group, RaftReplica<RaftWaiter> replica, ServerApplyLoop applyLoop,
    ElectionPause pause, WriteBackpressure backpressure, ProxyCounters counters, NodeStatus nodeStatus,
    NodeCapacity capacity, ModuleHooks hooks, CommandTable table, RaftSection options, RaftTracing tracing)
{
    // A payload of this size or more is copied before the consensus lock is taken, because the copy is slow.
    private const int LargePayload = 1024 * 1024;

    private static readonly int ProposalIdSize = ProposalIdPayload.Header.Size;

    private readonly PayloadCommands _commands = new(table);

    /// <inheritdoc cref="IRequestSubmitter.Submit"/>
    public void Submit(RequestQueue queue)
    {
        bool hasRead = false;
        bool hasWrite = false;
        for (long number = queue.LastPublished + 1; number <= queue.LastStaged; number++)
        {
            ClientRequest request = queue[number];
            hasRead |= request.Kind == RequestKind.Read;
            if (request.Kind == RequestKind.Write)
            {
                hasWrite = true;
                PrepareWrite(queue, request);
            }
        }

        BatchContent content = (hasRead ? BatchContent.Reads : BatchContent.None)
            | (hasWrite ? BatchContent.Proposals : BatchContent.None);
        replica.Submit(content, (Submitter: this, Queue: queue, HasRead: hasRead, HasWrite: hasWrite),
            static (server, batch) =>
                batch.Submitter.SubmitLocked(batch.Queue, server, batch.HasRead, batch.HasWrite));
    }

    /// <summary>Does the slow parts outside the lock: encodes watched keys, and copies a large payload.</summary>
    private void PrepareWrite(RequestQueue queue, ClientRequest write)
    {
        // A pop's reply is the only copy of the removed data, so its header tells the other nodes in which RESP version
        // to keep that reply.
        if (write.ReplyHoldsRemovedData)
            write.Header = queue.HeaderOfPop(write.Header, group.AppliedVersion);

        if (write.Watches is { Count: > 0 } watches)
        {
            // The size, as a power of 2, of the table of recent changes in which all nodes look up the watched keys.
            byte? bits = group.AppliedVersion >= GroupVersion.RecentChanges ? options.RecentChangeBits : null;

            // The header states that the watched keys were unchanged up to this applied index. Read the index first,
            // and let Propose check the keys afterwards, so that the check covers every change up to that index.
            write.Header = [.. WatchedPayload.Header(watches, applyLoop.AppliedIndex, bits), .. write.Header ?? []];
        }

        if (write.Payload.Length >= LargePayload)
        {
            // Leave space in front for a proposal id, so that Pack can add one without copying again.
            byte[] copy = Protocol.BufferPool.Allocate(ProposalIdSize + write.Length);
            write.CopyTo(copy.AsSpan(ProposalIdSize));
            write.ReplacePayload(copy.AsMemory(ProposalIdSize));
        }
    }

    private void SubmitLocked(RequestQueue queue, RaftServer? server, bool hasRead, bool hasWrite)
    {
        Plan plan = hasRead || hasWrite ? PlanFor(queue, server) : default;
        tracing.Write(RaftTrace.Generic,
            $"{queue.StagedCount} requests of {queue.Address}, reads {hasRead}, writes {hasWrite}, refused {plan.WriteRefusal is not null}");

        // The read index is requested before the batch's writes are proposed. Raft confirms a read before it applies
        // any entry proposed later, so a read never sees a write that follows it in the batch.
        bool needsReadIndex = hasRead && plan.ReadRefusal is null && !MayReadStale(queue, server!);

        // RequestRead returns true if the read is already confirmed, as on a leader that is the only voter. The apply
        // thread may then see the confirmation before the requests are published below. Work.Advance makes it look at
        // this connection again, which is also needed for requests that are ready or refused without waiting for Raft.
        bool needsAdvance = needsReadIndex && replica.RequestRead(new RaftWaiter(queue, queue.LastStaged,
            IsRead: true));
        for (long number = queue.LastPublished + 1; number <= queue.LastStaged; number++)
        {
            ClientRequest request = queue[number];
            if (request.State != RequestState.Staged)
            {
                queue.Publish(request); // it was proposed or refused with the first write of its run
                continue;
            }

            // queue.FirstRefusal is an earlier refusal that all later requests get too (see Refuse).
            Refusal? refusal = queue.FirstRefusal
                ?? (request.Kind == RequestKind.Read ? plan.ReadRefusal : plan.WriteRefusal);
            if (request.Kind is RequestKind.Local or RequestKind.Reply)
                request.Accept();
            else if (refusal is not null)
                Refuse(queue, request, queue.FirstRefusal ?? WithSlot(refusal, request));
            else if (request.Kind == RequestKind.Write)
                Propose(queue, request, server!, plan.Forwards);
            else if (needsReadIndex)
                request.MarkConfirming();
            else
                AcceptStaleRead(request, server!);

            needsAdvance |= request.State is RequestState.Ready or RequestState.Resolved;
            queue.Publish(request);
        }

        if (needsAdvance)
            applyLoop.Add(Work.Advance(queue));
    }

    /// <summary>
    /// Decides from this node's state whether a batch's reads and writes are served here, forwarded or refused. The
    /// server is null while Raft is not running.
    /// </summary>
    /// <remarks>
    /// The first matching row applies. A node is "up" if it is a member that is neither loading nor stuck at an entry.
    /// <code>
    /// this node                       writes      reads
    /// is up and leads                 proposed    served
    /// may forward (MayForward)        forwarded   served
    /// is up, for a READONLY client    refused     served if a leader is known or the read may be stale
    /// otherwise                       refused     refused
    /// </code>
    /// A Plan holds the refusal of the writes and then that of the reads, and null accepts them. Passing LoginRefusal
    /// is the success path: it is null unless the leader would reject the client's credentials.
    /// </remarks>
    private Plan PlanFor(RequestQueue queue, RaftServer? server)
    {
        bool isUp = nodeStatus.State == NodeState.Up;
        if (isUp && server is { Role: RaftRole.Leader })
            return new Plan(queue.LoginRefusal, queue.LoginRefusal, Forwards: false);

        if (server is not null && MayForward(queue, server))
        {
            counters.OnSubmittedToLeader(queue.StagedCount);
            return new Plan(queue.LoginRefusal, queue.LoginRefusal, Forwards: true);
        }

        // This is normally an error such as MOVED or LOADING. The exception is a leader that has come up since isUp was
        // read: RefusalUnlessLeader then returns null, and the next return gives the same plan as the first row.
        Refusal? refusal = group.RefusalUnlessLeader(server, isUp && WillForwardOnceCaughtUp(queue, server))
            ?? queue.LoginRefusal;

        // Reads get the same verdict as writes, unless the client has sent READONLY and this follower is up.
        if (!queue.AllowsFollowerReads || !isUp || server is null)
            return new Plan(refusal, refusal, Forwards: false);

        bool mayRead = server.Leader != 0 || MayReadStale(queue, server);
        return new Plan(refusal, mayRead ? queue.LoginRefusal : Refusal.NoLeader, Forwards: false);
    }

    private bool MayForward(RequestQueue queue, RaftServer server)
    {
        // While this node loads a snapshot, the pause holds new requests back. One that was admitted just before is
        // still forwarded, like the client's earlier requests, instead of being refused with LOADING. Held is set if
        // the node is stuck at an entry that it cannot apply.
        bool isUpOrPaused = nodeStatus.State == NodeState.Up
            || (nodeStatus is { HasStarted: true, Held: null } && pause.IsActive);
        if (!isUpOrPaused)
            return false;

        // ExpectsLeader means that a leader was reachable within the request timeout. ForwardsRequests needs both
        // raft.follower-proxy and SupportsProposalIds, which says that all members understand forwarded entries.
        bool mayReachLeader = server.Leader != 0 || replica.ExpectsLeader || WaitsForLeader(queue);
        return mayReachLeader
            && (group.ForwardsRequests || (group.SupportsProposalIds && HasOnlyPubSubMessages(queue)));
    }

    /// <summary>
    /// Whether a batch has a request that waits through an outage, such as a transaction or a pop. Such a batch is
    /// queued even if no leader is expected, and its ordinary reads and writes then fail soon. This does not apply to
    /// requests that another node has relayed here (IsProxied).
    /// </summary>
    private static bool WaitsForLeader(RequestQueue queue) => !queue.Client.IsProxied && OutageRules.Waits(
        OutageEvent.Timeout, queue.PolicyOf(queue.LastPublished + 1, queue.StagedCount), mayCommit: false);

    /// <summary>
    /// Whether a batch that cannot be forwarded yet gets LOADING instead of MOVED, which its client may not understand.
    /// Catching up after the start can outlast the pause that holds requests back, so a known leader is enough if this
    /// node normally forwards such requests.
    /// </summary>
    private bool WillForwardOnceCaughtUp(RequestQueue queue, RaftServer? server) =>
        (pause.IsCatchingUp && pause.IsActive)
        || (server is { Leader: not 0 } && (options.FollowerProxy || HasOnlyPubSubMessages(queue)));

    /// <summary>
    /// Whether the batch's reads and writes are all PUBLISH commands. These are forwarded even if raft.follower-proxy
    /// is off, because some clients send PUBLISH to the node on which they subscribe.
    /// </summary>
    private static bool HasOnlyPubSubMessages(RequestQueue queue)
    {
        for (long number = queue.LastPublished + 1; number <= queue.LastStaged; number++)
        {
            if (queue[number] is { Kind: RequestKind.Read or RequestKind.Write } request
                && request.Command?.Has(CommandTraits.AcceptedByFollowers) != true)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Whether the operator has waived linearizability for this read.</summary>
    private bool MayReadStale(RequestQueue queue, RaftServer server)
    {
        bool isAllowed = server.Role == RaftRole.Leader
            ? options.QuorumReads == QuorumReads.No
            : queue.AllowsFollowerReads && options.FollowerReads == FollowerReads.Stale;

        // Even then, a read index is needed in two cases:
        // - This leader may lack writes that a follower has acknowledged to its clients. Followers may commit up to
        //   AnnouncedIndex before the leader does. Setting raft.quorum-reads to no stops that, but earlier entries may
        //   not be applied here yet. On a follower, AnnouncedIndex is 0.
        // - This node is still applying its log after a restart or an election, so even old keys may be missing.
        return isAllowed && applyLoop.AppliedIndex >= server.AnnouncedIndex && group.HasAppliedRecoveredLog(server);
    }

    private static void AcceptStaleRead(ClientRequest read, RaftServer server)
    {
        read.UsesClusterTime = server.Role != RaftRole.Leader;
        read.MarkReady();
    }

    /// <summary>
    /// Appends, forwards or refuses the run that begins with a write. Raft reports the outcome only after the current
    /// step, and by then the requests have been handed to the apply thread.
    /// </summary>
    private void Propose(RequestQueue queue, ClientRequest write, RaftServer server, bool isFollower)
    {
        // A new leader's writes must not overtake the writes that it forwarded to the previous leader.
        bool followsForwardedWrites = replica.IsForwarding;
        WriteRun run = WriteRun.From(queue, write, group.AppliedVersion);

        // A leader also uses the forwarding queue for a write that must wait for eviction or a snapshot.
        bool forwards = isFollower || followsForwardedWrites
            || !capacity.Admission.TryReserve(server.Cursors.Last, write.Payload.Span, run.Length, isQueued: false);
        if (TryResolveWithoutEntry(run, forwards))
            return;

        if (forwards)
        {
            QueueForForwarding(run);
            return;
        }

        ProposeResult result = Append(run);
        if (result == ProposeResult.Accepted)
        {
            MarkProposed(run);
        }
        else if (result != ProposeResult.TooLarge && group.ForwardsRequests)
        {
            QueueForForwarding(run); // this leader is overloaded, or transfers its leadership
        }
        else
        {
            for (int i = 0; i < run.Count; i++)
                Refuse(queue, run[i], result.ToRefusal());
        }
    }

    private void QueueForForwarding(in WriteRun run)
    {
        backpressure.OnProposed(run.Length);
        replica.Forward(Pack(run, hasProposalId: true), RaftWaiter.Of(run));
        MarkProposed(run);
    }

    private static void MarkProposed(in WriteRun run)
    {
        for (int i = 0; i < run.Count; i++)
            run[i].MarkProposed();
    }

    /// <summary>
    /// Answers writes that must not enter the log: an EXEC that its WATCH aborts, and writes that are refused.
    /// </summary>
    private bool TryResolveWithoutEntry(in WriteRun run, bool forwards)
    {
        bool isAborted = run.First.Watches is { AbortsExec: true };
        Refusal? refusal = isAborted ? null : RefusalOfAnyWrite(run.Queue);
        byte[]? reply = isAborted ? run.Queue.NullReply : refusal?.Reply;

        // ForwardingRules checks the capacity for a forwarded write when the leader appends it.
        if (!forwards)
            reply ??= capacity.Admission.RefusalOf(run);
        if (reply is null)
            return false;

        for (int i = 0; i < run.Count; i++)
            run[i].Resolve(reply, refusal);
        return true;
    }

    // MayPropose is false once this node has given up on the client, whose writes must not take effect late. IsOverdue
    // means that the backlog of uncommitted writes is too large, and has failed to shrink for
    // raft.proxy-response-timeout.
    private Refusal? RefusalOfAnyWrite(RequestQueue queue)
    {
        if (!queue.Lifecycle.MayPropose)
            return Refusal.NoLeader;
        return backpressure.IsOverdue ? Refusal.Overloaded : null;
    }

    private ProposeResult Append(in WriteRun run)
    {
        RequestQueue queue = run.Queue;
        ClientRequest write = run.First;

        // A proposal id names the proposing node. A blocking command carries one, so that every node knows where the
        // blocked client is connected.
        ReadOnlyMemory<byte> payload = Pack(run, hasProposalId: write.MayBlock && group.SupportsProposalIds);
        ProposeResult result = replica.Append(payload, RaftWaiter.Of(run), out EntryId entry);
        if (result == ProposeResult.Accepted)
        {
            backpressure.OnProposed(payload.Length);

            // Remember the entry, so that the command can be unblocked. A request that another node relayed has no
            // parsed Command. Whether it blocks is therefore unknown, so its entry is remembered too.
            if (write.MayBlock || (write.Command is null && queue.Client.IsProxied))
                queue.Blocking.SetEntry(write.Number, entry.Position);
        }

        return result;
    }

    private static void Refuse(RequestQueue queue, ClientRequest request, Refusal refusal)
    {
        request.Resolve(refusal.Reply, refusal);

        // A node that relays requests retries a refused one. Refuse its later ones too, or they would overtake it.
        if (queue.StopsAtRefusal && refusal.Has(RefusalTraits.WholeNode))
            queue.FirstRefusal = refusal;
    }

    /// <summary>
    /// Gives a follower's redirection the hash slot of the request's first key, so that the client corrects the right
    /// entry of its slot map. If another shard group serves that slot, it also replaces the address.
    /// </summary>
    private Refusal WithSlot(Refusal refusal, ClientRequest request)
    {
        if (refusal.Address is not { } leader || _commands.FirstSlot(request.Payload.Span) is not { } slot)
            return refusal;

        // A request that followed ASKING was meant for this group, so it gets an ASK to this group's leader.
        ITopology? groups = hooks.Topology;
        if (groups is not null && new Envelope(request.Payload.Span).IsAsking)
            return Refusal.Ask.To(slot, leader);

        if (groups?.Serves(slot) == false && groups.Serving(slot)?.Address is { } other)
            return Refusal.Moved.To(slot, HostPort.WithoutBrackets(other));

        return Refusal.Moved.To(slot, leader);
    }

    /// <summary>
    /// Copies writes out of the connection's input buffer. The log, the peers and the engine share the copy.
    /// </summary>
    private Memory<byte> Pack(in WriteRun run, bool hasProposalId)
    {
        ClientRequest write = run.First;
        int idSize = hasProposalId ? ProposalIdSize : 0;
        Memory<byte> payload;
        if (write.Payload.Length >= LargePayload)
        {
            MemoryMarshal.TryGetArray(write.Payload, out ArraySegment<byte> copy); // made by PrepareWrite
            payload = copy.Array.AsMemory(copy.Offset - idSize);
        }
        else
        {
            int length = idSize + run.Length;
            payload = replica.AllocatePayload(length);
            run.CopyTo(payload.Span[idSize..]);
        }

        if (hasProposalId)
            ProposalIdPayload.Header.Write(payload.Span, replica.Session);

        return payload;
    }

    /// <param name="WriteRefusal">The error reply to the writes; null if they are proposed.</param>
    /// <param name="ReadRefusal">The error reply to the reads; null if they run here.</param>
    /// <param name="Forwards">Whether the requests are forwarded, because this node is not the leader.</param>
    private readonly record struct Plan(Refusal? WriteRefusal, Refusal? ReadRefusal, bool Forwards);
}
