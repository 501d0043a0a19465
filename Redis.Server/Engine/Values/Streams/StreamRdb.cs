using System.Buffers.Binary;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>What bugs of earlier releases have left in a stream of a snapshot.</summary>
[Flags]
internal enum StreamFaults
{
    None = 0,
    PendingLists = 1 << 0,
    EmptyNodes = 1 << 1,
}

/// <summary>
/// Reads and writes streams in RDB files and DUMP payloads. All of Redis's formats are read. Files are written in Redis
/// 7.0's format, and DUMP payloads in the oldest format that can hold all the state.
/// </summary>
internal static class StreamRdb
{
    private const int IdLength = 16;

    // Each format adds to the one before it.
    private const RdbType OldestFormat = RdbType.StreamListPacks;
    private const RdbType FormatWithActiveTimes = RdbType.StreamListPacks3;
    private const RdbType FormatWithProducers = RdbType.StreamListPacks4;
    private const RdbType FormatWithReleasedEntries = RdbType.StreamListPacks5;

    /// <summary>
    /// Writes the stream one part per enumeration step, so that a large stream does not block the apply thread. The
    /// yielded values have no meaning.
    /// </summary>
    public static IEnumerable<bool> Write(StreamValue stream, RdbType type, RdbOutput output)
    {
        output.Length((ulong)stream.NodeCount);
        for (IdPosition node = stream.Nodes.First; !stream.Nodes.IsNone(node); node = stream.Nodes.Next(node))
        {
            WriteNode(stream.Nodes, node, output);
            yield return true;
        }

        output.Length((ulong)stream.Count);
        WriteIdAsLengths(output, stream.LastId);
        WriteIdAsLengths(output, stream.FirstId);
        WriteIdAsLengths(output, stream.MaxDeletedId);
        output.Length((ulong)stream.EntriesAdded);
        output.Length((ulong)stream.Groups.Count);
        foreach (StreamGroup group in stream.Groups)
        {
            WriteGroupHeader(group, output);
            for (StreamGroup.PendingCursor cursor = group.Pending(StreamId.Min, StreamId.Max); cursor.MoveNext();)
            {
                WritePendingEntry(cursor.Current, output);
                yield return true;
            }

            foreach (bool step in WriteOwners(group, type, output))
                yield return step;
        }

        if (type >= FormatWithProducers)
            WriteProducers(stream.Producers ?? new StreamProducers(new MemoryCounter()), output);
    }

    private static void WriteGroupHeader(StreamGroup group, RdbOutput output)
    {
        output.String(group.Name);
        WriteIdAsLengths(output, group.LastDeliveredId);
        output.Length(unchecked((ulong)group.EntriesRead));
        output.Length((ulong)group.PendingCount);
    }

    private static void WritePendingEntry(PendingEntry entry, RdbOutput output)
    {
        WriteRaw(output, entry.Id);
        output.Int64LittleEndian(entry.DeliveryTime);
        output.Length((ulong)entry.DeliveryCount);
    }

    /// <summary>Writes each consumer with the ids of its pending entries, and the released entries.</summary>
    /// <remarks>
    /// A released entry is pending but has no consumer, because XNACK gave it back. Only the newest format has a
    /// section for such entries. In older formats they are assigned to the consumer with the empty name. If the group
    /// has no such consumer, a placeholder is written.
    /// </remarks>
    private static IEnumerable<bool> WriteOwners(StreamGroup group, RdbType type, RdbOutput output)
    {
        List<StreamId> released = group.GetReleased();
        bool hasReleasedSection = type >= FormatWithReleasedEntries;
        bool addsPlaceholder = !hasReleasedSection && StreamSupplement.NeedsPlaceholderConsumer(group);
        output.Length((ulong)(group.Consumers.Count + (addsPlaceholder ? 1 : 0)));
        if (addsPlaceholder)
            WritePlaceholderConsumer(released, output);

        foreach (StreamConsumer consumer in group.Consumers)
        {
            WriteNameAndTimes(consumer, type, output);
            bool ownsReleased = !hasReleasedSection && consumer.Name.IsEmpty;
            output.Length((ulong)(consumer.PendingCount + (ownsReleased ? released.Count : 0)));
            StreamGroup.PendingCursor cursor = group.PendingOf(consumer, StreamId.Min, StreamId.Max);
            while (cursor.MoveNext())
            {
                WriteRaw(output, cursor.Current.Id);
                yield return true;
            }

            if (ownsReleased)
                WriteRaw(output, released);
        }

        if (hasReleasedSection)
        {
            output.Length((ulong)released.Count);
            WriteRaw(output, released);
        }
    }

