using Raft.Core;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Makes CLIENT PAUSE and CLIENT UNPAUSE hold at all members, because each takes writes. They bypass the log, so that
/// they work without a majority. Apply thread only, except for <see cref="OnTick"/>.
/// </summary>
/// <remarks>
/// The verb is <c>PAUSE milliseconds kind stamp [AGAIN]</c>, and the kind None ends a pause. A member that was down has
/// missed it, so until the pause would be over, each node repeats its own state to a member that connects again. That
/// node may itself have missed a later command. A repetition therefore counts only if its stamp is the highest so far.
/// </remarks>
internal sealed class GroupPause(ClientPause pause, GroupClients groupClients, ServerApplyLoop applyLoop)
{
    // The members that have been connected ever since they last got this node's state.
    private HashSet<int> _informed = [];

    // The wall clock of the latest command, but higher than all earlier stamps.
    private long _stamp;

    // The tick count at which the longest pause so far is over, or would have been.
    private long _repeatsUntil;

    // An apply loop that is stalled must not collect one action for each tick.
    private bool _isPosted;

    /// <summary>Runs a client's command. In a transaction, the reply cannot wait for the other members.</summary>
    public LocalResult Run(
        ClientConnection client, PauseKind kind, long milliseconds, RespWriter reply, ClientCall call)
    {
        Apply(kind, milliseconds, Math.Max(_stamp + 1, Platform.UnixMilliseconds));
        List<byte[]> words = Words(kind, milliseconds);
        if (call == ClientCall.Direct && _informed.Count > 0)
            return groupClients.Ask(client, words, isEnough: static _ => false, WriteOutcome);

        groupClients.Tell(groupClients.Peers, words);
        reply.Ok();
        return LocalResult.Replied;
    }

    /// <summary>Runs another member's verb, which is the second argument.</summary>
    public LocalResult Receive(CommandArgs args, RespWriter reply)
    {
        if (args.Count is not (5 or 6) || !Numbers.TryParseInteger(args[2], out long milliseconds)
            || !Numbers.TryParseInteger(args[3], out long kind) || kind is < 0 or > (long)PauseKind.All
            || !Numbers.TryParseInteger(args[4], out long stamp))
        {
            return reply.Fail(Errors.Syntax);
        }

        bool isRepetition = args.Count == 6;
        if (!isRepetition || stamp > _stamp)
        {
            Apply((PauseKind)kind, milliseconds, stamp);

            // A member that the sender cannot reach may still take writes through this one, so repeat it to all.
            _informed.Clear();
        }

        reply.Ok();
        return LocalResult.Replied;
    }

    /// <summary>Thread-safe.</summary>
    public void OnTick()
    {
        if (Platform.TickCount < Volatile.Read(ref _repeatsUntil) && !Interlocked.Exchange(ref _isPosted, true))
            applyLoop.Post(InformReturnedMembers);
    }

    private static void WriteOutcome(List<MemberReply> replies, RespWriter writer)
    {
        int[] silent = [.. replies.Where(static one => one.Reply is null).Select(static one => one.Member.Id).Order()];
        if (silent.Length == 0)
            writer.Ok();
        else
            writer.Error($"TIMEOUT these nodes have not confirmed the command: {string.Join(", ", silent)}");
    }

    private void Apply(PauseKind kind, long milliseconds, long stamp)
    {
        if (kind == PauseKind.None)
            pause.End();
        else
            pause.Begin(kind, milliseconds);

        _stamp = Math.Max(_stamp, stamp);
        _informed = [.. groupClients.Peers.Select(static member => member.Id)];
        Volatile.Write(ref _repeatsUntil, Math.Max(_repeatsUntil, pause.Requested.Until));
    }

    private void InformReturnedMembers()
    {
        Volatile.Write(ref _isPosted, false);
        Member[] connected = [.. groupClients.Peers];
        _informed.IntersectWith(connected.Select(static member => member.Id));
        PauseSpan state = pause.Requested;
        foreach (Member member in connected)
        {
            if (_informed.Add(member.Id))
                groupClients.Tell([member], [.. Words(state.Kind, state.MillisecondsLeft), [.. "AGAIN"u8]]);
        }
    }

    private List<byte[]> Words(PauseKind kind, long milliseconds) =>
    [
        [.. "PAUSE"u8], GroupClients.Digits(milliseconds), GroupClients.Digits((long)kind), GroupClients.Digits(_stamp),
    ];
}
