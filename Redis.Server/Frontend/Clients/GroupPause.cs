using Microsoft.Extensions.Logging;
using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Makes CLIENT PAUSE and CLIENT UNPAUSE hold at all members, because each takes writes. The connected members get a
/// message, which needs no majority, and lets them finish their writes. An entry then binds the others too
/// (<see cref="PauseLog"/>). <see cref="Run"/> and <see cref="Receive"/> are called on the apply thread.
/// </summary>
/// <remarks>
/// The verb is <c>PAUSE milliseconds kind stamp [AGAIN]</c>, and the kind None ends a pause. A member that was down has
/// missed it, so until the pause would be over, each node repeats its own state to a member that connects again. That
/// node may itself have missed a later command. A repetition therefore counts only if its stamp is the highest so far.
/// <para>
/// A member could serve before the repetition arrives, so it also asks when it returns (<see cref="PauseDoubt"/>). The
/// question is a repetition with the stamp 0. The reply has the three numbers of the verb.
/// </para>
/// </remarks>
internal sealed class GroupPause(
    ClientPause pause, PauseLog log, IGroupView group, GroupClients groupClients, RaftSection options, ILogger logger)
{
    private const string NoMajority = "TIMEOUT no majority has confirmed the command, but it holds at this node";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    // Never taken under the consensus lock, because listing the members takes that lock.
    private readonly Lock _lock = new();

    // The members that have been connected ever since they last got this node's state.
    private HashSet<int> _informed = [];

    // The wall clock of the latest command, but higher than all earlier stamps.
    private long _stamp;

    // The tick count at which the longest pause so far is over, or would have been.
    private long _repeatsUntil;

    // A thread pool that is stalled must not collect one action for each tick.
    private bool _isQueued;

    /// <summary>Runs a client's command. In a transaction, the reply cannot wait for the other members.</summary>
    public LocalResult Run(
        ClientConnection client, PauseKind kind, long milliseconds, RespWriter reply, ClientCall call)
    {
        long stamp;
        PauseSpan span;
        lock (_lock)
        {
            stamp = NextStamp();
            Apply(kind, milliseconds, stamp);
            span = pause.Requested;
        }

        bool waits = call == ClientCall.Direct && (log.IsNeeded || groupClients.Peers.Any());
        groupClients.Ask(Words(kind, milliseconds, stamp), isEnough: static _ => false, options.ConnectionTimeout,
            replies => _ = ConcludeAsync(waits ? client : null, replies, span, stamp));
        if (waits)
            return LocalResult.Deferred;

        reply.Ok();
        return LocalResult.Replied;
    }

    /// <summary>Runs another member's verb, which is the second argument.</summary>
    public LocalResult Receive(ClientConnection peer, CommandArgs args, RespWriter reply)
    {
        if (args.Count is not (5 or 6) || !Numbers.TryParseInteger(args[2], out long milliseconds)
            || !Numbers.TryParseInteger(args[3], out long kind) || !IsKind(kind)
            || !Numbers.TryParseInteger(args[4], out long stamp))
        {
            return reply.Fail(Errors.Syntax);
        }

        bool isRepetition = args.Count == 6;
        lock (_lock)
            Learn((PauseKind)kind, milliseconds, stamp, isRepetition);

        if (isRepetition || (PauseKind)kind == PauseKind.None || !log.IsNeeded)
        {
            WriteState(reply);
            return LocalResult.Replied;
        }

        _ = ReplyAfterWritesAsync(peer);
        return LocalResult.Deferred;
    }

    public void OnTick()
    {
        log.OnTick();
        if (pause.Doubt.OnTick() is { } inquiry)
            _ = InquireAsync(inquiry);

        if (Platform.TickCount < Volatile.Read(ref _repeatsUntil) && !Interlocked.Exchange(ref _isQueued, true))
            Platform.Queue(static self => self.InformReturnedMembers(), this);
    }

    public void OnStateChanged(RaftChange change)
    {
        if (pause.Doubt.OnStateChanged(change) is { } inquiry)
            _ = InquireAsync(inquiry);
    }

    private static bool IsKind(long number) => number is >= 0 and <= (long)PauseKind.All;

    private static List<byte[]> Words(PauseKind kind, long milliseconds, long stamp) =>
    [
        [.. "PAUSE"u8], GroupClients.Digits(milliseconds), GroupClients.Digits((long)kind), GroupClients.Digits(stamp),
    ];

    private static List<byte[]> Repetition(PauseSpan state, long stamp) =>
        [.. Words(state.Kind, state.MillisecondsLeft, stamp), [.. "AGAIN"u8]];

    private static void WriteOutcome(List<MemberReply> replies, bool isLogged, RespWriter writer)
    {
        int[] silent = [.. replies.Where(static one => one.Reply is null).Select(static one => one.Member.Id).Order()];
        if (silent.Length > 0)
            writer.Error($"TIMEOUT these nodes have not confirmed the command: {string.Join(", ", silent)}");
        else if (!isLogged)
            writer.Error(NoMajority);
        else
            writer.Ok();
    }

    private long NextStamp() => Math.Max(Math.Max(_stamp, log.Stamp) + 1, Platform.UnixMilliseconds);

    private void WriteState(RespWriter reply)
    {
        lock (_lock)
        {
            PauseSpan state = pause.Requested;
            reply.ArrayHeader(3);
            reply.Integer(state.MillisecondsLeft);
            reply.Integer((long)state.KindNow);
            reply.Integer(_stamp);
        }
    }

    private async Task ReplyAfterWritesAsync(ClientConnection peer)
    {
        await log.FlushWritesAsync().ConfigureAwait(false);
        peer.Complete(WriteState);
    }

    /// <summary>Logs a command that the connected members have got, and answers its client, if that waits.</summary>
    private async Task ConcludeAsync(ClientConnection? client, List<MemberReply> replies, PauseSpan span, long stamp)
    {
        long awaitedUntil = Platform.TickCount + (long)options.ConnectionTimeout.TotalMilliseconds;
        Task<bool> logging = LogAsync(span, stamp, awaitedUntil).WaitAsync(options.ConnectionTimeout, Platform.Time);
        await ((Task)logging).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isLogged = logging is { IsCompletedSuccessfully: true, Result: true };
        client?.Complete(writer => WriteOutcome(replies, isLogged, writer));
    }

    /// <summary>Goes on after the client's timeout, until a later command or the end of the pause.</summary>
    private async Task<bool> LogAsync(PauseSpan span, long stamp, long awaitedUntil)
    {
        while (log.IsNeeded)
        {
            bool isCommitted = await log.TryCommitAsync(span, stamp).ConfigureAwait(false);
            lock (_lock)
            {
                bool isAwaited = Platform.TickCount < awaitedUntil;
                bool isOver = !isAwaited && !log.IsPaused && Platform.TickCount >= _repeatsUntil;
                if (stamp != _stamp || isOver || (isCommitted && (log.Stamp == stamp || !isAwaited)))
                    return isCommitted;

                // This node had missed an earlier command, whose node's clock is ahead.
                if (isCommitted)
                    stamp = _stamp = NextStamp();
            }

            await Platform.Delay(options.PeriodicInterval).ConfigureAwait(false);
        }

        return true;
    }

    private void Learn(PauseKind kind, long milliseconds, long stamp, bool isRepetition)
    {
        if (isRepetition && stamp <= _stamp)
            return;

        Apply(kind, milliseconds, stamp);

        // A member that the sender cannot reach may still take writes through this one, so repeat it to all.
        _informed.Clear();
    }

    private void Apply(PauseKind kind, long milliseconds, long stamp)
    {
        bool wasPaused = pause.Requested.KindNow != PauseKind.None;
        if (kind == PauseKind.None)
            pause.End();
        else
            pause.Begin(kind, milliseconds);

        PauseSpan state = pause.Requested;
        if (state.KindNow != PauseKind.None)
        {
            logger.LogInformation("CLIENT PAUSE holds back {Scope} for {Seconds} s, unless CLIENT UNPAUSE ends it",
                state.Scope, state.SecondsLeft);
        }
        else if (wasPaused)
        {
            logger.LogInformation("CLIENT UNPAUSE has ended the pause");
        }

        _stamp = Math.Max(_stamp, stamp);
        _informed = [.. groupClients.Peers.Select(static member => member.Id)];
        Volatile.Write(ref _repeatsUntil, Math.Max(_repeatsUntil, state.Until));
    }

    private void InformReturnedMembers()
    {
        Volatile.Write(ref _isQueued, false);
        lock (_lock)
        {
            Member[] connected = [.. groupClients.Peers];
            _informed.IntersectWith(connected.Select(static member => member.Id));
            foreach (Member member in connected)
            {
                if (_informed.Add(member.Id))
                    _ = InformAsync(member, Repetition(pause.Requested, _stamp));
            }
        }
    }

    /// <summary>If the member does not confirm, a later tick repeats the state again.</summary>
    private async Task InformAsync(Member member, List<byte[]> words)
    {
        byte[] request = groupClients.BuildRequest(member, words);
        if (await groupClients.CallAsync(member, request, options.ConnectionTimeout).ConfigureAwait(false) is not null)
            return;

        await Platform.Delay(RetryInterval).ConfigureAwait(false);
        lock (_lock)
            _informed.Remove(member.Id);
    }

    /// <summary>
    /// A follower asks its leader. A leader asks all others, but only briefly, because one of them may be frozen. The
    /// apply thread takes no part, because it may be loading a snapshot.
    /// </summary>
    private async Task InquireAsync(long inquiry)
    {
        try
        {
            await Platform.Yield(); // the caller may hold the consensus lock
            if (group.Members.Leader is { } leader && leader.Id != group.Self.NodeId)
            {
                await AskAsync(leader, options.ConnectionTimeout).ConfigureAwait(false);
            }
            else
            {
                TimeSpan limit = options.ElectionTimeout / 2;
                await Task.WhenAll(groupClients.Peers.Select(member => AskAsync(member, limit))).ConfigureAwait(false);
            }
        }
        finally
        {
            pause.Doubt.OnInquiryEnded(inquiry);
        }
    }

    private async Task AskAsync(Member member, TimeSpan limit)
    {
        byte[] request = groupClients.BuildRequest(member, Repetition(default, stamp: 0));
        RespReply? reply = await groupClients.CallAsync(member, request, limit).ConfigureAwait(false);
        long[] numbers = [.. reply?.Items.Select(GroupClients.NumberIn) ?? []];
        if (numbers is not [long milliseconds, long kind, long stamp] || !IsKind(kind))
            return;

        lock (_lock)
            Learn((PauseKind)kind, milliseconds, stamp, isRepetition: true);
    }
}
