using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Takes what clients ask: writes go into the log, here or through the leader, reads into the next confirmation, and the
/// rest waits for its turn. Under the consensus lock.
/// </summary>
internal sealed class ClientRequests(RaftDriver<Proposer> driver, ReadRequests reads, RequestPacker packer,
    Application application, ElectionPause pause, ProxyCounters counters, Admission admission,
    SlotRedirection redirection, WatchCheck watchCheck, WriteAdmission writeAdmission, IntakeBound intake,
    IConsensusHost host, RaftTracing tracing)
{
    private readonly RaftSteps _steps = driver.Steps;
    private readonly ProposalForwarding<Proposer> _forwarding = driver.Forwarding;

    /// <summary>Takes requests. True: the end of this turn is to replicate them.</summary>
    /// <param name="stream">Whose.</param>
    /// <param name="staged">What the client asked.</param>
    /// <param name="hasRead">Whether reads are among them.</param>
    /// <param name="hasWrite">Whether writes are.</param>
    /// <param name="isPutOff">Whether this turn has an end, which replicates for all clients.</param>
    public bool Submit(RequestStream stream, ReadOnlySpan<StagedRequest> staged, bool hasRead, bool hasWrite,
        bool isPutOff)
    {
        bool hasData = hasRead || hasWrite;
        RaftServer? server = _steps.Server;
        if (hasRead && server is { Role: RaftRole.Leader, Options.LeaseReads: true })
            _steps.LetTimePass(server); // brings the time up to date, on which the lease depends

        byte[]? refusal = hasData ? admission.Refusal(server) : null;
        bool forwards = hasData && Forwards(server, refusal, staged);
        if (forwards && refusal is not null)
            counters.Forwarded(staged.Length);

        refusal = forwards ? null : refusal;
        if (refusal is not null && admission.State == NodeState.Up && IsCatchingUp(server, staged))
            refusal = Admission.LoadingData;

        bool takesData = hasData && server is not null && (refusal is null || (hasRead && stream.TakesFollowerReads));
        if (takesData && stream.LoginRefusal is { } denied)
            (takesData, refusal, server) = (false, denied, null);

        tracing.Write(
            RaftTrace.Generic, $"{staged.Length} requests of {stream.Address}, reads {hasRead}, writes {hasWrite}, refused {refusal is not null}");
        if (takesData)
            _steps.Begin(server!);

        // Registered before the writes behind it: a read is released before any entry proposed later is applied.
        ReadTicket ticket = hasRead ? reads.Request(stream, server, refusal, stream.Added + staged.Length) : default;
        bool hasReady = false;
        foreach (ref readonly StagedRequest request in staged)
        {
            byte[]? refused = stream.Refusal ?? (request.Kind == RequestKind.Read ? ticket.Refusal : refusal);
            refused = refused is null ? null : redirection.Correct(refused, request);
            hasReady |= !Take(stream, request, server, refused, ticket, forwards);
        }

        if (takesData && !isPutOff)
            server!.Replicate();

        // Alone in its cluster a leader confirms a read at once: that news may have met the stream before the read was
        // in it.
        bool isConfirmed = hasRead && driver.Reads.IsEmpty;
        if (hasReady || isConfirmed)
            application.Add(Work.Advance(stream));

        return takesData;
    }

    /// <summary>
    /// Whether writes go to another node's log, or behind such that wait to: this node answers them when it applies them.
    /// </summary>
    private bool Forwards(RaftServer? server, byte[]? refusal, ReadOnlySpan<StagedRequest> staged)
    {
        // A request that passed the gate just before a snapshot began to load is treated like those before it.
        bool isUp = admission.State == NodeState.Up || (admission.HasStarted && pause.IsOn);
        return isUp && server is not null && (refusal is null ? _forwarding.IsAny
            : (server.Leader != 0 || _forwarding.IsPatient)
                && (host.AnswersClients || (host.KnowsNames && AreMessages(staged))));
    }

    /// <summary>Whether the requests would be forwarded, or wait for a leader, if this node had caught up.</summary>
    private bool IsCatchingUp(RaftServer? server, ReadOnlySpan<StagedRequest> staged) => pause.IsCatchingUp
        && (pause.IsOn || (server is { Leader: not 0 } && (host.IsFollowerProxy || AreMessages(staged))));

    /// <summary>Whether all that is for the leader is PUBLISH.</summary>
    private static bool AreMessages(ReadOnlySpan<StagedRequest> staged)
    {
        foreach (ref readonly StagedRequest request in staged)
        {
            bool isForLeader = request.Kind is RequestKind.Read or RequestKind.Write;
            if (isForLeader && request.Command?.Has(CommandTraits.IsTakenAnywhere) != true)
                return false;
        }

        return true;
    }

    /// <summary>Moves one staged request into the stream; false when it became a ready reply.</summary>
    private bool Take(RequestStream stream, in StagedRequest request, RaftServer? server, byte[]? refusal,
        in ReadTicket ticket, bool forwards)
    {
        InFlightRequest taken = InFlightRequest.Of(request, request.Kind);
        switch (request.Kind)
        {
            case RequestKind.Write when refusal is null && request.Watches is { AbortsExec: true }:
                taken.Kind = RequestKind.Reply;
                taken.Bytes = WatchCheck.Aborted(stream);
                break;
            case RequestKind.Write when refusal is null && (forwards || _forwarding.IsAny):
                AddForwarded(stream, request, taken);
                return true;
            case RequestKind.Write when refusal is null && request is { Watches: { } watches, CarriesWatches: false }
                && !watchCheck.IsClean(watches, server!, _steps.Log!):
                taken.Kind = RequestKind.Reply;
                taken.Bytes = WatchCheck.Aborted(stream);
                break;
            case RequestKind.Write when refusal is null && writeAdmission.RefusalOf(request) is { } full:
                taken.Kind = RequestKind.Reply;
                taken.Bytes = full;
                break;
            case RequestKind.Write when refusal is null:
                ReadOnlyMemory<byte> payload = request.MayWait && host.KnowsNames
                    ? packer.PackNamed(request, _forwarding.Run) : packer.Pack(request);
                ProposeResult result = server!.Propose(payload, out taken.Entry);
                if (result == ProposeResult.Accepted)
                {
                    driver.Counters.Proposals++;
                    intake.Took(payload.Length);
                    stream.Add(taken);
                    driver.Await(taken.Entry, ProposerOf(stream, request));
                    return true;
                }

                if (result != ProposeResult.TooLarge && host.AnswersClients)
                {
                    AddForwarded(stream, request, taken); // it hands over, or has too much to do: that is a pause
                    return true;
                }

                taken.Kind = RequestKind.Reply;
                taken.Bytes = Admission.Refusal(result);
                stream.Refused(Admission.Refusal(result));
                break;
            case RequestKind.Read when refusal is null:
                taken.ReadId = ticket.ReadId;
                taken.IsByClusterTime = ticket.IsByClusterTime;
                taken.Bytes = Keep(request);
                stream.Add(taken);
                return ticket.ReadId != 0;
            case RequestKind.Local or RequestKind.Reply or RequestKind.Failure:
                taken.Bytes = Keep(request);
                break;
            default:
                taken.Kind = RequestKind.Reply;
                taken.Bytes = refusal;
                stream.Refused(refusal!);
                break;
        }

        stream.Add(taken);
        return false;
    }

    private void AddForwarded(RequestStream stream, in StagedRequest request, in InFlightRequest taken)
    {
        driver.Counters.Proposals++;
        stream.Add(taken);
        _forwarding.Add(packer.PackNamed(request, _forwarding.Run), ProposerOf(stream, request));
    }

    /// <summary>
    /// Of the write that was added last. Also one that this node has appended itself may be proposed again, to another
    /// leader, and what it watches has to be looked at again then.
    /// </summary>
    private static Proposer ProposerOf(RequestStream stream, in StagedRequest request) =>
        new(stream, stream.Added, null, request.Command, request.CarriesWatches ? null : request.Watches);

    private ReadOnlyMemory<byte> Keep(in StagedRequest request)
    {
        ReadOnlyMemory<byte> kept = packer.Pack(request);
        PayloadBlock.Retain(kept);
        return kept;
    }
}
