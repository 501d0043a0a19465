using Raft.Core;
using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>Why a wait ends without a result.</summary>
internal enum UnblockReason : byte
{
    /// <summary>CLIENT UNBLOCK … TIMEOUT: as if its time had passed.</summary>
    TimedOut = 0,

    /// <summary>CLIENT UNBLOCK … ERROR.</summary>
    Error = 1,

    /// <summary>The client has disconnected.</summary>
    Disconnected = 2,

    /// <summary>Its user may not do so any more: it goes on waiting, and is refused when its turn comes.</summary>
    Refused = 3,
}

/// <summary>
/// Lets commands wait in the replicated state, and ends their waits. A command that finds nothing registers itself.
/// When one of its keys appears it runs again, after the command or transaction that made the key.
/// </summary>
internal sealed class Waiting
{
    private readonly CommandContext _context;
    private readonly BlockedClients _clients;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private byte[]? _servedKey;

    public Waiting(CommandContext context)
    {
        _context = context;
        _clients = context.Databases.Blocked;
    }

    /// <summary>
    /// Where late replies go. Null: there is no way to deliver them, so nothing waits. The same on every replica.
    /// </summary>
    public IWaiterReplies? Replies { get; set; }

    /// <summary>The run of the node whose client asked for the entry that is applied; 0: not known.</summary>
    public long Run { get; set; }

    /// <summary>When a command that waited before gives up; 0: the command says it.</summary>
    public long ResumedDeadline { get; set; }

    /// <summary>
    /// Whether the command just run waits: it has not been answered, and will be through <see cref="Replies"/>.
    /// </summary>
    public bool IsWaiting { get; private set; }

    /// <summary>Whether a waiting command is being run again.</summary>
    public bool IsServing => _servedKey != null;

    /// <summary>
    /// Whether a command may take from <paramref name="key"/>: from any, as since Redis 7.2. With members of release
    /// 0.1.0, when it runs again, only from the one that appeared.
    /// </summary>
    public bool MayTake(ReadOnlySpan<byte> key) => _servedKey == null
        || _context.Version >= GroupVersion.FirstKeyOfWaiters || key.SequenceEqual(_servedKey);

    /// <summary>
    /// The command found nothing and waits. False where nothing may wait, inside MULTI and scripts: answer as after a
    /// time-out.
    /// </summary>
    public bool TryWait(
        CommandArgs args, int firstKey, int keyCount, RedisType type, long deadline, bool movesOn = false,
        byte[]? frame = null)
    {
        if (_context.IsInTransaction || Replies == null)
            return false;
        IsWaiting = true;
        if (IsServing)
            return true;
        byte[][] keys = new byte[keyCount][];
        for (int i = 0; i < keyCount; i++)
            keys[i] = args[firstKey + i].ToArray();
        _clients.Add(
            new BlockedClient(_context.Entry, ResumedDeadline != 0 ? ResumedDeadline : deadline, type, keys,
                frame ?? FrameRewriting.Of(args), _context.Keyspace.Number)
            { MovesOn = movesOn, Run = Run });
        return true;
    }

    /// <summary>An entry begins: ends the waits whose time has passed.</summary>
    public void BeginEntry()
    {
        IsWaiting = false;
        while (_clients.NextDue(_context.Now) is { } due)
        {
            _context.Once.WaitedInVain(due);
            End(due, static reply => reply.NullArray());
        }

        foreach (BlockedClient client in _clients.ToWake(_context.Now))
        {
            _parser.Parse(client.Frame, out _);
            long next = StreamClaimWait.NextTime(_context, _parser.Args(client.Frame), client.Database,
                out ReadOnlySpan<byte> key);
            if (!key.IsEmpty)
                _clients.KeyAppeared(client.Database, key);
            _clients.WakeLater(client, next);
        }
    }

    /// <summary>
    /// An entry ends: serves clients that wait for keys that appeared, and for keys that serving them made.
    /// </summary>
    public void EndEntry()
    {
        if (!_clients.HasReady)
            return;
        bool isWaiting = IsWaiting;
        int database = _context.Keyspace.Number;
        RespWriter reply = _context.Reply;
        while (_clients.TryTakeReady(out byte[] key, out BlockedClient[] waiting))
        {
            foreach (BlockedClient client in waiting)
            {
                _context.Select(client.Database);
                if (!client.IsSuspended && (client.IsInGroup || _context.Keyspace.Peek(key).Type == client.Type))
                    Serve(client, key);
            }
        }

        _context.Select(database);
        _context.Reply = reply;
        IsWaiting = isWaiting;
    }

