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

    // A call that this many links in a row have failed to serve is itself the cause, like a reply above a node's limit.
    private const int MaxFailedLinks = 12;

    // A link that has lasted this long without owing a reply has worked.
    private const long StableTime = 1500;

    // A ready node answers or ends every request within this time, unless an operator has paused its clients.
    private const long MaxSilence = 25_000;

    // How long a node without RAFT.PROXY must serve after it has closed a link, to show that it is not stopping.
    private const long ProofOfKill = 500;

    // How long the requests of a client that has closed its side wait for a node to serve.
    private const long DepartedClientWait = 1000;

    private readonly Conversation _conversation = new(core, client);
    private NodeLink? _link;
    private Probe? _probe; // set once the node has answered on the link
    private int _settingsDue; // the replies that precede those to the client's calls
    private bool _asksForErrors; // the last of these replies are for LostErrors
    private long _linkedAt;
    private long _retryAt;
    private long _progressAt = core.Now;
    private long _seenDeliveries;
    private long? _troubleSince = core.Now;
    private int _failedLinks;
    private int _failedDials;
    private int _timeouts;
    private bool _hadLink;
    private bool _hasInputEnded;
    private bool _hasEndedOutput;
    private bool _wasKilled;
    private NodeLink? _witness; // the probe's link when a node without RAFT.PROXY closed this client's

    public bool IsClosed { get; private set; }

    /// <summary>Whether the client has waited for longer than a healthy node takes.</summary>
    public bool IsDelayed => IsLinked
        ? _conversation is { AwaitsNode: true, IsBlocked: false } && !_link!.Wire.IsPaused
            && core.Now - _progressAt > Probe.UrgentInterval
        : HasRequests && (_hadLink || core.Now - _progressAt > Probe.UrgentInterval);

    /// <summary>Whether the client would not notice that its node has fallen silent.</summary>
    public bool IsListening => _conversation.IsBlocked || _conversation.IsObserver
        || _conversation.Settings.CacheMode != CacheMode.None;

    public bool AwaitsScript => _conversation.AwaitsNode && _conversation.Next.IsScript;

    private bool IsLinked => _probe is not null && _settingsDue == 0;

    private bool HasRequests => _conversation.Calls.Input.Length > 0;

    private long TroubleTime => core.Now - _troubleSince ?? 0;

    private bool MayRetry => _failedLinks < MaxFailedLinks && TroubleTime < core.OutageTimeout;

    public void Tick()
    {
        if (IsClosed)
            return;

        if (HasWaitedTooLong())
        {
            GiveUp();
            return;
        }

        if (_link is not null && (_link.Address != core.Nodes.Current || _probe is { IsAbandoned: true }))
            Unlink(default);
        else if (IsLinked)
            CheckLink();
        else if (_link is { AwaitsStatus: true, Address: var to } && to.TryTimeOut(_link, _timeouts, to.IsBalancer))
            OnDialTimedOut();

        Connect();
    }

    /// <summary>Begins a link if the client needs one, and a node serves.</summary>
    public void Connect()
    {
        if (IsClosed || core.IsClosed || _link is not null || core.Now < _retryAt)
            return;

        if (core.Nodes.Current is { Serves: true } address && core.Dials.TryEnter(this, HasRequests))
            _link = new NodeLink(core, address, this);
    }

    /// <summary>Takes no more requests, and closes once those in flight are answered. A blocked one is ended.</summary>
    public void SettleAndClose()
    {
        _conversation.IsEnding = true;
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
        if (_conversation.IsEnding)
            return;

        if (!_conversation.AwaitsNode && IsLinked)
            _progressAt = core.Now;

        CallQueue calls = _conversation.Calls;
        if (calls.Input.Length + calls.Count * CallOverhead > MaxKeptBytes)
        {
            core.Logger.LogWarning("Closing a client whose request or transaction exceeds 1 GB");
            SettleAndClose();
            return;
        }

        _conversation.Append(bytes);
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
        _conversation.IsEnding |= failure is not null;
        Advance();
    }

    void INodeLinkOwner.OnStatus(NodeLink link, NodeStatus status)
    {
        core.Dials.Leave(this);
        _probe = link.Address.FindProbeOrAdopt(link);
        if (_probe is null)
        {
            _link = null;
            Connect();
        }
        else if (!core.Nodes.Judge(status).Serves)
        {
            link.Address.Discard(link, link.Address.IsBalancer);
            _failedDials++;
            ScheduleRetry();
        }
        else if (_hadLink && status.NeedsLogin && !_conversation.NeedsLogin && _conversation.Settings.Login is null)
        {
            FailSettings("it needs a password");
        }
        else
        {
            _conversation.NeedsLogin = status.NeedsLogin && _conversation.Settings.Login is null;
            _settingsDue = _conversation.Settings.Restore(link.Wire);
            _asksForErrors = status.KnowsProxy && !_conversation.NeedsLogin
                && LostErrors.TryAsk(_conversation.Calls, core.Tokens, link.Wire);
            _settingsDue += _asksForErrors ? LostErrors.Replies : 0;
            link.Wire.Flush();
            if (_settingsDue == 0)
                OnLinked();
        }
    }

    void INodeLinkOwner.OnReply(ReadOnlySpan<byte> reply)
    {
        if (reply.SequenceEqual(ProxyProtocol.KillNotice))
        {
            _wasKilled = true;
        }
        else if (_settingsDue > 0)
        {
            OnSettingReply(reply);
        }
        else
        {
            _conversation.OnFrame(reply, _link!.Status!, MayRetry);
            if (_conversation.HasDiverged)
                FailSettings(Frames.Text(reply));
        }
    }

    void INodeLinkOwner.OnProgress(bool hasReceived)
    {
        if (hasReceived)
            _probe?.OnHeard();

        _progressAt = core.Now;
        Advance();
    }

    void INodeLinkOwner.OnLost(LinkLoss loss)
    {
        // A new client learns why the node turns it away, as it would without the proxy.
        if (loss.Rejection is not null && !_hadLink)
        {
            client.Send(loss.Rejection);
            Close();
        }
        else if (_conversation.HasProtocolError || (_hasEndedOutput && loss.IsOrderly && _conversation.IsBlocked))
        {
            Close(); // the node has run nothing after the error, or has ended the blocked command as it was asked to
        }
        else
        {
            _failedLinks += IsLinked && _conversation.HasUndelivered ? 1 : 0;
            Unlink(loss);
        }
    }

    private void OnDialTimedOut()
    {
        core.Dials.Leave(this);
        _link = null;
        _timeouts++;
    }

    private void OnSettingReply(ReadOnlySpan<byte> reply)
    {
        if (reply[0] == '>')
            return; // an invalidation, for a cache that has just been flushed

        bool isError = Frames.IsError(reply);
        bool isForLostErrors = _asksForErrors && _settingsDue <= LostErrors.Replies;
        if (isError && ResendRules.IsBusy(reply))
        {
            OnBusy();
        }
        else if (isError && Refusal.Parse(reply)?.Has(RefusalTraits.NotLeader) == true)
        {
            Unlink(default);
        }
        else if (isError && !isForLostErrors)
        {
            FailSettings(Frames.Text(reply));
        }
        else if (--_settingsDue == 0)
        {
            if (isForLostErrors && !isError)
                LostErrors.Answer(_conversation.Calls, reply);

            OnLinked();
        }
    }

    private void FailSettings(string reason)
    {
        core.Logger.LogWarning("Closing a client whose login or settings fail at {Node}: {Reason}",
            _link!.Address, reason);
        GiveUp();
    }

    private void OnLinked()
    {
        if (!_hadLink)
            _troubleSince = null;

        _hadLink = true;
        _failedDials = _timeouts = 0;
        _linkedAt = _progressAt = core.Now;
    }

    /// <summary>A node that runs a long script serves, so the client waits for as long as that takes.</summary>
    private void OnBusy()
    {
        Unlink(default);
        _troubleSince = core.Now;
        _retryAt = core.Now + 2 * Probe.UrgentInterval;
    }

    /// <summary>Does whatever the last input has made possible.</summary>
    private void Advance()
    {
        if (!IsClosed && IsLinked)
            UseLink(_link!);

        if (IsClosed)
            return;

        _conversation.IsEnding |= _hasInputEnded && _conversation.NeedsInput && !_conversation.HasUndelivered;
        bool awaitsTunnel = _conversation.IsTunnel && _hasInputEnded && !core.IsStopping && IsLinked;
        if (_conversation.IsEnding && !_conversation.HasUndelivered && !awaitsTunnel)
        {
            if (_conversation is { LastReply: { } reply, Settings.ReplyMode: ReplyMode.On })
                client.Send(reply);

            Close();
            return;
        }

        client.Flush();
        LimitBuffers();
    }

    private void UseLink(NodeLink link)
    {
        if (_conversation.Deliveries != _seenDeliveries)
            EndTrouble();

        if (_conversation is { HeldRefusal: { } refusal, AwaitsNode: false })
        {
            OnRefused(refusal);
            return;
        }

        if (_hasEndedOutput)
            return;

        _conversation.Forward(link.Wire, takesRequests: _witness is null);
        link.IsTunnel = _conversation.IsTunnel;
        link.Wire.Flush();

        // At the end of its input, a node ends a blocked command, and still sends an element that it has popped.
        bool isLeaving = _hasInputEnded || _conversation.IsEnding;
        if (isLeaving && (_conversation.MayBlock || _conversation.IsTunnel))
        {
            _hasEndedOutput = true;
            link.Wire.EndOutput();
        }
    }

    private void OnRefused(byte[] refusal)
    {
        if (ResendRules.IsBusy(refusal))
        {
            OnBusy();
            return;
        }

        _failedLinks++;
        Unlink(default);
    }

    private void EndTrouble()
    {
        _seenDeliveries = _conversation.Deliveries;
        _troubleSince = null;
        _failedLinks = 0;
    }

    private void CheckLink()
    {
        long age = core.Now - _linkedAt;
        long quiet = core.Now - _progressAt;
        if (age > StableTime && (_conversation.IsBlocked || !_conversation.AwaitsNode))
        {
            EndTrouble();
            _conversation.Calls.TrimExcess();
        }

        if (_witness is not null && age > ProofOfKill)
        {
            _conversation.IsEnding |= _witness == _probe!.Link && _probe.IsReady;
            _witness = null;
            Advance();
        }
        else if (_conversation is { HeldRefusal: not null, IsBlocked: true } && quiet > StableTime)
        {
            _conversation.DeliverHeld(_link!.Status!); // the later command is waiting, so it has begun to run
            Advance();
        }
        else if (client.IsPaused && _link!.Wire.IsPaused && quiet > core.OutageTimeout)
        {
            core.Logger.LogWarning("Closing a client that goes on sending, but does not read its replies");
            client.Abort();
            Close();
        }
        else if (quiet > MaxSilence && IsDelayed && _probe!.IsReady && _conversation.Next.Kind != CallKind.Unrepeatable)
        {
            // Something on the way may have dropped only this connection.
            EndTrouble();
            Unlink(default);
        }
    }

    private bool HasWaitedTooLong()
    {
        // A client that has left may have repeated its calls on another connection.
        bool isInOutage = Math.Min(TroubleTime, core.Now - core.Nodes.ServedAt) > DepartedClientWait;
        bool hasLeft = !IsLinked && _hasInputEnded && (_hadLink || isInOutage);
        if (hasLeft || _failedLinks > MaxFailedLinks)
            return true;

        long waited = Math.Max(core.IsDown ? core.Now - core.Nodes.ServedAt : 0, IsLinked ? 0 : TroubleTime);
        if (waited < core.OutageTimeout)
            return false;

        // The reply to a pop is the only copy of its element.
        bool awaitsPop =
            _conversation.Any(static call => call is { Pops: true, IsInDoubt: true, Kind: CallKind.Write });
        return !awaitsPop || core.IsStopping || waited >= ResendRules.TokenLifetime;
    }

    /// <summary>Drops the link. Its calls are resent once <see cref="Connect"/> has made another.</summary>
    private void Unlink(LinkLoss loss)
    {
        NodeLink link = _link!;
        link.Abort();
        core.Dials.Leave(this);
        if (IsLinked)
            OnLinkEnded(link, loss);
        else
            _failedDials++;

        ScheduleRetry();

        // Nothing is lost if a connection that ends anyway is closed before such calls are answered.
        bool hasOnlyHarmless = !_conversation.Any(static call => call.Kind != CallKind.Harmless);
        if (_conversation is { IsEnding: true, LastReply: null } && hasOnlyHarmless)
            Close();
        else
            Advance();
    }

    private void ScheduleRetry()
    {
        _link = null;
        _probe = null;
        _settingsDue = 0;
        _troubleSince ??= core.Now;
        _retryAt = core.Now + Math.Min(25 * (_failedLinks + _failedDials - 1), 2 * Probe.UrgentInterval);
    }

    private void OnLinkEnded(NodeLink link, LinkLoss loss)
    {
        if (_conversation.HeldRefusal is { } refusal)
        {
            // A node closes the connection after a MOVED. After another refusal, a later write may have run.
            if (Refusal.Parse(refusal)?.Is(Refusal.Moved) == true)
                core.Nodes.OnRedirected();
            else if (_conversation.AwaitsWrite())
                _conversation.DeliverHeld(link.Status!);
        }

        if (loss.IsOrderly && !link.Status!.KnowsProxy && _conversation.HeldRefusal is null && !_hasEndedOutput)
            _witness = _probe!.Link;

        CacheMode cache = _conversation.Settings.CacheMode;
        _conversation.IsEnding |= _wasKilled || _conversation.IsObserver || _conversation.IsTunnel
            || cache == CacheMode.Unmovable;
        if (cache == CacheMode.Flushable)
            client.Send(Frames.FlushCache);

        // A resent blocking command is known to wait only once its link has lasted for a while.
        bool isProven = _conversation.IsBlocked && _troubleSince is null;
        _conversation.Rewind(isProven ? _probe!.ServedAt : null);
        _hasEndedOutput = false;
    }

    private void LimitBuffers()
    {
        long waiting = (_conversation.NeedsInput ? 0 : _conversation.UnparsedBytes) + (_link?.Wire.Unsent ?? 0);
        long limit = client.Unsent > MaxUnsentReplies ? MaxWaitingInputOfPipeline : MaxWaitingInput;
        client.IsPaused = !_conversation.IsEnding && waiting > limit;
        if (IsLinked)
            _link!.Wire.IsPaused = client.Unsent > (client.IsPaused ? MaxUnsentRepliesOfPipeline : MaxUnsentReplies);
    }

    private void Close()
    {
        IsClosed = true;
        if (_conversation.AwaitsNode || !IsLinked)
            _link?.Abort();
        else
            _link!.Close();

        _link = null;
        _probe = null;
        client.Close();
        core.Dials.Leave(this);
        core.OnClientClosed();
    }
}
