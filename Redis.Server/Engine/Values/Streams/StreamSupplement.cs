using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Stores the stream state that Redis 7.0's RDB format lacks, in an auxiliary field before the stream's key. That state
/// is the released entries (pending entries that XNACK has left without an owner) and the deduplication state of XADD
/// IDMP producers.
/// </summary>
/// <remarks>
/// The field first lists the consumer groups that ever released an entry. Each has its name, a flag for a placeholder
/// consumer, and the released ids in order. Then a flag says whether the producers' state follows. Last come each
/// group's latest release number and those of its ids, which releases before 0.10.0 neither write nor read.
/// </remarks>
internal sealed class StreamSupplement
{
    private byte[]? _unappliedField;

    /// <summary>
    /// Whether a placeholder consumer must be written. Redis 7.0's format requires an owner for every pending entry, so
    /// released entries are saved under the consumer whose name is empty. A placeholder is needed if the group has no
    /// such consumer.
    /// </summary>
    public static bool NeedsPlaceholderConsumer(StreamGroup group) =>
        group.ReleasedCount > 0 && group.FindConsumer(default) is null;

    /// <summary>Writes the field if the stream needs one. Call it before writing the key.</summary>
    public static void Write(StreamValue stream, RdbOutput output)
    {
        StreamGroup[] groups = [.. stream.Groups.Where(static group => group.LastReleaseSequence > 0)];
        if (groups.Length == 0 && stream.Producers is null)
            return;
        using RdbOutput field = new(compress: false);
        using RdbOutput sequences = new(compress: false);
        field.Length((ulong)groups.Length);
        foreach (StreamGroup group in groups)
        {
            field.String(group.Name);
            field.Byte((byte)(NeedsPlaceholderConsumer(group) ? 1 : 0));
            field.Length((ulong)group.ReleasedCount);
            sequences.Length((ulong)group.LastReleaseSequence);
            foreach ((long sequence, StreamId id) in group.GetReleases())
            {
                StreamRdb.WriteRaw(field, id);
                sequences.Length((ulong)sequence);
            }
        }

        field.Byte((byte)(stream.Producers is null ? 0 : 1));
        if (stream.Producers is not null)
            StreamRdb.WriteProducers(stream.Producers, field);
        field.Raw(sequences.Written);
        RdbFile.WriteField(output, RdbFile.StreamSupplementField, field.Written);
    }

    /// <summary>Holds the field's content until the next value has been read.</summary>
    public void Read(byte[] field) => _unappliedField = field;

    /// <summary>
    /// Applies the field from <see cref="Read"/>, if there was one, to the stream that was just loaded.
    /// </summary>
    public void ApplyTo(in RedisValue value, bool restoresSequences)
    {
        if (_unappliedField is null)
            return;
        StreamValue stream = value.Object as StreamValue
            ?? throw new RdbFormatException("What belongs to a stream stands before another value");
        RdbInput input = new(_unappliedField, _unappliedField.Length);
        _unappliedField = null;
        List<StreamGroup> groups = [];
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            StreamGroup group = stream.FindGroup(input.ReadString())
                ?? throw input.CorruptionError("Entries were given back to a group that the stream does not have");
            groups.Add(group);
            bool hasPlaceholder = input.ReadByte() == 1;
            for (ulong ids = input.ReadLength(); ids > 0; ids--)
            {
                StreamId id = StreamRdb.ReadRaw(input);
                if (!group.TryFindPending(id, out PendingEntry pending))
                    throw input.CorruptionError("An entry that was given back is not pending");
                group.ReleaseEntry(id, pending.DeliveryCount);
            }

            if (hasPlaceholder && group.FindConsumer(default) is { } owner)
                group.RemoveConsumer(owner);
        }

        if (input.ReadByte() == 1)
            StreamRdb.ReadProducers(input, stream.GetOrCreateProducers());
        if (!restoresSequences || input.IsAtEnd)
            return;

        foreach (StreamGroup group in groups)
            ReadSequences(input, group);
    }

    private static void ReadSequences(RdbInput input, StreamGroup group)
    {
        long last = (long)input.ReadLength();
        group.RenumberReleases(_ => (long)input.ReadLength(), last);
    }
}
