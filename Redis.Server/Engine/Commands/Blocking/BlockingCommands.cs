using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>Why a blocked client is unblocked without being served.</summary>
internal enum UnblockReason : byte
{
    /// <summary>CLIENT UNBLOCK … TIMEOUT: replies as if the timeout had expired.</summary>
    TimedOut = 0,

    /// <summary>CLIENT UNBLOCK … ERROR.</summary>
    Error = 1,

    Disconnected = 2,

    /// <summary>
    /// The user lost permission. The client stays blocked, and gets an error instead of the data when its turn comes.
    /// </summary>
    Refused = 3,
}

/// <summary>Implements blocking commands (BLPOP, XREAD BLOCK, …) in the replicated state machine.</summary>
/// <remarks>
/// <para>
/// Serving a blocked client changes data, so all nodes must serve the same client at the same log position, or they
/// would diverge. Waiters are therefore replicated state. A waiter is identified by the log entry of its command, and
/// its deadline is compared with entry timestamps, never with a local clock.
/// </para>
/// <para>
/// A command that finds no data calls <see cref="TryWait"/>. Before each entry, <see cref="BeginEntry"/> times out
/// expired waiters. After the entry, <see cref="ServeReadyWaiters"/> runs the commands again whose keys became ready,
/// in arrival order.
/// </para>
/// <para>
/// Disconnects and CLIENT UNBLOCK are log entries too. After an election, waiters are suspended until their node
/// confirms that their clients are still connected (<see cref="BeginTerm"/>).
/// </para>
/// <para>
/// The log cannot know whether a client is still there when its waiter is served. So the waiter pops at once, as in
/// Redis, but into a <see cref="Reservation"/>, which the client's node has to claim. If the client is gone, the
/// reservation is released instead, and its elements are put back.
/// </para>
/// </remarks>
internal sealed class BlockingCommands
{
    private readonly CommandContext _context;
    private readonly BlockedClients _clients;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private byte[]? _wakingKey; // while a waiter's command runs again, the key that woke it

    public BlockingCommands(CommandContext context)
    {
        _context = context;
        _clients = context.Databases.Blocked;
    }

    /// <summary>Gives the error for a user's command, or empty if it is allowed. Null for an unknown user.</summary>
    public Func<string, CommandArgs, byte[]?>? DenialOf { get; set; }

    /// <summary>
    /// Delivers the replies of commands that have blocked. If null, no command blocks. It must be set on all replicas
    /// or on none.
    /// </summary>
    public IWaiterReplies? Replies { get; set; }

    /// <summary>
    /// The session id of the node that proposed the current entry; 0 if unknown. A waiter stores this id as its
    /// IncarnationId.
    /// </summary>
    public long SessionId { get; set; }

    /// <summary>
    /// Whether the last command blocked. Its reply is delivered through <see cref="Replies"/>, possibly as early as at
    /// the end of its own entry.
    /// </summary>
    public bool IsWaiting { get; private set; }

    /// <summary>Whether a blocked command is being run again.</summary>
    public bool IsServing => _wakingKey != null;

    /// <summary>While a waiter is served, where its command records the elements that it pops for the client.</summary>
    public Reservation? Reserving { get; private set; }

    /// <summary>
    /// Whether the current command may pop from <paramref name="key"/>. Normally any key is allowed, as in Redis 7.2.
    /// In log entries of release 0.1.0, a woken command may pop only from the key that woke it.
    /// </summary>
    public bool MayTake(ReadOnlySpan<byte> key) => !IsServing
        || _context.Version >= GroupVersion.FirstKeyOfWaiters || key.SequenceEqual(_wakingKey);

