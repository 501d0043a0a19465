using System.Globalization;
using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Serializes a stream in three forms: as RDB, as the commands that rebuild it, and as input to a digest.
/// </summary>
internal sealed class StreamSerializer : ValueSerializer<StreamValue>
{
    public static StreamSerializer Instance { get; } = new();

    public override ReadOnlySpan<byte> Name => "stream"u8;

    /// <summary>Redis 7.0 knows neither idempotent producers nor released entries.</summary>
    public static bool FitsRedis70(StreamValue stream) => stream.Producers is null && !HasReleased(stream);

    /// <summary>
    /// Selects Redis 7.0's format (StreamListPacks2). Only a DUMP or an export may need a newer one: StreamListPacks4
    /// for the state of idempotent producers, and StreamListPacks5 for pending entries that XNACK has released.
    /// </summary>
    protected override RdbType TypeOf(StreamValue value, RdbDialect dialect) =>
        !dialect.IsDump && !dialect.HasStreamState ? RdbType.StreamListPacks2
        : HasReleased(value) ? RdbType.StreamListPacks5
        : value.Producers is null ? RdbType.StreamListPacks2
        : RdbType.StreamListPacks4;

    protected override IEnumerable<bool> Write(StreamValue value, RdbDialect dialect, RdbOutput output) =>
        StreamRdb.Write(value, TypeOf(value, dialect), output);

    /// <summary>
    /// Writes the commands that recreate the stream. Returns null if the stream is empty, or has idempotent producers
    /// or released entries.
    /// </summary>
    protected override IEnumerable<bool>? Rebuild(StreamValue value, byte[] key, RespWriter output) =>
        value.Count > 0 && FitsRedis70(value) ? WriteStream(key, (StreamValue)value.Freeze(), output) : null;