    private static void WriteNameAndTimes(StreamConsumer consumer, RdbType type, RdbOutput output)
    {
        output.String(consumer.Name);
        output.Int64LittleEndian(consumer.SeenTime);
        if (type >= FormatWithActiveTimes)
            output.Int64LittleEndian(consumer.ActiveTime);
    }

    /// <summary>
    /// Writes the deduplication state of XADD IDMP: the limits on the age and the number of idempotency ids; each
    /// producer's name, with its idempotency ids and their entry ids; and the counts of added ids and of duplicates.
    /// </summary>
    public static void WriteProducers(StreamProducers producers, RdbOutput output)
    {
        output.Length((ulong)producers.Duration);
        output.Length((ulong)producers.MaxSize);
        List<(byte[] Name, List<IdPosition> Places)> byName = producers.ByName();
        output.Length((ulong)byName.Count);
        foreach ((byte[] name, List<IdPosition> places) in byName)
        {
            output.String(name);
            output.Length((ulong)places.Count);
            foreach (IdPosition place in places)
            {
                output.String(producers.All.ValueAt(place).Id);
                WriteIdAsLengths(output, producers.All.IdAt(place));
            }
        }

        output.Length((ulong)producers.Added);
        output.Length((ulong)producers.Duplicates);
    }

    public static void ReadProducers(RdbInput input, StreamProducers producers)
    {
        long duration = (long)Math.Clamp(input.ReadLength(), 1, StreamProducers.MaxDuration);
        long maxSize = (long)Math.Clamp(input.ReadLength(), 1, StreamProducers.MaxSizeLimit);
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            byte[] name = input.ReadString();
            for (ulong ids = input.ReadLength(); ids > 0; ids--)
            {
                byte[] id = input.ReadString();
                producers.TryLoad(ReadIdAsLengths(input), new StreamProducers.IdempotencyRecord(name, id));
            }
        }

