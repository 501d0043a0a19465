namespace Raft.Core.Tests.Harness;

/// <summary>What a node does to its disk.</summary>
internal enum Verb
{
    /// <summary>Append <c>Count</c> entries with payloads of about <c>Size</c> bytes.</summary>
    Append,

    /// <summary>Remove the last <c>Count</c> entries, as far as there are.</summary>
    Truncate,

    /// <summary>
    /// Take a snapshot that covers all but the last <c>Count</c> entries; then forget what it covers.
    /// </summary>
    Snapshot,

    /// <summary>Install a received snapshot <c>Count</c> entries ahead of the log, and continue after it.</summary>
    Receive,

    /// <summary>Let the syncer write and sync the buffered entries.</summary>
    Sync,

    /// <summary>The log is idle for long enough to mark its end.</summary>
    Idle,

    /// <summary>Vote for node <c>Count</c> in the next term.</summary>
    Vote,

    /// <summary>Stop and start.</summary>
    Restart,

    /// <summary>The process is killed and started; the machine stays up.</summary>
    Kill,

    /// <summary>From now on the log's background work waits for <see cref="Background"/>.</summary>
    Defer,

    /// <summary>Run waiting work number <c>Count</c>, whose disk step <c>Size</c> fails unless that is 0.</summary>
    Background,

    /// <summary>Free space becomes low, so that the log keeps no spare files; or ample if <c>Count</c> is 0.</summary>
    LowSpace,

    /// <summary>Like <see cref="Snapshot"/>, but the file is only written.</summary>
    BeginSnapshot,

    /// <summary>Commit the snapshot that was begun, which a received one may have overtaken.</summary>
    EndSnapshot,

    /// <summary>Store the first chunk of a snapshot whose transfer is abandoned.</summary>
    BeginReceive,
}

/// <summary>One step of a workload.</summary>
internal readonly record struct Operation(Verb Verb, int Count = 1, int Size = 20)
{
    public override string ToString() => Verb switch
    {
        Verb.Append => $"append {Count}x{Size}",
        Verb.Background => $"{Verb} {Count} failing at {Size}",
        Verb.Truncate or Verb.Snapshot or Verb.BeginSnapshot or Verb.Receive or Verb.Vote or Verb.LowSpace =>
            $"{Verb} {Count}",
        _ => Verb.ToString(),
    };
}
