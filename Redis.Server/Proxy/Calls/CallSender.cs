using System.Globalization;

namespace Redis.Server.Proxy;

/// <summary>
/// The half of a <see cref="Conversation"/> that faces the node. It turns the client's bytes into calls, and sends each
/// as its state demands, as soon as no earlier reply can change its meaning.
/// </summary>
/// <remarks>
/// On a new link it first sends the <see cref="Fences"/>. After their replies it restores the watches and the
/// subscriptions, and then begins at the oldest call. The node withholds a subscriber's missed messages until the
/// calls that have run are resent, because a message must not overtake a reply that shows the state before it.
/// </remarks>
internal sealed class CallSender(
    ProxyCore core, CallQueue calls, ConnectionSettings settings, Watches watches,
    ProxiedSubscriptions subscriptions)
{
    private const int MaxCallsInFlight = 4096;
    private const int MaxBytesInFlight = 8 * 1024 * 1024;

    // From this length on, a request is forwarded as it arrives, so that the node can apply its own limits at once.
    private const int LongRequest = 64 * 1024;

    private readonly RequestParser _parser = new();
    private readonly CallClassifier _classifier = new(calls);
    private string _group = ""; // of the node that has got the calls in doubt
    private long _singlesEnd; // the calls before this one are sent one at a time
    private (long Number, long Since) _blocking = (-1, 0);
    private long _receivedAt;

    /// <summary>Whether no more requests are taken.</summary>
    public bool IsEnding { get; private set; }

    /// <summary>What the client gets after all replies, such as a protocol error.</summary>
    public byte[]? LastReply { get; private set; }

    /// <summary>Whether the rest of the connection is passed on as it is.</summary>
    public bool IsTunnel { get; private set; }

    /// <summary>Whether all complete requests were taken.</summary>
    public bool NeedsInput { get; private set; } = true;

    public long UnparsedBytes => calls.Input.End - calls.Parsed;

    private LinkState Link => calls.Link;

    /// <summary>Takes no more requests.</summary>
    public void End() => IsEnding = true;

    public void Append(ReadOnlySpan<byte> bytes)
    {
        calls.Input.Append(bytes, calls.Parsed - calls.Input.Start + _parser.MinRequestLength);
        NeedsInput = false;
        _receivedAt = core.Now;
    }

    /// <summary>
    /// Resends the calls one at a time. Only then does a node follow redirections, and send replies that together
    /// exceed its output limit.
    /// </summary>
    public void ResendSingly() => _singlesEnd = Math.Max(_singlesEnd, calls.Sent);

    public void OnLinkEnded(string group)
    {
        if (Link.Stage > LinkStage.Fencing)
            _group = group;
    }

    /// <summary>Sends the calls that the link does not have yet, and then new requests.</summary>
    public void Forward(ILink node)
    {
        if (Link.Stage < LinkStage.Subscribing && !TryRecover(node))
            return;

        while (!IsTunnel && !(Link.AwaitsReply && calls.AwaitsNode) && calls.HeldRefusal is null)
        {
            bool hasCall = calls.Sent < calls.End || (!IsEnding && !IsWindowFull() && TryTakeRequest(node));
            if (!hasCall || (calls.Sent < calls.End && !TrySend(node)))
                break;
        }

        if (calls.Sent > Link.ResumesAfter)
            EndResumption(node);

        if (IsTunnel)
        {
            node.Send(calls.Input.From(calls.Parsed));
            Skip((int)UnparsedBytes);
            NeedsInput = true;
        }
    }

    /// <summary>Returns false while the replies to fences are due.</summary>
    private bool TryRecover(ILink node)
    {
        if (Link.Stage == LinkStage.Lost)
            Fences.Send(core, calls, _group, node);

        Link.Stage = LinkStage.Fencing;
        if (calls.AwaitsNode)
            return false;

        Link.LastRun = Fences.Conclude(calls, core.Tokens);
        Link.ResumesAfter = EndsWithWriteInDoubt() ? calls.ResentEnd - 1 : Link.LastRun;
        Link.Stage = LinkStage.Subscribing;
        Link.AwaitsReply = Link.IsWatching = !watches.IsEmpty;
        if (Link.IsWatching)
        {
            watches.Restore(settings.Database, calls, node);
            SendOwn(node, Purpose.Mode, ProxyProtocol.AsOfCommand);
        }

        Link.IsResuming = subscriptions.IsSubscribed;
        if (Link.IsResuming)
            subscriptions.Restore(node);

        return true;
    }

    /// <summary>A write with the client's own token is not fenced. Messages cannot wait for one that blocks.</summary>
    private bool EndsWithWriteInDoubt() => calls.ResentEnd > calls.First
        && calls[calls.ResentEnd - 1] is { State: CallState.Lost } write && !write.Has(CallFlags.Blocks);

    private void EndResumption(ILink node)
    {
        if (Link.IsResuming)
            SendOwn(node, Purpose.Resumption, ProxyProtocol.ResumeCommand);

        Link.IsResuming = false;
        Link.Stage = LinkStage.Open;
    }

    private void SendOwn(ILink node, Purpose purpose, params string[] words)
    {
        node.Send(Frames.Request(words));
        calls.Expect(purpose);
    }

    private bool IsWindowFull() => calls.Sent - calls.Answered >= MaxCallsInFlight
        || (calls.Answered < calls.Sent && calls.Parsed - calls[calls.Answered].Start >= MaxBytesInFlight);

    private bool TryTakeRequest(ILink node)
    {
        ReadOnlySpan<byte> input = calls.Input.From(calls.Parsed);
        _parser.IsAuthenticated = !settings.NeedsLogin;
        ParseStatus status = _parser.Parse(input, out int length);
        NeedsInput = status == ParseStatus.Incomplete;
        if (status == ParseStatus.Error)
            EndWith(Frames.Error(_parser.Error!));
        else if (NeedsInput && !input.IsEmpty && input[0] == '*' && _parser.MinRequestLength > LongRequest)
            ForwardIncomplete(input, node);

        if (status != ParseStatus.Complete)
            return false;

        ReadOnlySpan<byte> frame = _parser.Frame(input, length);
        CommandArgs args = _parser.Args(frame);
        CommandRow row = CommandRows.Find(ref args, out bool hasOwnToken);
        if (args.Count == 0)
        {
            Skip(length);
        }
        else if (row.Verb is Verb.Quit or Verb.Http)
        {
            EndWith(row.Verb == Verb.Quit ? Frames.Ok : null);
        }
        else if (row.Verb == Verb.Tunnel && calls.OpenTransaction is null)
        {
            IsTunnel = !calls.AwaitsNode;
            return false;
        }
        else
        {
            ref Call call = ref calls.Add();
            call.Start = calls.Parsed;
            call.Length = length;
            call.Frame = _parser.WasInline ? frame.ToArray() : null;
            if (row.Verb == Verb.Release)
                call.Frame = core.ResentClientTokens.Filter(args) ?? call.Frame;

            calls.Parsed += length;
            _classifier.Classify(ref call, row, args, hasOwnToken, settings.NeedsLogin);
        }

        return true;
    }

    private void EndWith(byte[]? lastReply)
    {
        IsEnding = true;
        LastReply = lastReply;
    }

    private void Skip(int length)
    {
        calls.Parsed += length;
        calls.RemoveUpTo(calls.First);
    }

    /// <summary>The command's name decides about its token, unless the proxy treats the command specially.</summary>
    private void ForwardIncomplete(ReadOnlySpan<byte> input, ILink node)
    {
        if (Link.ForwardedBytes == 0)
        {
            CommandArgs args = _parser.Args(input);
            CommandRow row = CommandRows.Find(ref args, out bool hasOwnToken);
            bool isUnfenced = hasOwnToken || row.Kind == CallKind.Unrepeatable;
            if (row.Verb != Verb.Other || settings.NeedsLogin || MustWait(hasEffect: true, isUnfenced))
                return;

            bool needsToken = row.Kind == CallKind.Write && !hasOwnToken && calls.OpenTransaction is null;
            Link.ForwardedToken = needsToken ? core.Tokens.Next() : 0;
            EndResumption(node);
            ReadAsOf(0, node);
            SendWithToken(input, Link.ForwardedToken, node);
        }
        else
        {
            node.Send(input[Link.ForwardedBytes..]);
        }

        Link.ForwardedBytes = input.Length;
    }

    /// <summary>
    /// Fences cannot order a write without a token of the proxy among other calls, nor a subscription before a write.
    /// A refused call could not be resent after a later write.
    /// </summary>
    private bool MustWait(bool hasEffect, bool isUnfenced) => isUnfenced
        ? calls.AwaitsNode
        : hasEffect && calls.Answered < Math.Max(Link.SubscriptionsEnd, Link.RefusableEnd);

    private bool TrySend(ILink node)
    {
        long number = calls.Sent;
        ref Call call = ref calls[number];
        if (MustWait(call.HasEffect, call.IsUnfenced))
            return false;
        if (call.Verb == Verb.Subscription && calls.Answered < Link.RefusableEnd)
            return false;

        Prepare(ref call, number);
        if (Link.ForwardedBytes > 0)
        {
            node.Send(calls.FrameOf(call)[Link.ForwardedBytes..]);
        }
        else
        {
            SendPreceding(call, number, node);
            SendWithToken(SubstituteFor(call) ?? calls.FrameOf(call), call.Verb == Verb.Exec ? 0 : call.Token, node);
        }

        Link.Sent++;
        core.Statistics.ResentCalls += number < calls.ResentEnd ? 1 : 0;
        Link.ForwardedBytes = 0;
        if (call.Has(CallFlags.OwnToken) && number < calls.ResentEnd)
            core.ResentClientTokens.Add(RequestParser.ArgsOf(calls.FrameOf(call)));
        if (call is { Verb: Verb.Subscription, IsQueued: false })
            Link.SubscriptionsEnd = calls.Sent;
        if (call.Row.Has(CallTraits.NeedsConfirmedLogin))
            Link.RefusableEnd = calls.Sent;
        if (Watches.AreEndedBy(call))
            Link.EndWatches();

        Link.IsWatching |= call.Verb == Verb.Watch;
        Link.AwaitsReply = number < _singlesEnd || DecidesLaterCalls(call, isResent: number < calls.ResentEnd);
        Link.HasSentMulti |= call.Verb == Verb.Multi;
        return true;
    }

    /// <summary>Settles a call that must not be sent, and gives a new write its token.</summary>
    private void Prepare(ref Call call, long number)
    {
        if (call.MayHaveRunEarlier && !ResendRules.MayResend(call, core.Moment))
            call.Settle(Frames.OutcomeUnknown);
        else if (call is { Verb: Verb.Exec, State: CallState.New, Transaction.IsRejected: true })
            call.Settle(Frames.NotServed); // it cannot run, so it is never in doubt; the client gets the node's error
        else if (call is { Verb: Verb.Exec, State: CallState.New or CallState.Overtaken } && Link.HasLostWatch)
            call.Settle(settings.Protocol == 3 ? Frames.Resp3Null : Frames.Resp2Null);
        else if (ResendRules.WouldReadLateClock(call))
            call.Settle(Frames.ReadOvertaken);
        else if (call.State == CallState.New && call.Has(CallFlags.Blocks))
            KeepDeadline(ref call, number);

        if (call.State != CallState.New)
            return;

        if (call is { HasEffect: true, IsUnfenced: false })
            call.Token = Link.ForwardedBytes > 0 ? Link.ForwardedToken : core.Tokens.Next();
        if (call.HasEffect || number >= calls.ResentEnd)
            call.SentAt = core.Moment;

        call.Become(CallState.Sent);
    }

    private void KeepDeadline(ref Call call, long number)
    {
        // A connection that ends has no use for another wait, and a client's own token fixes its request.
        long now = core.Moment.Monotonic;
        if (_blocking.Number == number && IsEnding)
            call.Settle([]);
        else if (_blocking.Number == number && !call.Has(CallFlags.OwnToken))
            call.Frame = BlockingCalls.WithLessTime(call.Row, calls.ArgsOf(call), now - _blocking.Since) ?? call.Frame;

        _blocking = (number, now);
    }

    private static byte[]? SubstituteFor(in Call call) => call switch
    {
        _ when call.Has(CallFlags.Rejected) => Frames.Invalid,
        { State: CallState.Settled } => call.Verb == Verb.Exec ? Frames.Exec : Frames.Health,
        { Verb: Verb.ClientReply } => Frames.ReplyOn, // the proxy needs every reply, and drops the unwanted ones
        _ => null,
    };

    /// <summary>Sends the requests that the proxy adds before a call.</summary>
    private void SendPreceding(in Call call, long number, ILink node)
    {
        if (Link.Stage == LinkStage.Subscribing && number > Link.ResumesAfter)
            ResumeOrEnd(call, number, node);

        // A stored reply is the same in any mode, but the mode also releases the messages that precede its token.
        if (call.State != CallState.Ran)
            ReadAsOf(call.AsOf, node);
        else if (Link.IsResuming)
            ReadAsOf(call.Token, node);

        if (call is { Verb: Verb.ReadStream, State: CallState.Sent } && call.Has(CallFlags.Blocks))
        {
            BlockingCalls.RequestEnds(calls.ArgsOf(call), calls, node);
        }
        else if (call is { Verb: Verb.Multi, AsOf: not 0 } && Link.IsWatching && calls.HasTransactionRun(call))
        {
            node.Send(Frames.Unwatch); // the transaction itself has changed the watched keys
            calls.Expect(Purpose.Mode);
        }
        else if (call is { Verb: Verb.Exec, State: CallState.Settled })
        {
            node.Send(Frames.Invalid);
            calls.Expect(Purpose.None);
        }
        else if (call is { Verb: Verb.Exec, Token: not 0 })
        {
            core.Tokens.SendPrefix(node, call.Token, arguments: 0);
            calls.Expect(Purpose.None);
        }
    }

    /// <summary>A subscription that has waited for the move gets the messages since it was made.</summary>
    private void ResumeOrEnd(in Call call, long number, ILink node)
    {
        bool subscribes = call is { Row.Name: "subscribe" or "psubscribe" or "ssubscribe", IsQueued: false };
        if (!subscribes || Link.ResumesAfter >= 0)
        {
            EndResumption(node);
            return;
        }

        long age = number < calls.ResentEnd ? core.Moment.Monotonic - call.SentAt.Monotonic : core.Now - _receivedAt;
        string milliseconds = age.ToString(CultureInfo.InvariantCulture);
        SendOwn(node, Purpose.Resumption, ProxyProtocol.ResumeCommand, "AGO", milliseconds);
        Link.IsResuming = true;
    }

    /// <summary>A transaction keeps the mode of its MULTI.</summary>
    private void ReadAsOf(long token, ILink node)
    {
        if (token == Link.AsOf || calls.IsInTransaction(calls.Sent))
            return;

        Link.AsOf = token;
        string[] arguments = token == 0 ? [] : [core.Tokens.TextOf(token)];
        SendOwn(node, Purpose.Mode, [ProxyProtocol.AsOfCommand, .. arguments]);
    }

    private void SendWithToken(ReadOnlySpan<byte> frame, long token, ILink node)
    {
        if (token != 0)
        {
            core.Tokens.SendPrefix(node, token, Frames.Count(frame));
            frame = frame[Frames.HeaderLength(frame)..];
        }

        node.Send(frame);
    }

    /// <summary>
    /// Whether later calls wait for the reply. A node would not run them before a login or a blocking command has ended
    /// either, so they need not be in doubt. No copy of a call may run in another database, or outside its transaction.
    /// </summary>
    private bool DecidesLaterCalls(in Call call, bool isResent) => call.Verb switch
    {
        Verb.Multi => !Link.HasSentMulti && isResent,
        _ when call.IsQueued => false,
        Verb.Auth or Verb.Hello or Verb.Reset => true,
        Verb.Select => isResent,
        _ => call.IsUnfenced || call.Has(CallFlags.Blocks | CallFlags.ChangesConnection),
    };
}
