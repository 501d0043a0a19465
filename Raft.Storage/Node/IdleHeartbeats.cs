using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Turns on <see cref="RaftOptions.IdleHeartbeatInterval"/> once a process runs many nodes. The longer interval delays
/// the detection of a failed leader. With few nodes, heartbeats cost too little to justify that delay.
/// </summary>
internal sealed class IdleHeartbeats : IDisposable
{
    /// <summary>With at most this many nodes in the process, they keep their normal heartbeats.</summary>
    public const int FewNodes = 16;

    private static int _nodes;

    private readonly RaftNodeOptions _options;

    public IdleHeartbeats(RaftNodeOptions options)
    {
        _options = options;
        if (IsReal(options))
            Interlocked.Increment(ref _nodes);
    }

    /// <summary>The idle heartbeat interval that a node with these options has among many nodes.</summary>
    public static TimeSpan IntervalOf(RaftNodeOptions options) =>
        IsReal(options) && options.Raft.IdleHeartbeatInterval == TimeSpan.Zero
            ? 2 * options.Raft.ElectionTimeout : options.Raft.IdleHeartbeatInterval;

    /// <summary>Called periodically, under the consensus lock.</summary>
    public void Update(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (Volatile.Read(ref _nodes) > FewNodes && server.Options.IdleHeartbeatInterval != IntervalOf(_options))
            server.Options = server.Options with { IdleHeartbeatInterval = IntervalOf(_options) };
    }

    public void Dispose()
    {
        if (IsReal(_options))
            Interlocked.Decrement(ref _nodes);
    }

    // Whether a node uses the real disk and clock. Other nodes are left out, because a test cluster must behave the
    // same however many other tests run.
    private static bool IsReal(RaftNodeOptions options) => options is { Disk: null, TimeProvider: BootClock };
}