    /// <summary>
    /// Blocks the current command. Returns false inside MULTI and scripts, where the caller must reply as on a timeout.
    /// When the command is woken, it runs again: as the given frame if there is one, and otherwise as it was sent.
    /// </summary>
    public bool TryWait(
        CommandArgs args, int firstKey, int keyCount, RedisType type, long deadline, byte[]? frame = null)
    {
        if (_context.Request.IsInTransaction || Replies == null)
            return false;
        IsWaiting = true;
        if (IsServing)
            return true; // a woken command found no data, and is still registered as a waiter
        byte[][] keys = new byte[keyCount][];
        for (int i = 0; i < keyCount; i++)
            keys[i] = args[firstKey + i].ToArray();

        // A command that its node proposes again after an interrupted wait keeps its original deadline.
        if (_context.Request.ResumedDeadline != 0)
            deadline = _context.Request.ResumedDeadline;

        frame ??= FrameRewriting.ToFrame(args);
        BlockedClient waiter = new(_context.Step.Entry, deadline, type, keys, frame, _context.Keyspace.Number)
        {
            IncarnationId = SessionId,
        };
        _clients.Add(waiter);
        return true;
    }

    /// <summary>
    /// Called before each entry: times out expired waiters, and wakes those that the passing of time can serve, such as
    /// an XREADGROUP with CLAIM, which waits for a stream entry to become idle.
    /// </summary>
    public void BeginEntry()
    {
        IsWaiting = false;
        while (_clients.NextTimedOut(_context.Now) is { } due)
        {
            _context.State.Once.OnWaitTimedOut(due); // stores the reply for retries, if there is an idempotency token
            EndWithReply(due, static reply => reply.NullArray());
        }

        foreach (BlockedClient client in _clients.CheckWakeTimers(_context.Now))
        {
            CommandArgs args = ParseCommandOf(client);
            Command command = _context.Table.Find(args[0])!;
            long nextCheckAt = command.WakesAt!(_context, args, client.Database, out ReadOnlySpan<byte> readyKey);
            if (!readyKey.IsEmpty)
                _clients.SignalKeyAsReady(client.Database, readyKey);
            _clients.WakeLater(client, nextCheckAt);
        }
    }

    /// <summary>
    /// Called after each entry: serves the waiters of ready keys, including keys that become ready while serving.
    /// </summary>
    public void ServeReadyWaiters()
    {
        if (!_clients.HasReady)
            return;

        // Serving a waiter overwrites these three, which belong to the entry's own request.
        bool isWaiting = IsWaiting;
        int database = _context.Keyspace.Number;
        RespWriter reply = _context.Reply;
        while (_clients.TryTakeReady(out byte[] key, out BlockedClient[] waiting))
        {
            foreach (BlockedClient client in waiting)
            {
                _context.Select(client.Database);

                // XREADGROUP runs even if the key is gone or has another type, so that its client gets an error.
                if (!client.IsSuspended && (client.IsGroupRead || _context.Keyspace.Peek(key).Type == client.Type))
                    Serve(client, key);
            }
        }

        _context.Select(database);
        _context.Reply = reply;
        IsWaiting = isWaiting;
    }

    /// <summary>
    /// Unblocks the command that blocked at entry <paramref name="id"/>. Returns false if it is no longer blocked.
    /// </summary>
    public bool Unblock(EntryPosition id, UnblockReason reason)
    {
        // Only a node's newest reservation is released here. Older ones are left to that node, which releases them in
        // the order that restores the list.
        if (reason == UnblockReason.Disconnected && _clients.Reservations.Find(id) is { } reservation
            && _clients.Reservations.IsNewestOfItsNode(reservation))
        {
            Release(reservation);
        }

        if (_clients.Find(id) is not { } client)
            return false;
        if (reason == UnblockReason.Error)
            EndWithReply(client, static reply => reply.Error(ProxyProtocol.Unblocked));
        else
            EndWithReply(client, static reply => reply.NullArray());
        return true;
    }

    /// <summary>Hands the reserved elements to their client for good.</summary>
    public void Claim(Reservation reservation)
    {
        _clients.Reservations.Remove(reservation);
        _context.State.Once.OnClaimed(reservation); // stores the reply for retries, if there is an idempotency token
        Replies!.OnClaimed(reservation); // sends the reply, which was held back since the pop
    }

