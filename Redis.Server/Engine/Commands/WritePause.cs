using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// CLIENT PAUSE as the log has it. A node that knows of a pause holds its clients' writes back, so a write that follows
/// the pause in the log comes from one that did not know, and is refused. The properties are thread-safe.
/// </summary>
internal sealed class WritePause : ISnapshotPart
{
    /// <summary>The deadline of CLIENT UNPAUSE.</summary>
    public const long Ended = 0;

    private const string Field = "raft-pause";
    private const byte Format = 1;

    public static ReadOnlySpan<byte> Error => "TRYAGAIN Writes are paused, and the request has had no effect"u8;

    /// <summary>The cluster time at which the last pause ends.</summary>
    public long Until { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Orders the commands, because that of a node which was cut off may arrive after later ones.</summary>
    public long Stamp { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>The part of an entry that follows its kind.</summary>
    public static byte[] Encode(long until, long stamp) => new ByteBuilder().Put(until).Put(stamp).ToArray();

    public void Apply(ReadOnlySpan<byte> encoded)
    {
        ByteReader reader = new(encoded, 0);
        long until = reader.Long(), stamp = reader.Long();
        if (stamp < Stamp)
            return;

        // As in Redis, overlapping pauses combine to the later deadline.
        Until = until == Ended ? Ended : Math.Max(Until, until);
        Stamp = stamp;
    }

    public void Save(RdbExtras extras)
    {
        if (Stamp != 0)
            extras.Add(Field, [Format, .. Encode(Until, Stamp)]);
    }

    public void Restore(RdbExtras extras)
    {
        Until = Ended;
        Stamp = 0;
        if (extras.Find(Field) is not { } saved)
            return;
        if (saved is not [Format, ..])
            throw new FormatException($"{Field} has an unknown format");

        Apply(saved.AsSpan(1));
    }
}
