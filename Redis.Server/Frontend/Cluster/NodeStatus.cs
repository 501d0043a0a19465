namespace Redis.Server.Frontend.Cluster;

/// <summary>The stages by which a node becomes a member of a cluster.</summary>
internal enum NodeState
{
    /// <summary>No cluster: waits for RAFT.CLUSTER INIT or JOIN.</summary>
    Uninitialized,

    /// <summary>RAFT.CLUSTER JOIN is under way.</summary>
    Joining,

    /// <summary>Loading its data from disk, or a snapshot from the leader.</summary>
    Loading,

    /// <summary>A member of a cluster.</summary>
    Up,

    /// <summary>A member that serves no data, because it cannot apply an entry (<see cref="EntryHolds"/>).</summary>
    Held,
}

/// <summary>The node's stage, and the conditions under which its data cannot be served.</summary>
internal sealed class NodeStatus
{
    private volatile int _state;
    private volatile bool _isInstalling;
    private volatile bool _isDiverged;
    private volatile bool _hasClosedPorts;
    private volatile StuckEntry? _held;

    /// <summary>Where the node keeps its snapshot; null until its files are open.</summary>
    public string? SnapshotPath { get; set; }

    /// <summary>Whether a tool has opened the node's files. It then has no address, peers or clients.</summary>
    public bool IsOffline { get; init; }

    /// <summary>
    /// The current stage. While the node installs a snapshot, has diverged or is held, that condition overrides the
    /// stage that was set. Thread-safe.
    /// </summary>
    public NodeState State
    {
        get =>
            _isInstalling || _isDiverged ? NodeState.Loading
            : _held is not null ? NodeState.Held
            : (NodeState)_state;
        set => _state = (int)value;
    }

    /// <summary>
    /// Whether a snapshot from the leader is being loaded. This can happen while the node is still starting or joining,
    /// so it is tracked separately from the stage. Thread-safe.
    /// </summary>
    public bool IsInstalling
    {
        get => _isInstalling;
        set => _isInstalling = value;
    }

    /// <summary>
    /// Whether a comparison found that this node's data differs from the majority's, and the data has yet to be
    /// reloaded. Thread-safe.
    /// </summary>
    public bool IsDiverged
    {
        get => _isDiverged;
        set => _isDiverged = value;
    }

    /// <summary>Whether the node is stopping, and accepts no more connections. Thread-safe.</summary>
    public bool HasClosedPorts
    {
        get => _hasClosedPorts;
        set => _hasClosedPorts = value;
    }

    /// <summary>The entry at which this node is held; null if it is not. Thread-safe.</summary>
    public StuckEntry? Held
    {
        get => _held;
        set => _held = value;
    }

    /// <summary>The entry that this node is applying, if that is taking a long time; otherwise null.</summary>
    public StuckEntry? Slow { get; set; }

    /// <summary>
    /// Whether startup or joining has finished. Unlike <see cref="State"/>, this stays true while the node reloads its
    /// data. Thread-safe.
    /// </summary>
    public bool HasStarted => (NodeState)_state == NodeState.Up;

    /// <summary>Set while this node finds out whether it may form a cluster alone. Thread-safe.</summary>
    public FoundingGate? Founding { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    public FreezeDetector Freezes { get; } = new();

    /// <summary>When the process started, in Unix milliseconds.</summary>
    public long StartedAt { get; } = Platform.UnixMilliseconds;

    /// <summary>How other nodes' users or passwords differ from this node's; empty if they do not.</summary>
    public string AccessWarning { get; set; } = "";

    /// <summary>The connected members that have refused this node's password in its last two polls.</summary>
    public IReadOnlyList<int> RefusingMembers { get; set; } = [];

    /// <summary>The connected members that have missed this node's last two polls.</summary>
    public IReadOnlyList<int> SilentMembers { get; set; } = [];

    /// <summary>How this node's configuration differs from the group's options; empty if it does not.</summary>
    public string OptionsWarning { get; set; } = "";

    /// <summary>A warning that says why maxmemory has been lowered; empty if it has not.</summary>
    public string MaxMemoryWarning { get; set; } = "";

    /// <summary>A warning for each member that cannot hold as much data as the group accepts.</summary>
    public IReadOnlyList<string> SmallMembers { get; set; } = [];
}
