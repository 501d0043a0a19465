using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Deletes stream entries that may still be pending in consumer groups. KEEPREF leaves them in the pending lists,
/// DELREF removes them there too, and ACKED deletes only entries that all groups have read and acknowledged.
/// </summary>
internal static class StreamDeletion
{
    /// <summary>Parses KEEPREF, DELREF or ACKED. Returns false for any other word.</summary>
    public static bool TryParse(CommandArgs args, int index, out StreamReferences references)
    {
        references = args.Is(index, "delref"u8) ? StreamReferences.Delete
            : args.Is(index, "acked"u8) ? StreamReferences.Acknowledged
            : StreamReferences.Keep;
        return references != StreamReferences.Keep || args.Is(index, "keepref"u8);
    }

    /// <summary>Trims the oldest entries and returns their number.</summary>
    public static long Trim(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, in StreamTrim rule)
    {
        if (rule.References == StreamReferences.Keep)
            return stream.Trim(rule, removed: null, context.Version);
        List<StreamId> removed = [];
        long count = stream.Trim(rule, removed, context.Version);

        // Redis replicas get a trim as the stream's new length, which removes only the oldest entries. So also report
        // DELREF's changes to the pending lists, and each deletion of ACKED, which may have skipped older entries.
        foreach (StreamId id in removed)
        {
            if (rule.References == StreamReferences.Delete)
                RemovePendingReferences(context, key, stream, id);
            else
                context.Step.Effects?.OnStreamEntryDeleted(id);
        }

        return count;
    }

    /// <summary>Deletes an entry if it exists. Returns false if the policy forbids it.</summary>
    public static bool TryDelete(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamId id,
        StreamReferences references, out bool isDeleted)
    {
        isDeleted = false;
        if (references == StreamReferences.Acknowledged && !stream.IsAcknowledged(id))
            return false;
        if (references == StreamReferences.Delete)
            RemovePendingReferences(context, key, stream, id);
        isDeleted = stream.Delete(id);
        if (isDeleted)
            context.Step.Effects?.OnStreamEntryDeleted(id);
        return true;
    }

    private static void RemovePendingReferences(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream,
        StreamId id)
    {
        foreach (StreamGroup group in stream.Groups)
        {
            if (group.Acknowledge(id))
                context.Step.Effects?.OnPendingEntryDropped(key, group, id);
        }
    }
}
