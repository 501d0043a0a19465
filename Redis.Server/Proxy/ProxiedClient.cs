using Microsoft.Extensions.Logging;

namespace Redis.Server.Proxy;

/// <summary>
/// One client's connection, and the link to a node that currently serves it. It replaces that link when it fails or the
/// proxy moves, decides when the client's connection ends, and bounds the buffers.
/// </summary>
internal sealed class ProxiedClient(ProxyCore core, ILink client) : ILinkHandler, INodeLinkOwner
{
    private const long MaxWaitingInput = 1024 * 1024;
    private const long MaxUnsentReplies = 256 * 1024;

    // Many libraries send a whole pipeline before they read a reply, so a client that does not read gets more space.
    private const long MaxWaitingInputOfPipeline = 64 * 1024 * 1024;
    private const long MaxUnsentRepliesOfPipeline = 32 * 1024 * 1024;

    // The default of a node's client-query-buffer-limit. It bounds one request, and one transaction.
    private const long MaxKeptBytes = 1024 * 1024 * 1024;
    private const int CallOverhead = 128;

    private const int LossesUntilWarning = 3;

    // A link that has lasted this long without owing a reply has worked.
    private const long StableTime = 1500;

    // A ready node rarely takes this long. TCP notices a dead link sooner, unless a balancer hides it.
    private const long MaxSilence = 15_000;

    // TCP gives a link up only after more than this time without progress.
    private const long TcpSilence = 7000;

    // How long a node that the proxy leaves may take to answer the calls that it has.
    private const long DrainTime = 500;

    // How long the requests of a client that has closed its side wait for a node to serve.
    private const long DepartedClientWait = 1000;

    private readonly Conversation _conversation = new(core, client);
    private readonly LinkFailures _failures = new(core.Now);
    private ClientLink? _link;
    private long _progressAt = core.Now;
    private long _seenDeliveries;
    private long _answeredInput; // how far the input was answered when a node last sent something
    private long _pausedAt; // since when calls have waited for a new link
    private bool _hadLink;
    private bool _hasInputEnded;
    private bool _wasKilled;

    public bool IsClosed { get; private set; }

    /// <summary>Whether the client has waited for longer than a healthy node takes.</summary>
    public bool IsDelayed => IsLinked
        ? Calls.AwaitsNode && !_conversation.IsBlocked && !_link!.Wire.IsPaused
            && core.Now - _progressAt > Probe.UrgentInterval
        : HasRequests && (_hadLink || core.Now - _progressAt > Probe.UrgentInterval);

    /// <summary>Whether the client would not notice that its node has fallen silent.</summary>
    public bool IsListening => _conversation.IsBlocked || Settings.CacheMode != CacheMode.None
        || _conversation.Subscriptions is { IsSubscribed: true } or { IsBoundToNode: true };

    public bool AwaitsScript => _conversation.Awaits(static call => call.IsScript);

    public long BufferedBytes => IsClosed ? 0 : Calls.Input.Length + client.Unsent + (_link?.Wire.Unsent ?? 0);

    public CallQueue Calls => _conversation.Calls;

    private CallSender Sender => _conversation.Sender;

    private ConnectionSettings Settings => _conversation.Settings;

    private bool IsLinked => _link is { Probe: not null } && !Settings.IsRestoring;

    private bool HasRequests => Calls.Input.Length > 0;

    private bool MustLeave => _link is { Probe.IsAbandoned: true } or { DrainsUntil: not null }
        || (_link is not null && _link.Address != core.Nodes.Current);

    public void Tick()
    {
        if (IsClosed)
            return;

        if (HasWaitedTooLong())
        {
            GiveUp();
            return;
        }

        if (MustLeave)
            Leave(_link!);
        else if (IsLinked)
            CheckLink(_link!);
        else if (_link is { Probe: not null })
            CheckRestoration(_link);
        else if (_link is { Node.AwaitsStatus: true })
            CheckDial(_link);

        Connect();
    }

    /// <summary>Begins a link if the client needs one, and a node serves.</summary>
    public void Connect()
    {
        if (IsClosed || core.IsClosed || _link is not null || !_failures.MayDial(core.Now))
            return;

        if (core.Nodes.Current is { Serves: true } address && core.Dials.TryEnter(this, HasRequests))
            _link = new ClientLink(new NodeLink(core, address, this));
    }

    /// <summary>Takes no more requests, and closes once those in flight are answered. A blocked one is ended.</summary>
    public void SettleAndClose()
    {
        Sender.End();
        Advance();
    }