    /// <summary>Puts reserved elements back. If their client still waits, its node repeats the command.</summary>
    public void Release(Reservation reservation)
    {
        PutBack(reservation);
        Replies!.OnInterrupted(reservation.Waiter);
    }

    /// <summary>Releases the reservations of these waiters, newest first, which restores a list's order.</summary>
    public void ReleaseWhere(Func<BlockedClient, bool> which)
    {
        foreach (Reservation reservation in _clients.Reservations.NewestFirst().Where(one => which(one.Waiter)))
            Release(reservation);
    }

    /// <summary>
    /// Makes a waiter fail with <paramref name="error"/> instead of being served when its turn comes. An empty error
    /// lets the waiter be served normally again.
    /// </summary>
    public void Refuse(EntryPosition id, ReadOnlySpan<byte> error)
    {
        if (_clients.Find(id) is { } client)
            client.PendingError = error.ToArray();
    }

    /// <summary>Fails each waiter for which <paramref name="getError"/> returns an error.</summary>
    public void FailWhere(Func<BlockedClient, string?> getError)
    {
        foreach (BlockedClient client in _clients.InArrivalOrder.ToArray())
        {
            if (getError(client) is { } error)
                EndWithReply(client, reply => reply.Error(error));
        }
    }

    /// <summary>Fails a waiter whose request was retried with the same token. The retry takes its place.</summary>
    public void Supersede(BlockedClient client) =>
        EndWithReply(client, static reply => reply.Error(ProxyProtocol.Superseded));

    /// <summary>Fails all waiters, because the state has been replaced.</summary>
    public void UnblockAll() => ForceUnblock(static _ => true);

    /// <summary>
    /// Called at the first entry of a new leader. Suspends the waiters until their nodes confirm them. Waiters without
    /// a session id (from release 0.1.0) were clients of the old leader, and fail instead.
    /// </summary>
    /// <remarks>
    /// Suspension prevents a lost element: a queued push may be applied before the removal of a waiter whose client
    /// left while there was no leader.
    /// </remarks>
    public void BeginTerm()
    {
        ForceUnblock(static client => client.IncarnationId == 0);

        // OnSuspended prompts each node to confirm its session (EndSessions).
        if (_clients.Reservations.Count > 0)
            Replies!.OnSuspended(); // a restarted node has to release the reservations of its earlier session

        if (_context.Version < GroupVersion.SuspendedWaits || _clients.Count == 0)
            return;

        foreach (BlockedClient client in _clients.InArrivalOrder)
            client.IsSuspended = true;

        Replies!.OnSuspended();
    }

    /// <summary>
    /// Removes the waiters that a node had before its last restart. This is also how a node confirms its remaining
    /// waiters after an election, which ends their suspension.
    /// </summary>
    /// <param name="node">The node id.</param>
    /// <param name="currentSession">The node's current session id; 0 if the node is gone.</param>
    /// <param name="getError">
    /// Returns an error if a waiter's keys cannot be changed now; null to skip the check.
    /// </param>
    public void EndSessions(int node, long currentSession, Func<BlockedClient, string?>? getError = null)
    {
        RemoveWaitersOfEndedSessions(node, currentSession);
        ReactivateWaiters(currentSession, getError);
    }

    private void RemoveWaitersOfEndedSessions(int node, long currentSession)
    {
        bool IsOfEndedSession(BlockedClient client) => client.IncarnationId != currentSession && client.Node == node;

        ReleaseWhere(IsOfEndedSession);
        foreach (BlockedClient client in _clients.InArrivalOrder.Where(IsOfEndedSession).ToArray())
        {
            _clients.Remove(client);
            Replies!.OnInterrupted(client);
        }
    }

    private void ReactivateWaiters(long session, Func<BlockedClient, string?>? getError)
    {
        bool IsConfirmed(BlockedClient client) => client.IsSuspended && client.IncarnationId == session;

        // A key that became ready during the suspension may since have been locked for slot migration.
        if (getError is not null)
            FailWhere(client => IsConfirmed(client) ? getError(client) : null);

        _clients.Reactivate(_clients.InArrivalOrder.Where(IsConfirmed));
    }

