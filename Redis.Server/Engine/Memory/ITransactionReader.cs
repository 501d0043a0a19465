using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Memory;

/// <summary>Reads the commands of a transaction's entry for the <see cref="MemoryBudget"/>.</summary>
internal interface ITransactionReader
{
    /// <summary>The number of commands, without parsing them.</summary>
    int Count(ReadOnlySpan<byte> payload);

    bool Any(ReadOnlySpan<byte> payload, Predicate<Command> predicate, bool unwrapsOnce = true);

    /// <summary>Visits each command, with any RAFT.ONCE prefix removed.</summary>
    void ForEach(ReadOnlySpan<byte> payload, Action<Command, CommandArgs> visit);
}