    /// <summary>Closes like a Redis that is down, but first says which writes may have run.</summary>
    public void GiveUp()
    {
        if (IsClosed)
            return;

        _conversation.FailCallsInDoubt();
        Close();
    }

    void ILinkHandler.OnReceived(ReadOnlySpan<byte> bytes)
    {
        if (Sender.IsEnding)
            return;

        if (!Calls.AwaitsNode && IsLinked)
            _progressAt = core.Now;
        if (!HasRequests)
            _pausedAt = core.Now;

        if (Calls.Input.Length + Calls.Count * CallOverhead > MaxKeptBytes)
        {
            core.Logger.LogWarning("Closing a client whose request or transaction exceeds 1 GB");
            SettleAndClose();
            return;
        }

        Sender.Append(bytes);
        Advance();
    }

    void ILinkHandler.OnSent()
    {
        _progressAt = core.Now;
        Advance();
    }

    void ILinkHandler.OnEnded(string? failure)
    {
        _hasInputEnded = true;
        if (failure is not null)
            Sender.End();

        Advance();
    }

    void INodeLinkOwner.OnStatus(NodeLink link, ReportedStatus status)
    {
        core.Dials.Leave(this);
        Probe? probe = link.Address.FindProbeOrAdopt(link);
        _link!.Probe = probe;
        if (probe is null)
        {
            _link = null;
            Connect();
        }
        else if (!core.Nodes.Accepts(status))
        {
            link.Address.Discard(link, link.Address.IsBalancer);
            _failures.OnDialFailed();
            ScheduleRetry();
        }
        else if (_hadLink && status.NeedsLogin && !Settings.NeedsLogin && Settings.Login is null)
        {
            FailSettings("it needs a password");
        }
        else
        {
            Settings.NeedsLogin = status.NeedsLogin && Settings.Login is null;
            Settings.Restore(link.Wire);
            link.Wire.Flush();
            if (!Settings.IsRestoring)
                OnLinked();
        }
    }

    void INodeLinkOwner.OnReply(ReadOnlySpan<byte> reply)
    {
        if (reply.SequenceEqual(ProxyProtocol.KillNotice))
        {
            _wasKilled = true;
        }
        else if (Settings.IsRestoring)
        {
            OnSettingReply(reply);
        }
        else
        {
            _conversation.OnFrame(reply, _link!.Status, _failures.MayRetry(core.Now, core.OutageTimeout));
            if (_conversation.HasDiverged)
                OnDiverged(reply);
            else if (_conversation.Link.Setback is { } refusal)
                OnRefused(refusal);
        }
    }

    bool INodeLinkOwner.TakesPieces(byte type) => IsLinked && _conversation.TakesPieces(type);

    void INodeLinkOwner.OnReply(LongReply reply) => _conversation.OnLongReply(reply, _link!.Status);

    void INodeLinkOwner.OnProgress(int receivedBytes)
    {
        if (receivedBytes > 0)
        {
            // A reply proves that the link has carried its request too, which may be much larger.
            _link?.Probe?.OnHeard(receivedBytes + (Calls.Input.Start - _answeredInput));
            _answeredInput = Calls.Input.Start;
        }

        _progressAt = core.Now;
        Advance();
    }

    void INodeLinkOwner.OnLost(LinkLoss loss)
    {
        bool hasEndedAsAsked = _link!.HasEndedOutput && loss.IsOrderly && _conversation.IsBlocked;

        // A new client learns why the node turns it away, as it would without the proxy.
        if (loss.Rejection is not null && !_hadLink)
        {
            client.Send(loss.Rejection);
            Close();
        }
        else if (_conversation.Link.HasProtocolError || hasEndedAsAsked)
        {
            Close(); // the node has run nothing after the error, or has ended the blocked command as it was asked to
        }
        else
        {
            if (IsLinked && _conversation.HasUndelivered)
                _failures.OnLinkFailed();
            if (IsLinked && Calls.HeldRefusal is null)
                CountLoss(_link, loss);

            Unlink();
        }
    }

    private void CountLoss(ClientLink link, LinkLoss loss)
    {
        Probe probe = link.Probe!;

        // TCP also ends a link whose node has not read for that long, as in a pause of its clients. That is no outage.
        if (core.Now - _progressAt > TcpSilence && probe.Serves)
            _failures.ExcuseWait();

        if (_failures.MayBeCausedByCalls && probe.IsReady)
            Sender.ResendSingly();

        if (_failures.CountLoss(probe) >= LossesUntilWarning && probe.IsReady)
            link.Address.OnRepeatedLoss(loss.Reason);
    }