    /// <summary>
    /// Ends the wait of entry <paramref name="id"/>'s command, if it still waits: answers whether it did.
    /// </summary>
    public bool Unblock(EntryId id, UnblockReason reason)
    {
        if (_clients.Find(id) is not { } client)
            return false;
        if (reason == UnblockReason.Error)
            End(client, static reply => reply.Error(Errors.Unblocked));
        else
            End(client, static reply => reply.NullArray());
        return true;
    }

    /// <summary>
    /// A waiter's command gets this error instead of being run again; empty: it is run after all.
    /// </summary>
    public void Refuse(EntryId id, ReadOnlySpan<byte> error)
    {
        if (_clients.Find(id) is { } client)
            client.Refusal = error.ToArray();
    }

    /// <summary>Ends the waits for which <paramref name="reason"/> returns an error, which their clients get.</summary>
    public void EndWhere(Func<BlockedClient, string?> reason)
    {
        foreach (BlockedClient client in _clients.InOrderOfArrival.ToArray())
        {
            if (reason(client) is { } error)
                End(client, reply => reply.Error(error));
        }
    }

    /// <summary>The same request waits again, for another client.</summary>
    public void Supersede(BlockedClient client) =>
        End(client, static reply => reply.Error("UNBLOCKED the same request was sent again"u8));

    /// <summary>Ends all waits, because the state is another one now.</summary>
    public void UnblockAll() => Unblock(static _ => true);

    /// <summary>
    /// The first entry of a new leader is applied. Waiters that name no node (release 0.1.0) were clients of the old
    /// leader, and end. The others are suspended until their nodes confirm them: a client may have left while there was
    /// no leader to remove its waiter, and a push that was queued meanwhile would overtake the removal.
    /// </summary>
    public void BeginTerm()
    {
        Unblock(static client => client.Run == 0);
        if (_context.Version < GroupVersion.SuspendedWaits || _clients.Count == 0)
            return;

        foreach (BlockedClient client in _clients.InOrderOfArrival)
            client.IsSuspended = true;

        Replies!.Suspended();
    }

    /// <summary>Ends the waits of a node's clients, except those of its current run, which are confirmed.</summary>
    /// <param name="node">The node.</param>
    /// <param name="except">Its current run; 0 if the node is gone.</param>
    /// <param name="refusal">Why a waiter's keys cannot be changed now; null if nothing restricts that.</param>
    public void EndRuns(int node, long except, Func<BlockedClient, string?>? refusal = null)
    {
        foreach (BlockedClient client in _clients.InOrderOfArrival
            .Where(client => client.Run != except && client.Node == node).ToArray())
        {
            _clients.Remove(client);
            Replies!.Interrupted(client);
        }

        bool IsConfirmed(BlockedClient client) => client.IsSuspended && client.Run == except;

        // A key that appeared during the suspension may have been locked since, to move to another group.
        if (refusal is not null)
            EndWhere(client => IsConfirmed(client) ? refusal(client) : null);

        _clients.Reactivate(_clients.InOrderOfArrival.Where(IsConfirmed));
    }

    private void Unblock(Func<BlockedClient, bool> which)
    {
        foreach (BlockedClient client in _clients.InOrderOfArrival.Where(which).ToArray())
        {
            End(client, static reply => reply.Error(
                "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"u8));
        }
    }

    private void End(BlockedClient client, Action<RespWriter> write, bool isRefused = false)
    {
        RespWriter reply = Replies!.Begin(client.Id);
        write(reply);
        End(client, reply, isRefused);
    }

    private void End(BlockedClient client, RespWriter reply, bool isRefused)
    {
        _clients.Remove(client);
        if (reply.ErrorCount > 0 && _context.CallMeter is { } meter)
        {
            _parser.Parse(client.Frame, out _);
            meter.FailedLate(_context.Table.Find(_parser.Args(client.Frame)[0])!, isRefused);
        }

        Replies!.End(client.Id);
    }

    private void Serve(BlockedClient client, byte[] key)
    {
        if (client.Refusal.Length > 0)
        {
            Replies!.Refused(client);
            End(client, reply => reply.Error(client.Refusal), isRefused: true);
            return;
        }

        _parser.Parse(client.Frame, out _);
        CommandArgs args = _parser.Args(client.Frame);
        RespWriter reply = _context.Reply = Replies!.Begin(client.Id);
        _servedKey = key;
        IsWaiting = false;
        _context.Once.Serve(client, _context.Table.Find(args[0])!, args);
        _servedKey = null;
        if (IsWaiting)
            Replies.GoOnWaiting();
        else
            End(client, reply, isRefused: false);
    }
}
