using Raft.Core;

namespace Redis.Server;

/// <summary>
/// The clients of this node whose commands wait in the replicated state (BLPOP and others), by the entry of the
/// command. Application's turn only.
/// </summary>
/// <param name="blocked">All who wait.</param>
/// <param name="reply">For their replies.</param>
/// <param name="invalidations">Learn whose command runs again.</param>
/// <param name="answer">Sends one.</param>
/// <param name="refused">Hears whose command is refused when its turn comes.</param>
/// <param name="interrupted">Hears whose wait ended because this node was taken for gone.</param>
internal sealed class LateReplies(BlockedClients blocked, RespWriter reply, Invalidations invalidations,
    Action<RequestStream, RespWriter> answer, Action<RequestStream, BlockedClient> refused,
    Action<RequestStream, BlockedClient> interrupted) : IWaiterReplies
{
    private static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    private static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();

    private readonly Dictionary<EntryPosition, RequestStream> _streams = [];

    /// <summary>Clients of this node that wait (INFO blocked_clients).</summary>
    public int Count => _streams.Count;

    /// <summary>Them, by the entries.</summary>
    public IReadOnlyCollection<KeyValuePair<EntryPosition, RequestStream>> Waiting => _streams;

    /// <summary>Removes this node's waiters that no client waits for.</summary>
    public OrphanedWaits? Orphans { get; set; }

    /// <summary>The reply of a blocking command that received nothing.</summary>
    public static byte[] NullReply(RequestStream stream) => stream.ProtocolVersion == 3 ? Resp3Null : Resp2Null;

    /// <summary>Why a waiter of this node has to be removed; null while its client waits for it.</summary>
    public UnblockReason? ReasonToRemove(EntryPosition waiter)
    {
        if (!_streams.TryGetValue(waiter, out RequestStream? stream))
            return UnblockReason.Disconnected;

        if (!stream.IsGone)
            return stream.RequestedUnblock.Number == stream.Taken + 1 ? stream.RequestedUnblock.Reason : null;

        stream.HasLeftWaiting = true;
        return UnblockReason.Disconnected;
    }

    /// <inheritdoc cref="Application.Unblock"/>
    public bool Unblock(RequestStream stream, UnblockReason reason)
    {
        if ((reason == UnblockReason.Disconnected ? stream.Awaited : stream.Unblockable) is not { } entry)
            return false;

        if (reason == UnblockReason.Disconnected)
            stream.HasLeftWaiting = true;
        else
            stream.RequestedUnblock = (stream.Added, reason);

        Orphans?.Remove(entry, reason);
        return true;
    }

    /// <summary>Answers a waiter's client, if it is here, that the outcome of its command is unknown.</summary>
    public void Abandon(EntryPosition waiter)
    {
        if (_streams.TryGetValue(waiter, out RequestStream? stream))
        {
            stream.HasLeftWaiting |= stream.IsGone;
            Begin(waiter).Error(Errors.NotCommitted);
            End(waiter);
        }
    }

    /// <summary>The command that the entry brought waits: its stream is answered later.</summary>
    public void Add(EntryPosition entry, RequestStream stream)
    {
        _streams[entry] = stream;
        stream.Awaited = entry;
        if (ReasonToRemove(entry) is { } reason)
            Orphans?.Remove(entry, reason); // the client left, or was unblocked, before its command was applied
    }

    /// <summary>Whose reply is being made, if it is to a client of this node.</summary>
    public RequestStream? Served { get; private set; }

    public RespWriter Begin(EntryPosition waiter)
    {
        RequestStream? stream = _streams.GetValueOrDefault(waiter);
        Served = stream;
        invalidations.Served = stream?.Client.Subscriber;
        reply.Clear();
        reply.IsMuted = stream is null || stream.WantsNoReply;
        reply.Version = stream?.ProtocolVersion ?? 2;
        return reply;
    }

    public void Refused(BlockedClient waiter)
    {
        if (_streams.TryGetValue(waiter.Id, out RequestStream? stream))
            refused(stream, waiter);
    }

    public void Interrupted(BlockedClient waiter)
    {
        if (!_streams.TryGetValue(waiter.Id, out RequestStream? stream))
            return;

        if (ReasonToRemove(waiter.Id) is not { } reason)
        {
            _streams.Remove(waiter.Id);
            stream.Awaited = null;
            interrupted(stream, waiter);
            return;
        }

        if (reason == UnblockReason.Error)
            Begin(waiter.Id).Error(Errors.Unblocked);
        else
            Begin(waiter.Id).NullArray();

        End(waiter.Id);
    }

    public void StateReplaced()
    {
        foreach (EntryPosition waiter in _streams.Keys.Where(waiter => blocked.Find(waiter) is null).ToArray())
            Abandon(waiter);

        if (blocked.Count > 0)
            Orphans?.ReconcileSoon();
    }

    public void Suspended() => Orphans?.ReconcileSoon();

    public void GoOnWaiting()
    {
        Served = null;
        invalidations.Served = null;
    }

    public void End(EntryPosition waiter)
    {
        if (_streams.Remove(waiter, out RequestStream? stream))
        {
            stream.Awaited = null;
            answer(stream, reply);
            invalidations.TellOfOwnChanges();
        }

        GoOnWaiting();
    }
}
