namespace Redis.Server.Engine;

/// <summary>
/// Says what commands do, for those who repeat it elsewhere. Commands tell what their arguments and the changed keys do not
/// show.
/// </summary>
internal interface IEffects
{
    /// <summary>An entry begins.</summary>
    void BeginEntry();

    /// <summary>It ends.</summary>
    void EndEntry();

    /// <summary>Runs a command, and says what it has changed.</summary>
    void Run(Command command, CommandArgs args);

    /// <summary>SPOP has drawn this member.</summary>
    void Picked(PackedElement member);

    /// <summary>A consumer has got a pending entry, or has got it once more.</summary>
    void Delivered(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>A consumer has given an entry back.</summary>
    void GivenBack(ReadOnlySpan<byte> key, StreamGroup group, StreamId id, ReadOnlySpan<byte> consumer, long deliveries);

    /// <summary>An entry was deleted, and there may be others before it.</summary>
    void Removed(StreamId id);

    /// <summary>An entry that is no more is pending no longer.</summary>
    void Dropped(ReadOnlySpan<byte> key, StreamGroup group, StreamId id);

    /// <summary>The group has read further.</summary>
    void HasRead(ReadOnlySpan<byte> key, StreamGroup group);

    /// <summary>A consumer was made by the command that named it first.</summary>
    void Appeared(ReadOnlySpan<byte> key, StreamGroup group, ReadOnlySpan<byte> consumer);
}