    private void CheckDial(ClientLink link)
    {
        if (!link.Address.TryTimeOut(link.Node, _failures.DialTimeouts, link.Address.IsBalancer))
            return;

        core.Dials.Leave(this);
        _link = null;
        _failures.OnDialTimedOut();
    }

    private void OnSettingReply(ReadOnlySpan<byte> reply)
    {
        if (reply[0] == '>')
            return; // an invalidation, for a cache that has just been flushed

        bool isError = Frames.IsError(reply);
        if (isError && ResendRules.IsBusy(reply))
        {
            OnBusy();
            return;
        }

        RestoreResult result = isError && Refusal.Parse(reply)?.Has(RefusalTraits.NotLeader) == true
            ? RestoreResult.Repeat : Settings.OnRestoreReply(reply);
        if (result == RestoreResult.Repeat)
        {
            _link!.Probe = null; // no call was sent on this link
            Unlink();
        }
        else if (result == RestoreResult.Fail)
        {
            FailSettings(Frames.Text(reply));
        }
        else if (!Settings.IsRestoring)
        {
            OnLinked();
        }
    }

    private void FailSettings(string reason)
    {
        core.Logger.LogWarning("Closing a client whose login or settings fail at {Node}: {Reason}",
            _link!.Address, reason);
        GiveUp();
    }

    /// <summary>The old node may have refused MULTI too, and run its commands, so no reply would be certain.</summary>
    private void OnDiverged(ReadOnlySpan<byte> error)
    {
        core.Logger.LogWarning("Closing a client whose calls cannot be resent to {Node}: {Reason}",
            _link!.Address, Frames.Text(error));
        Close();
    }

    private void OnLinked()
    {
        if (!_hadLink)
            _failures.ExcuseWait();
        else if (HasRequests)
            core.Statistics.CountPause(core.Now - _pausedAt);

        _hadLink = true;
        _failures.OnLinked();
        _link!.LinkedAt = _progressAt = core.Now;
    }

    private void OnBusy()
    {
        Unlink();
        _failures.OnBusy(core.Now);
    }

    /// <summary>Does whatever the last input has made possible.</summary>
    private void Advance()
    {
        if (!IsClosed && IsLinked)
            UseLink(_link!);

        if (IsClosed)
            return;

        if (_hasInputEnded && Sender.NeedsInput && !_conversation.HasUndelivered)
            Sender.End();

        bool awaitsTunnel = Sender.IsTunnel && _hasInputEnded && !core.IsStopping && IsLinked;
        if (Sender.IsEnding && !_conversation.HasUndelivered && !awaitsTunnel)
        {
            if (Sender.LastReply is { } reply && Settings.ReplyMode == ReplyMode.On)
                client.Send(reply);

            Close();
            return;
        }

        client.Flush();
        LimitBuffers();
    }

    private void UseLink(ClientLink link)
    {
        if (_conversation.Deliveries != _seenDeliveries)
            EndTrouble();

        if (Calls is { HeldRefusal: { } refusal, AwaitsNode: false })
        {
            OnRefused(refusal);
            return;
        }

        if (link.DrainsUntil is { } end)
        {
            if (!Calls.AwaitsNode || _conversation.IsBlocked || core.Now >= end)
                Unlink();

            return;
        }

        if (link.HasEndedOutput)
            return;

        Sender.Forward(link.Wire);
        link.Node.IsTunnel = Sender.IsTunnel;
        link.Wire.Flush();

        // At the end of its input, a node ends a blocked command, and still sends an element that it has popped.
        bool isLeaving = _hasInputEnded || Sender.IsEnding;
        if (isLeaving && (_conversation.MayBlock || Sender.IsTunnel))
            link.EndOutput();
    }

    private void OnRefused(byte[] refusal)
    {
        if (ResendRules.IsBusy(refusal))
        {
            OnBusy();
            return;
        }

        _failures.OnLinkFailed();
        Unlink();
    }

    /// <summary>A node that still works first answers what it has, so that as little as possible is in doubt.</summary>
    private void Leave(ClientLink link)
    {
        if (IsLinked && link.Probe!.MayFinishCalls)
        {
            link.DrainsUntil ??= core.Now + DrainTime;
            Advance();
        }
        else
        {
            Unlink();
        }
    }

    private void EndTrouble()
    {
        _seenDeliveries = _conversation.Deliveries;
        _failures.OnServed();
    }