    protected override void Digest(StreamValue value, RedisDigest digest)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        // 6 is Redis's type number for a stream (OBJ_STREAM).
        digest.Append(6);
        for (StreamCursor at = value.Range(StreamId.Min, StreamId.Max); at.MoveNext();)
        {
            digest.Append(Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture,
                $"{at.Id.Milliseconds}.{at.Id.Sequence}")));
            while (at.MoveNextField())
            {
                digest.Append(at.Field.AsText(scratch));
                digest.Append(at.Value.AsText(scratch));
            }
        }
    }

    /// <summary>Whether any pending entry has no owner, because its consumer released it with XNACK.</summary>
    private static bool HasReleased(StreamValue stream) => stream.Groups.Any(static group => group.ReleasedCount > 0);

    private static IEnumerable<bool> WriteStream(byte[] key, StreamValue stream, RespWriter output)
    {
        ValueCommands.Delete(key, output);
        StreamId from = StreamId.Min;
        StreamId[] placeholders = FindPendingWithoutEntry(stream);
        int added = 0;
        while (WriteEntries(key, stream, ref from, placeholders, ref added, output))
            yield return true;

        foreach (StreamGroup group in stream.Groups)
        {
            output.ArrayHeader(7);
            output.BulkString("XGROUP"u8);
            output.BulkString("CREATE"u8);
            output.BulkString(key);
            output.BulkString(group.Name);
            output.StreamId(group.LastDeliveredId);
            output.BulkString("ENTRIESREAD"u8);
            output.BulkInteger(group.EntriesRead);
            foreach (StreamConsumer consumer in group.Consumers)
            {
                output.ArrayHeader(5);
                output.BulkString("XGROUP"u8);
                output.BulkString("CREATECONSUMER"u8);
                output.BulkString(key);
                output.BulkString(group.Name);
                output.BulkString(consumer.Name);
            }

            for (StreamGroup.PendingCursor cursor = group.Pending(StreamId.Min, StreamId.Max); cursor.MoveNext();)
            {
                WritePending(key, group, cursor.Current, output);
                if (output.Length >= ValueCommands.PieceBytes)
                    yield return true;
            }
        }

        foreach (StreamId id in placeholders)
        {
            output.ArrayHeader(3);
            output.BulkString("XDEL"u8);
            output.BulkString(key);
            output.StreamId(id);
            if (output.Length >= ValueCommands.PieceBytes)
                yield return true;
        }

        output.ArrayHeader(7);
        output.BulkString("XSETID"u8);
        output.BulkString(key);
        output.StreamId(stream.LastId);
        output.BulkString("ENTRIESADDED"u8);
        output.BulkInteger(stream.EntriesAdded);
        output.BulkString("MAXDELETEDID"u8);
        output.StreamId(stream.MaxDeletedId);
    }

    /// <summary>
    /// Finds the ids that are pending although their entries were trimmed or deleted. XCLAIM can make only an existing
    /// entry pending, so each of these ids is added as an empty placeholder entry, claimed, and deleted again.
    /// </summary>
    private static StreamId[] FindPendingWithoutEntry(StreamValue stream)
    {
        SortedSet<StreamId> gone = [];
        // If the stream still has every entry that was ever added, there is nothing to find.
        foreach (StreamGroup group in stream.EntriesAdded == stream.Count ? [] : stream.Groups)
        {
            for (StreamGroup.PendingCursor cursor = group.Pending(StreamId.Min, StreamId.Max); cursor.MoveNext();)
            {
                if (!stream.Contains(cursor.Current.Id))
                    gone.Add(cursor.Current.Id);
            }
        }

        return [.. gone];
    }

    /// <summary>
    /// Writes the next piece of XADD commands, merging entries and placeholders in id order. <paramref name="from"/> is
    /// the next entry id, and <paramref name="added"/> counts the placeholders written. Returns false once all are
    /// written.
    /// </summary>
    private static bool WriteEntries(
        byte[] key, StreamValue stream, ref StreamId from, StreamId[] placeholders, ref int added, RespWriter output)
    {
        for (StreamCursor cursor = stream.Range(from, StreamId.Max); cursor.MoveNext();)
        {
            while (added < placeholders.Length && placeholders[added] < cursor.Id
                && output.Length < ValueCommands.PieceBytes)
            {
                WritePlaceholder(key, placeholders[added++], output);
            }

            if (output.Length >= ValueCommands.PieceBytes)
            {
                from = cursor.Id;
                return true;
            }

            output.ArrayHeader(3 + (2 * cursor.FieldCount));
            output.BulkString("XADD"u8);
            output.BulkString(key);
            output.StreamId(cursor.Id);
            while (cursor.MoveNextField())
            {
                output.BulkString(cursor.Field);
                output.BulkString(cursor.Value);
            }

            from = cursor.Id.TryNext(out StreamId next) ? next : StreamId.Max;
        }

        while (added < placeholders.Length && output.Length < ValueCommands.PieceBytes)
            WritePlaceholder(key, placeholders[added++], output);

        return added < placeholders.Length;
    }

    private static void WritePlaceholder(byte[] key, StreamId id, RespWriter output)
    {
        output.ArrayHeader(5);
        output.BulkString("XADD"u8);
        output.BulkString(key);
        output.StreamId(id);
        output.BulkString(""u8);
        output.BulkString(""u8);
    }

    private static void WritePending(byte[] key, StreamGroup group, in PendingEntry pending, RespWriter output)
    {
        output.ArrayHeader(12);
        output.BulkString("XCLAIM"u8);
        output.BulkString(key);
        output.BulkString(group.Name);
        output.BulkString(pending.ConsumerName);
        output.BulkString("0"u8);
        output.StreamId(pending.Id);
        output.BulkString("TIME"u8);
        output.BulkInteger(pending.DeliveryTime);
        output.BulkString("RETRYCOUNT"u8);
        output.BulkInteger(pending.DeliveryCount);
        output.BulkString("FORCE"u8);
        output.BulkString("JUSTID"u8);
    }
}
