namespace Benchmarks.LibraryBenchmark;

/// <summary>One node of three, on 127.0.0.1, with a durable log and a counter as its state.</summary>
internal interface IPeer
{
    /// <summary>The same for all libraries: a follower campaigns after one to two times this.</summary>
    const int ElectionMilliseconds = 1000;

    /// <summary>The keys among which the loads of <see cref="Plan.MeasuresStore"/> choose.</summary>
    static readonly string[] Accounts = [.. Enumerable.Range(0, 10_000).Select(number => $"account-{number:00000}")];

    static string AnyAccount => Accounts[Random.Shared.Next(Accounts.Length)];

    static readonly Dictionary<string, Func<IPeer>> Libraries = new()
    {
        ["raft"] = () => new RaftPeer(usesLeases: false),
        ["raft-typed"] = () => new RaftPeer(usesLeases: false, new TypedCounter()),
        [$"typed-{Baseline.Suffix}"] = () => new RaftPeer(usesLeases: false, new TypedCounter()),
        ["raft-lease"] = () => new RaftPeer(usesLeases: true),
        ["raft-allocating"] = () => new RaftPeer(usesLeases: false, allocates: true),
        [Baseline.Name] = () => new RaftPeer(usesLeases: false, allocates: true),
        ["raft-store"] = () => new StorePeer(),
        [$"store-{Baseline.Suffix}"] = () => new StorePeer(),
        ["raft-bank"] = () => new BankPeer(),
        ["raft-dictionary"] = () => new DictionaryPeer(),
        [$"dictionary-{Baseline.Suffix}"] = () => new DictionaryPeer(),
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

    /// <summary>
    /// Stores the data for some work, and returns the function that does it once; null if the library cannot. By
    /// default, a plain write of 64 bytes stands for a transaction.
    /// </summary>
    Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload) =>
        Task.FromResult<Func<ValueTask>?>(work is Work.Transfer or Work.Increment ? () => ProposeAsync(payload) : null);

    /// <summary>The heap that an item with a key of 16 characters and a value of 40 bytes takes.</summary>
    double MeasureItemBytes() => double.NaN;

    /// <summary>Answers a command that only this peer knows.</summary>
    Task<object> ExecuteAsync(string[] command) => throw new ArgumentException($"Unknown command {command[0]}.");
}