    private void CheckLink(ClientLink link)
    {
        long age = core.Now - link.LinkedAt;
        long quiet = core.Now - _progressAt;
        if (age > StableTime && (_conversation.IsBlocked || !Calls.AwaitsNode))
        {
            EndTrouble();
            Calls.TrimExcess();
        }

        if (Calls.HeldRefusal is not null && _conversation.IsBlocked && quiet > StableTime)
        {
            _conversation.DeliverHeld(link.Status); // the later command is waiting, so it has begun to run
            Advance();
        }
        else if (client.IsPaused && link.Wire.IsPaused && quiet > core.OutageTimeout)
        {
            core.Logger.LogWarning("Closing a client that goes on sending, but does not read its replies");
            client.Abort();
            Close();
        }
        else if (IsDelayed && !_conversation.Awaits(static call => call.Kind == CallKind.Unrepeatable))
        {
            ReplaceIfSilent(link);
        }
    }

    /// <summary>CLIENT PAUSE holds back logins and settings too. A wait for a ready node is no outage.</summary>
    private void CheckRestoration(ClientLink link)
    {
        if (link.Probe!.IsReady && core.Now - _progressAt > StableTime)
            _failures.ExcuseWait();

        ReplaceIfSilent(link);
    }

    /// <summary>Something on the way may have dropped only this connection.</summary>
    private void ReplaceIfSilent(ClientLink link)
    {
        if (link.Probe!.Status.IsPaused)
            link.SeenPausedAt = core.Now;

        if (link.Probe.IsReady && core.Now - Math.Max(_progressAt, link.SeenPausedAt) > MaxSilence)
        {
            EndTrouble();
            Unlink();
        }
    }

    private bool HasWaitedTooLong()
    {
        long troubleTime = _failures.TroubleTime(core.Now);

        // A client that has left may have repeated its calls on another connection.
        bool isInOutage = Math.Min(troubleTime, core.Now - core.Nodes.ServedAt) > DepartedClientWait;
        bool hasLeft = !IsLinked && _hasInputEnded && (_hadLink || isInOutage);
        if (hasLeft || _failures.HasTooManyFailedLinks)
            return true;

        long waited = Math.Max(core.IsDown ? core.Now - core.Nodes.ServedAt : 0, IsLinked ? 0 : troubleTime);
        if (waited < core.OutageTimeout)
            return false;

        // The reply to a pop is the only copy of its element.
        bool awaitsPop =
            Calls.Any(static call => call is { IsInDoubt: true, Kind: CallKind.Write } && call.Has(CallFlags.Pops));
        return !awaitsPop || core.IsStopping || waited >= ResendRules.TokenLifetime;
    }

    /// <summary>Drops the link. Its calls are resent once <see cref="Connect"/> has made another.</summary>
    private void Unlink()
    {
        ClientLink link = _link!;
        link.Node.Abort();
        core.Dials.Leave(this);
        if (IsLinked)
            OnLinkEnded(link);
        else
            _failures.OnDialFailed();

        ScheduleRetry();

        // Nothing is lost if a connection that ends anyway is closed before such calls are answered.
        bool hasOnlyHarmless = !Calls.Any(static call => call.Kind != CallKind.Harmless);
        if (Sender is { IsEnding: true, LastReply: null } && hasOnlyHarmless)
            Close();
        else
            Advance();
    }

    private void ScheduleRetry()
    {
        _link = null;
        _failures.OnUnlinked(core.Now);
    }

    private void OnLinkEnded(ClientLink link)
    {
        _pausedAt = _progressAt;
        CacheMode cache = Settings.CacheMode;
        if (_wasKilled || _conversation.Subscriptions.IsBoundToNode || Sender.IsTunnel || cache == CacheMode.Unmovable)
            Sender.End();
        if (cache == CacheMode.Flushable)
            client.Send(Frames.FlushCache);

        // A resent blocking command is known to wait only once its link has lasted for a while.
        bool isProven = _conversation.IsBlocked && !_failures.IsInTrouble;
        _conversation.Rewind(link.Status, isProven ? link.Probe!.ServedAt : null);
    }

    private void LimitBuffers()
    {
        long waiting = (Sender.NeedsInput ? 0 : Sender.UnparsedBytes) + (_link?.Wire.Unsent ?? 0);
        long limit = client.Unsent > MaxUnsentReplies ? MaxWaitingInputOfPipeline : MaxWaitingInput;
        client.IsPaused = !Sender.IsEnding && waiting > limit;
        if (IsLinked)
            _link!.Wire.IsPaused = client.Unsent > (client.IsPaused ? MaxUnsentRepliesOfPipeline : MaxUnsentReplies);
    }

    private void Close()
    {
        IsClosed = true;
        if (Calls.AwaitsNode || !IsLinked)
            _link?.Node.Abort();
        else
            _link!.Node.Close();

        _link = null;
        client.Close();
        core.Dials.Leave(this);
        core.OnClientClosed();
    }
}
