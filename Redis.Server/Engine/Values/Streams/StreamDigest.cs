namespace Redis.Server.Engine.Values;

/// <summary>Adds a stream to the digest.</summary>
internal static class StreamDigest
{
    /// <summary>
    /// Adds up to <paramref name="count"/> entries to the digest, and returns about how many bytes were hashed.
    /// <paramref name="next"/> is the id at which to continue; null at the end.
    /// </summary>
    public static int AddEntries(ref Digest digest, StreamValue stream, StreamId first, int count, out StreamId? next)
    {
        long bytes = 0;
        StreamCursor cursor = stream.Range(first, StreamId.Max);
        for (; count > 0 && cursor.MoveNext(); count--)
        {
            Add(ref digest, cursor.Id);
            digest.Add(cursor.FieldCount);
            while (cursor.MoveNextField())
                bytes += (long)digest.Add(cursor.Field) + digest.Add(cursor.Value) + Digest.ItemCost;
        }

        next = count == 0 && cursor.Id.TryNext(out StreamId following) ? following : null;
        return int.CreateSaturating(bytes);
    }

    public static void AddMetadata(ref Digest digest, StreamValue stream)
    {
        Add(ref digest, stream.LastId);
        Add(ref digest, stream.MaxDeletedId);
        digest.Add(stream.EntriesAdded);
        foreach (StreamGroup group in stream.Groups)
            Add(ref digest, group);
        if (stream.Producers is not null)
            Add(ref digest, stream.Producers);
    }

    private static void Add(ref Digest digest, StreamProducers producers)
    {
        digest.Add(producers.Duration);
        digest.Add(producers.MaxSize);
        digest.Add(producers.Added);
        digest.Add(producers.Duplicates);
        for (IdPosition at = producers.All.First; !producers.All.IsNone(at); at = producers.All.Next(at))
        {
            Add(ref digest, producers.All.IdAt(at));
            digest.Add(producers.All.ValueAt(at).Producer);
            digest.Add(producers.All.ValueAt(at).Id);
        }
    }

    private static void Add(ref Digest digest, StreamGroup group)
    {
        digest.Add(group.Name);
        Add(ref digest, group.LastDeliveredId);
        digest.Add(group.EntriesRead);
        foreach (StreamConsumer consumer in group.Consumers)
        {
            digest.Add(consumer.Name);
            digest.Add(consumer.SeenTime);
            digest.Add(consumer.ActiveTime);
        }

        for (StreamGroup.PendingCursor cursor = group.Pending(StreamId.Min, StreamId.Max); cursor.MoveNext();)
        {
            Add(ref digest, cursor.Current.Id);
            digest.Add(cursor.Current.ConsumerName);
            digest.Add(cursor.Current.DeliveryTime);
            digest.Add(cursor.Current.DeliveryCount);
        }
    }

    private static void Add(ref Digest digest, StreamId id)
    {
        digest.Add(unchecked((long)id.Milliseconds));
        digest.Add(unchecked((long)id.Sequence));
    }
}
