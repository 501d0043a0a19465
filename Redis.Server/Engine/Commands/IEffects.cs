using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Records what commands change, so that a Redis replica or the target of a slot migration can replay the changes. A
/// command calls the On… methods for changes that cannot be derived from its arguments and the resulting values.
/// </summary>
internal interface IEffects
{
    void BeginEntry();

    void EndEntry();

    /// <summary>Runs a command, and records what it changed.</summary>
    void Run(Command command, CommandArgs args);

    /// <summary>SPOP has removed this member.</summary>
    void OnMemberPopped(PackedElement member);

    /// <summary>A stream entry was delivered to a consumer, for the first time or again.</summary>
    void OnDelivered(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>A consumer has released a pending stream entry (XNACK).</summary>
    void OnReleased(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer,
        long deliveries);

    /// <summary>
    /// A stream entry was deleted. It may not have been the oldest, so a trim cannot reproduce the deletion.
    /// </summary>
    void OnStreamEntryDeleted(StreamId id);

    /// <summary>A deleted stream entry was removed from the pending list.</summary>
    void OnPendingEntryDropped(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>The last delivered id of the consumer group has advanced.</summary>
    void OnGroupAdvanced(ReadOnlySpan<byte> key, StreamGroup group);

    /// <summary>A consumer was created implicitly, by the first command that named it.</summary>
    void OnConsumerCreated(ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<byte> consumer);

    /// <summary>The stream of changes has appended an event.</summary>
    void OnChangeAppended(ReadOnlySpan<byte> key, StreamId id, CommandArgs fields);

    /// <summary>The stream of changes was trimmed to a length.</summary>
    void OnChangesTrimmed(ReadOnlySpan<byte> key, long length);
}
