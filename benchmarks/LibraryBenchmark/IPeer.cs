namespace Benchmarks.LibraryBenchmark;

/// <summary>One node of three, on 127.0.0.1, with a durable log and a counter as its state.</summary>
internal interface IPeer
{
    /// <summary>The same for all libraries: a follower campaigns after one to two times this.</summary>
    const int ElectionMilliseconds = 1000;

    static readonly Dictionary<string, Func<IPeer>> Libraries = new()
    {
        ["raft"] = () => new RaftPeer(usesLeases: false),
        ["raft-typed"] = () => new RaftPeer(usesLeases: false, new TypedCounter()),
        ["raft-lease"] = () => new RaftPeer(usesLeases: true),
        ["raft-allocating"] = () => new RaftPeer(usesLeases: false, allocates: true),
        [Baseline.Name] = () => new RaftPeer(usesLeases: false, allocates: true),
        ["dotnext"] = () => new DotNextPeer(answersEarly: false),
        ["dotnext-early"] = () => new DotNextPeer(answersEarly: true),
        ["kommander"] = () => new KommanderPeer(),
    };

    /// <summary>Whether a follower forwards proposals to the leader.</summary>
    bool Forwards => false;

    Task StartAsync(int[] ports, int self, string directory);

    ValueTask<bool> IsLeaderAsync();

    /// <summary>Returns when the entry is acknowledged; throws otherwise.</summary>
    ValueTask ProposeAsync(byte[] payload);

    /// <summary>The library's linearizable read.</summary>
    ValueTask ReadAsync();
}
