using System.Runtime.InteropServices;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Submits a connection's batch of parsed ("staged") requests to Raft, taking the consensus lock (the lock that guards
/// the Raft server) only once. Each write becomes a proposal, which a leader appends and a follower forwards. All reads
/// share one read index. A <see cref="RequestStream"/> is the connection's queue of requests; to "publish" a request is
/// to hand it to the apply thread. Called on network threads.
/// </summary>
internal sealed class RequestSubmitter(RaftReplica<Proposer> replica, ServerApplyLoop applyLoop, ElectionPause pause,
    ProxyCounters counters, Admission admission, SlotRedirection redirection, LegacyWatchCheck watchCheck,
    WriteAdmission writeAdmission, WriteBackpressure backpressure, IConsensusHost host, RaftSection options,
    RaftTracing tracing)
{
    // A payload of this size or more is copied before the consensus lock is taken, because the copy is slow.
    private const int LargePayload = 1024 * 1024;

    private static readonly int ProposalIdSize = ProposalIdPayload.Header.Size;

    /// <summary>The index of the log's last entry when this node started.</summary>
    public long RecoveredIndex { get; set; }

    /// <inheritdoc cref="IConsensus.Submit"/>
    public void Submit(RequestStream stream)
    {
        bool hasRead = false;
        bool hasWrite = false;
        for (long number = stream.LastPublished + 1; number <= stream.LastStaged; number++)
        {
            ClientRequest request = stream[number];
            hasRead |= request.Kind == RequestKind.Read;
            if (request.Kind == RequestKind.Write)
            {
                hasWrite = true;
                PrepareWrite(request);
            }
        }

        BatchContent content = (hasRead ? BatchContent.Reads : BatchContent.None)
            | (hasWrite ? BatchContent.Proposals : BatchContent.None);
        replica.Submit(content, (Submitter: this, Stream: stream, HasRead: hasRead, HasWrite: hasWrite),
            static (server, batch) =>
                batch.Submitter.SubmitLocked(batch.Stream, server, batch.HasRead, batch.HasWrite));
    }

    /// <summary>
    /// Whether a new leader has applied what was committed before its term, or a follower has applied the log that it
    /// had at startup. Until then not even stale reads are served, because they would miss keys that were written long
    /// ago. Called under the consensus lock.
    /// </summary>
    public bool HasAppliedRecoveredLog(RaftServer server)
    {
        long applied = applyLoop.AppliedIndex;
        RaftLog log = replica.Files!.Log!;
        return server.Role == RaftRole.Leader
            ? applied >= log.Base.Index && log.TermAt(applied) == server.Term
            : applied >= Math.Min(RecoveredIndex, log.Last.Index);
    }

    /// <summary>Does the slow parts outside the lock: encodes watched keys, and copies a large payload.</summary>
    private void PrepareWrite(ClientRequest write)
    {
        if (write.Watches is { Count: > 0 } watches && host.AppliedGroupVersion >= GroupVersion.ReplicatedWatches)
        {
            // The header states that the watched keys were unchanged up to this applied index. Read the index first,
            // and let Propose check the keys afterwards, so that the check covers every change up to that index.
            write.Header = [.. WatchedPayload.Header(watches, applyLoop.AppliedIndex), .. write.Header ?? []];
            write.CarriesWatches = true;
        }

        if (write.Payload.Length >= LargePayload)
        {
            // Leave space in front for a proposal id, so that Pack can add one without copying again.
            byte[] copy = GC.AllocateUninitializedArray<byte>(ProposalIdSize + write.Length);
            write.CopyTo(copy.AsSpan(ProposalIdSize));
            write.ReplacePayload(copy.AsMemory(ProposalIdSize));
        }
    }

    private void SubmitLocked(RequestStream stream, RaftServer? server, bool hasRead, bool hasWrite)
    {
        Plan plan = hasRead || hasWrite ? PlanFor(stream, server) : default;
        tracing.Write(
            RaftTrace.Generic, $"{stream.StagedCount} requests of {stream.Address}, reads {hasRead}, writes {hasWrite}, refused {plan.WriteRefusal is not null}");

        // The read index is requested before the batch's writes are proposed. Raft confirms a read before it applies
        // any entry proposed later, so a read never sees a write that follows it in the batch.
        bool needsReadIndex = hasRead && plan.ReadRefusal is null && !MayReadStale(stream, server!);

        // A leader without peers confirms the read at once, possibly before stream.Publish below has handed the
        // requests to the apply thread. The apply thread must then be told again to process this connection's requests.
        bool needsAdvance =
            needsReadIndex && replica.RequestRead(new Proposer(stream, stream.LastStaged, IsRead: true));
        for (long number = stream.LastPublished + 1; number <= stream.LastStaged; number++)
        {
            ClientRequest request = stream[number];
            byte[]? refusal = stream.Refusal
                ?? (request.Kind == RequestKind.Read ? plan.ReadRefusal : plan.WriteRefusal);
            if (request.Kind is RequestKind.Local or RequestKind.Reply)
                request.Accept();
            else if (refusal is not null)
                Refuse(stream, request, redirection.CompleteRedirection(refusal, request));
            else if (request.Kind == RequestKind.Write)
                Propose(stream, request, server!, plan.Forwards);
            else if (needsReadIndex)
                request.MarkConfirming();
            else
                AcceptStaleRead(request, server!);

            needsAdvance |= request.State is RequestState.Ready or RequestState.Resolved;
            stream.Publish(request);
        }

        if (needsAdvance)
            applyLoop.Add(Work.Advance(stream));
    }

    /// <summary>
    /// Decides from this node's state whether a batch's reads and writes are served here, forwarded or refused.
    /// </summary>
    private Plan PlanFor(RequestStream stream, RaftServer? server)
    {
        bool leads = server is { Role: RaftRole.Leader } && admission.State == NodeState.Up;
        bool forwards = !leads && server is not null && MayForward(stream, server);
        byte[]? refusal = leads || forwards ? null
            : admission.State == NodeState.Up && IsCatchingUp(stream, server) ? Admission.LoadingData
            : admission.Refusal(server);
        if (forwards)
            counters.OnSubmittedToLeader(stream.StagedCount);

        if (refusal is null)
            return new Plan(stream.LoginRefusal, stream.LoginRefusal, forwards);

        // The writes are refused. Reads are served only if the client has sent READONLY and this follower is up. They
        // also need a known leader, unless stale reads are allowed.
        byte[]? readRefusal = !stream.AllowsFollowerReads || admission.State != NodeState.Up || server is null ? refusal
            : server.Leader == 0 && !MayReadStale(stream, server) ? Admission.NoLeader
            : stream.LoginRefusal;
        return new Plan(refusal, readRefusal, Forwards: false);
    }

    private bool MayForward(RequestStream stream, RaftServer server)
    {
        // A request may have been admitted just before this node began to load a snapshot. It is still forwarded, like
        // the client's earlier requests, instead of being refused with LOADING.
        bool isUp = admission.State == NodeState.Up || (admission.HasStarted && pause.IsActive);
        return isUp && (server.Leader != 0 || replica.ExpectsLeader)
            && (host.ForwardsRequests || (host.SupportsProposalIds && OnlyPublishes(stream)));
    }

    /// <summary>
    /// Whether the requests are held up only because this node is still catching up after its start. If it had caught
    /// up, it would forward them or let them wait for a leader.
    /// </summary>
    private bool IsCatchingUp(RequestStream stream, RaftServer? server) => pause.IsCatchingUp
        && (pause.IsActive || (server is { Leader: not 0 } && (options.FollowerProxy || OnlyPublishes(stream))));

    /// <summary>
    /// Whether the batch's reads and writes are all PUBLISH commands. These are forwarded even if raft.follower-proxy
    /// is off, because some clients send PUBLISH to the node on which they subscribe.
    /// </summary>
    private static bool OnlyPublishes(RequestStream stream)
    {
        for (long number = stream.LastPublished + 1; number <= stream.LastStaged; number++)
        {
            if (stream[number] is { Kind: RequestKind.Read or RequestKind.Write } request
                && request.Command?.Has(CommandTraits.AcceptedByFollowers) != true)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Whether the operator has waived linearizability for this read.</summary>
    private bool MayReadStale(RequestStream stream, RaftServer server) =>
        (server.Role == RaftRole.Leader ? options.QuorumReads == QuorumReads.No
            : stream.AllowsFollowerReads && options.FollowerReads == FollowerReads.Stale)
        && HasAppliedRecoveredLog(server);

    private static void AcceptStaleRead(ClientRequest read, RaftServer server)
    {
        read.UsesClusterTime = server.Role != RaftRole.Leader;
        read.MarkReady();
    }

    /// <summary>
    /// Appends, forwards or refuses a write. Raft reports the outcome only after the current step, and by then the
    /// request has been handed to the apply thread.
    /// </summary>
    private void Propose(RequestStream stream, ClientRequest write, RaftServer server, bool forwards)
    {
        // A new leader's writes must not overtake the writes that it forwarded to the previous leader.
        forwards |= replica.IsForwarding;

        // A null reply aborts an EXEC whose watched keys have changed. While some members run an older release, the
        // entry does not carry the watched keys. The leader must then check those keys before it appends the entry.
        byte[]? refusal = write.Watches is { AbortsExec: true } ? stream.NullReply
            : backpressure.IsOverdue ? Admission.Refusal(ProposeResult.Overloaded)
            : forwards ? null // ForwardingRules makes the following checks when the leader appends it
            : write is { Watches: { } watches, CarriesWatches: false }
                && !watchCheck.AreUnchanged(watches, server, replica.Files!.Log!) ? stream.NullReply
            : writeAdmission.RefusalOf(write);
        if (refusal is not null)
        {
            write.Resolve(refusal);
            return;
        }

        ProposeResult result = forwards ? ProposeResult.NotLeader : Append(stream, write);
        if (result != ProposeResult.Accepted)
        {
            if (!forwards && (result == ProposeResult.TooLarge || !host.ForwardsRequests))
            {
                Refuse(stream, write, Admission.Refusal(result));
                return;
            }

            // Queue the write for forwarding. A follower always does this. A leader does it too, while it transfers
            // leadership or is overloaded.
            backpressure.OnProposed(write.Length);
            replica.Forward(Pack(write, hasProposalId: true), new Proposer(stream, write.Number));
        }

        write.MarkProposed();
    }

    private ProposeResult Append(RequestStream stream, ClientRequest write)
    {
        // A proposal id names the proposing node. A blocking command carries one, so that every node knows where the
        // blocked client is connected.
        ReadOnlyMemory<byte> payload = Pack(write, hasProposalId: write.MayBlock && host.SupportsProposalIds);
        ProposeResult result = replica.Append(payload, new Proposer(stream, write.Number), out EntryId entry);
        if (result == ProposeResult.Accepted)
        {
            backpressure.OnProposed(payload.Length);

            // Remember the entry, so that the command can be unblocked. A request that another node relayed has no
            // parsed Command. Whether it blocks is therefore unknown, so its entry is remembered too.
            if (write.MayBlock || (write.Command is null && stream.Client.IsProxied))
                stream.SetEntry(write.Number, entry.Position);
        }

        return result;
    }

    private static void Refuse(RequestStream stream, ClientRequest request, byte[] refusal)
    {
        request.Resolve(refusal);
        if (stream.StopsAtRefusal && SlotRefusal.AppliesToWholeNode(refusal))
            stream.Refusal = refusal;
    }

    /// <summary>
    /// Copies a write out of the connection's input buffer. The log, the peers and the engine share the copy.
    /// </summary>
    private Memory<byte> Pack(ClientRequest write, bool hasProposalId)
    {
        int idSize = hasProposalId ? ProposalIdSize : 0;
        Memory<byte> payload;
        if (write.Payload.Length >= LargePayload)
        {
            MemoryMarshal.TryGetArray(write.Payload, out ArraySegment<byte> copy); // made by PrepareWrite
            payload = copy.Array.AsMemory(copy.Offset - idSize);
        }
        else
        {
            int length = idSize + write.Length;
            payload = replica.AllocatePayload(length);
            write.CopyTo(payload.Span[idSize..]);
        }

        if (hasProposalId)
            ProposalIdPayload.Header.Write(payload.Span, replica.Session);

        return payload;
    }

    /// <param name="WriteRefusal">The error reply to the writes; null if they are proposed.</param>
    /// <param name="ReadRefusal">The error reply to the reads; null if they run here.</param>
    /// <param name="Forwards">Whether the requests are forwarded, because this node is not the leader.</param>
    private readonly record struct Plan(byte[]? WriteRefusal, byte[]? ReadRefusal, bool Forwards);
}