    private void ForceUnblock(Func<BlockedClient, bool> which)
    {
        IEnumerable<BlockedClient> reserving = _clients.Reservations.NewestFirst().Select(static one => one.Waiter);
        foreach (BlockedClient client in reserving.Concat(_clients.InArrivalOrder).Where(which).ToArray())
        {
            EndWithReply(client, static reply => reply.Error(
                "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"u8));
        }
    }

    private void EndWithReply(BlockedClient client, Action<RespWriter> write, bool isRefused = false)
    {
        RespWriter reply = Replies!.Begin(client.Id);
        write(reply);
        RemoveAndDeliver(client, reply, isRefused);
    }

    /// <summary>
    /// Removes a waiter and sends its reply. If it has a reservation, it is being failed, so the elements are put back.
    /// <c>isRefused</c> tells the command statistics that an error is due to a lost permission.
    /// </summary>
    private void RemoveAndDeliver(BlockedClient client, RespWriter reply, bool isRefused)
    {
        if (_clients.Reservations.Find(client.Id) is { } reservation)
            PutBack(reservation);
        else
            _clients.Remove(client);

        if (reply.ErrorCount > 0)
            _context.Observers.OnBlockedCommandFailed(_context.Table.Find(ParseCommandOf(client)[0])!, isRefused);

        Replies!.End(client.Id);
    }

    private CommandArgs ParseCommandOf(BlockedClient client)
    {
        _parser.Parse(client.Frame, out _);
        return _parser.Args(client.Frame);
    }

    private void Serve(BlockedClient client, byte[] key)
    {
        CommandArgs args = ParseCommandOf(client);
        if (RefusalOf(client, args) is { Length: > 0 } refusal)
        {
            Replies!.OnRefused(client);
            EndWithReply(client, reply => reply.Error(refusal), isRefused: true);
            return;
        }

        RespWriter reply = Replies!.Begin(client.Id);
        _context.Reply = reply;
        _wakingKey = key;
        IsWaiting = false; // TryWait sets it again if the command still finds no data
        Reservation? reservation = MayReserve(client, key) ? new Reservation(client) : null;
        Reserving = reservation;

        // This runs the command, and keeps its reply for retries if it has an idempotency token.
        _context.State.Once.Serve(client, _context.Table.Find(args[0])!, args);
        _wakingKey = null;
        Reserving = null;
        if (IsWaiting)
            Replies.OnStillBlocked();
        else if (reservation is { Taken.Count: > 0 })
            Reserve(reservation);
        else
            RemoveAndDeliver(client, reply, isRefused: false);
    }

    /// <summary>
    /// The error for a waiter whose user has lost the permission, as in Redis 7.2; otherwise empty. A replicated user
    /// is checked here. For any other, the client's node proposes the error (<c>Refuse</c>).
    /// </summary>
    private byte[] RefusalOf(BlockedClient client, CommandArgs args)
    {
        if (client.User.Length == 0)
            return client.PendingError;

        return DenialOf?.Invoke(client.User, args) ?? client.PendingError;
    }

    /// <summary>
    /// Whether a reservation could be claimed: the waiter's node is known, and the key is not migrating to another
    /// group.
    /// </summary>
    private bool MayReserve(BlockedClient client, byte[] key) => _context.Version >= GroupVersion.Reservations
        && client.IncarnationId != 0 && _context.State.Slots?.IsMigrating(key) != true;

    private void Reserve(Reservation reservation)
    {
        _clients.Remove(reservation.Waiter);
        _clients.Reservations.Add(reservation);
        Replies!.OnReserved(reservation.Waiter);
    }

    private void PutBack(Reservation reservation)
    {
        _clients.Reservations.Remove(reservation);
        foreach (TakenElements taken in reservation.Taken)
            taken.PutBack(_context);
    }
}