        producers.Load(duration, maxSize, added: (long)input.ReadLength(), duplicates: (long)input.ReadLength());
    }

    /// <summary>
    /// Reads a stream of the given RDB type. Older releases do not keep the deduplication state of XADD IDMP. That
    /// state is therefore discarded until all members support <see cref="GroupVersion.Redis88"/>.
    /// </summary>
    public static StreamValue Read(
        RdbInput input, RdbType type, int groupVersion, bool mayRepair, out StreamFaults faults)
    {
        faults = StreamFaults.None;
        StreamValue stream = new();
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            if (ReadNode(input, stream, mayBeEmpty: mayRepair).IsEmpty)
                faults |= StreamFaults.EmptyNodes;
        }

        _ = input.ReadLength(); // the entry count, already known from the nodes
        stream.LastId = ReadIdAsLengths(input);
        stream.UpdateFirstId();
        stream.EntriesAdded = stream.Count;
        if (type != OldestFormat)
        {
            _ = ReadIdAsLengths(input); // the first entry's id
            stream.MaxDeletedId = ReadIdAsLengths(input);
            stream.EntriesAdded = (long)input.ReadLength();
        }

        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            if (ReadGroup(input, type, stream, mayRepair))
                faults |= StreamFaults.PendingLists;
        }

        if (type >= FormatWithProducers)
        {
            ReadProducers(input, groupVersion < GroupVersion.Redis88 ? new StreamProducers(new MemoryCounter())
                : stream.GetOrCreateProducers());
            stream.DropDefaultProducers();
        }

        return stream;
    }

    /// <summary>
    /// Writes a nameless placeholder consumer for released entries, since Redis 7.0 requires every pending entry to
    /// have an owner.
    /// </summary>
    private static void WritePlaceholderConsumer(List<StreamId> released, RdbOutput output)
    {
        output.String(default); // the name
        output.Int64LittleEndian(0); // the seen time
        output.Length((ulong)released.Count);
        WriteRaw(output, released);
    }

    private static void WriteRaw(RdbOutput output, List<StreamId> ids)
    {
        foreach (StreamId id in ids)
            WriteRaw(output, id);
    }

    private static void WriteNode(IdTable<StreamNode> nodes, IdPosition at, RdbOutput output)
    {
        Span<byte> id = stackalloc byte[IdLength];
        Encode(nodes.IdAt(at), id);
        output.String(id);
        output.String(nodes.ValueAt(at).Pack.Bytes);
    }

    private static StreamNode ReadNode(RdbInput input, StreamValue stream, bool mayBeEmpty)
    {
        byte[] id = input.ReadString();
        if (id.Length != IdLength)
            throw input.CorruptionError("The id of a stream's node has another length than 16");
        if (!ListPack.TryLoad(input.ReadListPack(), out ListPack pack) || !StreamNode.IsValid(pack, mayBeEmpty))
            throw input.CorruptionError("A node of a stream is damaged");
        if (!stream.TryLoadNode(Decode(id), pack))
            throw input.CorruptionError("A stream has a node twice");
        return new StreamNode(pack, generation: 0);
    }

    /// <summary>Returns whether the group has been repaired.</summary>
    private static bool ReadGroup(RdbInput input, RdbType type, StreamValue stream, bool mayRepair)
    {
        byte[] name = input.ReadString();
        StreamId last = ReadIdAsLengths(input);
        long read = type == OldestFormat ? stream.EntriesReadAt(last) : unchecked((long)input.ReadLength());
        StreamGroup group = stream.AddGroup(name, last, read)
            ?? throw input.CorruptionError("A stream has a group twice");

        // No snapshot has the newest format, whose released entries a repair would take for ownerless ones.
        bool hasReleasedSection = type >= FormatWithReleasedEntries;
        PendingListReader pending = new(input, group, mayRepair && !hasReleasedSection);
        pending.ReadEntries();
        for (ulong left = input.ReadLength(); left > 0; left--)
            pending.ReadIdsOf(ReadConsumer(input, type, group));
        for (ulong left = hasReleasedSection ? input.ReadLength() : 0; left > 0; left--)
        {
            if (!group.TryLoadReleased(ReadRaw(input)))
                throw input.CorruptionError("An entry that was given back is not pending, or a consumer has it");
        }

        pending.Finish();
        return pending.HasRepaired;
    }

    private static StreamConsumer ReadConsumer(RdbInput input, RdbType type, StreamGroup group)
    {
        byte[] name = input.ReadString();
        long seen = input.ReadInt64LittleEndian();
        StreamConsumer consumer = group.AddConsumer(name, seen)
            ?? throw input.CorruptionError("A group has a consumer twice");
        consumer.ActiveTime = type >= FormatWithActiveTimes ? input.ReadInt64LittleEndian() : seen;
        return consumer;
    }

    /// <summary>Writes an id as two numbers in RDB's variable-size length encoding.</summary>
    private static void WriteIdAsLengths(RdbOutput output, StreamId id)
    {
        output.Length(id.Milliseconds);
        output.Length(id.Sequence);
    }

    private static StreamId ReadIdAsLengths(RdbInput input)
    {
        ulong milliseconds = input.ReadLength();
        return new StreamId(milliseconds, input.ReadLength());
    }

    public static void WriteRaw(RdbOutput output, StreamId id)
    {
        Span<byte> bytes = stackalloc byte[IdLength];
        Encode(id, bytes);
        output.Raw(bytes);
    }

    public static StreamId ReadRaw(RdbInput input)
    {
        Span<byte> bytes = stackalloc byte[IdLength];
        input.ReadExactly(bytes);
        return Decode(bytes);
    }

    private static void Encode(StreamId id, Span<byte> to)
    {
        BinaryPrimitives.WriteUInt64BigEndian(to, id.Milliseconds);
        BinaryPrimitives.WriteUInt64BigEndian(to[8..], id.Sequence);
    }

    private static StreamId Decode(ReadOnlySpan<byte> from) =>
        new(BinaryPrimitives.ReadUInt64BigEndian(from), BinaryPrimitives.ReadUInt64BigEndian(from[8..]));
}
