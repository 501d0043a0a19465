namespace Redis.Server.Frontend.Requests;

/// <summary>The commands that a client has queued since MULTI. Network thread only.</summary>
/// <param name="onBytesChanged">Receives each change of <see cref="Bytes"/>.</param>
internal sealed class TransactionQueue(Action<long> onBytesChanged)
{
    // The memory of a queued command besides its bytes.
    private const int Overhead = 64;

    private const int KeptCapacity = 256;

    private readonly List<(Command Command, byte[] Frame)> _frames = [];

    /// <summary>Whether the client is between MULTI and EXEC.</summary>
    public bool IsOpen { get; private set; }

    /// <summary>Whether a command was refused when it was queued, in which case EXEC is refused too.</summary>
    public bool HasQueueError { get; set; }

    /// <summary>Whether a queued command needs a log entry.</summary>
    public bool HasWrite { get; set; }

    /// <summary>Whether a queued command, such as AUTH, makes later requests wait for the reply to EXEC.</summary>
    public bool NeedsDrain { get; set; }

    /// <summary>How EXEC is treated in an outage: like the queued command that is most costly to give up on.</summary>
    public OutagePolicy Policy { get; set; }

    /// <summary>
    /// Whether a queued command, such as SUBSCRIBE or CLIENT TRACKING, changes which messages the client gets about
    /// other clients' writes.
    /// </summary>
    public bool ChangesObserver => _frames.Exists(static one => one.Command is LocalCommand { ChangesObserver: true });

    /// <summary>Whether a queued command changes keys, so that a read-only cluster must refuse it.</summary>
    public bool ChangesKeys => _frames.Exists(static one => one.Command.ChangesKeys);

    /// <summary>Whether a queued command may write, so that CLIENT PAUSE WRITE holds EXEC back.</summary>
    public bool MayWrite => _frames.Exists(static one => one.Command.MayWrite);

    /// <summary>Whether a queued command reads or changes data.</summary>
    public bool AccessesData => _frames.Exists(static one => one.Command.AccessesData);

    /// <summary>Whether a queued command may add data.</summary>
    public bool MayAddData => _frames.Exists(static one => one.Command.Has(CommandFlags.DenyOom));

    /// <summary>Whether a queued command runs only on the client's own node, and not on every replica.</summary>
    public bool HasLocal => _frames.Exists(static one => one.Command.Has(CommandFlags.Local));

    /// <summary>Whether the transaction has an idempotency token (RAFT.ONCE).</summary>
    public bool HasIdempotencyToken => Token is not null;

    public byte[]? Token { get; set; }

    /// <summary>Whether a script is queued.</summary>
    public bool HasScript => _frames.Exists(static one => one.Command is ScriptCommand);

    /// <summary>Whether a queued command checks its caller's permissions while it runs, as a script does.</summary>
    public bool NeedsCallerRights => _frames.Exists(static one => one.Command.NeedsCallerRights);

    /// <summary>The user's permissions when the first command was queued.</summary>
    public AclRights? Rights { get; private set; }

    public IReadOnlyList<(Command Command, byte[] Frame)> Frames => _frames;

    /// <summary>The memory of the queued commands. Thread-safe.</summary>
    public long Bytes
    {
        get;
        private set
        {
            onBytesChanged(value - field);
            field = value;
        }
    }

    /// <summary>
    /// The request number of the latest EXEC, the number of its commands, and their memory. Other threads may read it,
    /// but not atomically, so CLIENT LIST may show a count and a size from different moments.
    /// </summary>
    public (long Number, int Count, long Bytes) LastExec { get; set; }

    /// <summary>The first queued command whose reply differs between nodes, if any.</summary>
    /// <remarks>SELECT is local, but every node runs its Handler.</remarks>
    public Command? FindLocalReply() => _frames.Find(static one =>
        one.Command is LocalCommand { Handler: null } || one.Command.Has(CommandTraits.NodeLocalReply)).Command;

    public void Open() => IsOpen = true;

    public void Add(Command command, ReadOnlySpan<byte> frame, AclRights rights)
    {
        Affinity.Require(ThreadRole.Network);
        Rights ??= rights;
        HasWrite |= command.EntersLog;
        _frames.Add((command, frame.ToArray()));
        Bytes += frame.Length + Overhead;
    }

    /// <summary>Replaces a queued command by another one.</summary>
    public void Replace(int index, Command command, byte[] frame)
    {
        HasWrite |= command.EntersLog;
        _frames[index] = (command, frame);
    }

    /// <summary>Ends the transaction, whether it ran or not.</summary>
    public void Close()
    {
        IsOpen = false;
        HasQueueError = false;
        Token = null;
        HasWrite = false;
        NeedsDrain = false;
        Policy = OutagePolicy.Plain;
        Rights = null;
        _frames.Clear();
        _frames.Capacity = Math.Min(_frames.Capacity, KeptCapacity);
        Bytes = 0;
    }
}
