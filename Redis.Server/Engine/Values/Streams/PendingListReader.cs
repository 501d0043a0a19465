using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Reads the pending entries of a group, and then the ids that each consumer owns.</summary>
/// <remarks>
/// Releases up to 0.8.0 could insert a claimed id too far back in one of these lists, where no search found it. In
/// their snapshots an id may thus be listed twice, by a consumer alone, or by the group alone. A repair follows the
/// group's list, and depends only on the file.
/// </remarks>
internal sealed class PendingListReader(RdbInput input, StreamGroup group, bool mayRepair)
{
    // Of two consumers that list an id, the one that has it in order is its owner. So these are assigned last.
    private readonly List<(StreamId Id, StreamConsumer Consumer)> _outOfOrder = [];
    private StreamConsumer? _consumerWithLeftover;

    public bool HasRepaired { get; private set; }

    public void ReadEntries()
    {
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            StreamId id = StreamRdb.ReadRaw(input);
            long time = input.ReadInt64LittleEndian();
            if (!group.TryLoadPending(id, time, unchecked((long)input.ReadLength())))
                RepairOrThrow("A group has a pending entry twice");
        }
    }

    public void ReadIdsOf(StreamConsumer consumer)
    {
        StreamId highest = StreamId.Min;
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            StreamId id = StreamRdb.ReadRaw(input);
            if (mayRepair && id < highest)
            {
                _outOfOrder.Add((id, consumer));
                continue;
            }

            highest = id;
            Assign(id, consumer);
        }
    }

    /// <summary>Ensures that each pending entry belongs to a consumer, or is released.</summary>
    public void Finish()
    {
        foreach ((StreamId id, StreamConsumer consumer) in _outOfOrder)
            Assign(id, consumer);

        int accountedFor = group.ReleasedCount + group.Consumers.Sum(static consumer => consumer.PendingCount);
        if (accountedFor == group.PendingCount)
            return;

        RepairOrThrow("A pending entry of a group is no consumer's");

        // The nameless consumer may be a placeholder, which is removed with its entries.
        StreamConsumer? owner = group.Consumers.Prepend(_consumerWithLeftover)
            .FirstOrDefault(static consumer => consumer is { Name.IsEmpty: false });
        for (StreamGroup.PendingCursor at = group.Pending(StreamId.Min, StreamId.Max); at.MoveNext();)
            _ = owner is null ? group.TryLoadReleased(at.Current.Id) : group.TryLoadOwner(at.Current.Id, owner);
    }

    private void Assign(StreamId id, StreamConsumer consumer)
    {
        if (group.TryLoadOwner(id, consumer))
            return;

        RepairOrThrow("A consumer has a pending entry that its group does not have, or another consumer has");
        _consumerWithLeftover ??= consumer;
    }

    private void RepairOrThrow(string fault)
    {
        if (!mayRepair)
            throw input.CorruptionError(fault);

        HasRepaired = true;
    }
}
