using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Decides whether this shard group serves a request's keys. The check runs when the request is applied, because a slot
/// may have moved to another group since the request was received.
/// </summary>
internal interface ISlotRules
{
    /// <summary>The error reply with which the last request was refused; empty if it was admitted.</summary>
    byte[] LastRefusal { get; }

    /// <summary>Clears what was recorded about the previous request. Called before each log entry or read.</summary>
    void BeginRequest();

    /// <summary>
    /// Returns true if this group may run the command. Otherwise writes an error reply, such as MOVED.
    /// </summary>
    bool Admits(Command command, CommandArgs args);

    /// <summary>Like <see cref="Admits"/>, for all commands of a transaction, given as RESP frames.</summary>
    bool AdmitsAll(ReadOnlySpan<byte> frames);

    /// <summary>The error for a blocked command whose keys this group no longer serves, or null.</summary>
    string? RefusalOf(BlockedClient client);

    /// <summary>The error for a subscription to shard channels that this group does not serve, or null.</summary>
    string? RefusalOfChannels(IReadOnlyList<byte[]> channels);

    /// <summary>The error for a script's call on keys that this group does not serve, or null.</summary>
    string? RefusalInScript(Command command, CommandArgs args);

    /// <summary>Whether the key's slot is moving from this group to another.</summary>
    bool IsMigrating(ReadOnlySpan<byte> key);

    /// <summary>Whether the key's slot is not moving, to or from this group. Only such a key may be evicted.</summary>
    bool IsSettled(ReadOnlySpan<byte> key);
}
