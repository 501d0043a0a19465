namespace Redis.Server.Modules.Sharding;

/// <summary>A message given to PUBLISH, and the leader's timestamp in its log entry.</summary>
internal readonly record struct PublishedMessage(long Time, byte[] Channel, byte[] Message)
{
    // The memory that a message takes besides its bytes: two array headers and a list element.
    private const int Overhead = 80;

    public int Size => Channel.Length + Message.Length + Overhead;
}

/// <summary>
/// Carries pub/sub messages between groups. Messages are numbered, and each group records the last number it has
/// delivered from each other group, which deduplicates resends. The numbers are replicated state. Every node also
/// buffers recent messages, so that a new leader can continue sending them. Apply thread only.
/// </summary>
internal sealed class PublishedMessages(CommandContext context) : ISnapshotPart
{
    // Messages are buffered within these limits. A group that is unreachable for longer, or lags by more bytes, misses
    // messages, and disconnects its subscribers. A sender notices a frozen leader only at raft.proxy-response-timeout.
    private const long RetentionMilliseconds = 60_000;
    private const long RetentionBytes = 16 * 1024 * 1024;

    private const string Field = "raft-announcements";

    private readonly SortedDictionary<string, long> _delivered = new(StringComparer.Ordinal);
    private readonly List<PublishedMessage> _buffer = [];

    // The elements of _buffer before this index are dropped messages, which Trim removes in bulk.
    private int _firstRetained;
    private long _bytes;

    /// <summary>The number of this group's latest message.</summary>
    public long Latest { get; private set; }

    /// <summary>The number of the last message delivered from a group; null if there was none.</summary>
    public long? DeliveredFrom(string group) => _delivered.TryGetValue(group, out long number) ? number : null;

    public void Add(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        Latest++;
        _buffer.Add(new PublishedMessage(context.Now, channel.ToArray(), message.ToArray()));
        _bytes += _buffer[^1].Size;
        Trim(context.Now);
    }

    /// <summary>
    /// The buffered messages that follow a message number. The first is returned even if it exceeds the size limit.
    /// </summary>
    /// <param name="after">
    /// The number of the last message that the receiver has. If the messages that follow it are no longer buffered,
    /// this method advances the number past them.
    /// </param>
    /// <param name="maxBytes">The size at which the batch ends.</param>
    public IReadOnlyList<PublishedMessage> After(ref long after, long maxBytes)
    {
        long lastDropped = Latest - (_buffer.Count - _firstRetained);
        after = Math.Max(after, lastDropped);
        List<PublishedMessage> batch = [];
        for (int i = _firstRetained + (int)(after - lastDropped); i < _buffer.Count && maxBytes > 0; i++)
        {
            batch.Add(_buffer[i]);
            maxBytes -= _buffer[i].Size;
        }

        return batch;
    }

    /// <summary>
    /// Delivers the new messages in another group's batch. A batch from this group itself is a special case. If this
    /// group's disks were rolled back, it would reuse message numbers, and other groups would drop those messages as
    /// duplicates. So it proposes an empty batch, which raises <see cref="Latest"/> to the last number that another
    /// group has seen.
    /// </summary>
    public string Apply(ref ShardReader reader)
    {
        string group = reader.Text();
        long number = reader.Number();
        if (group == ShardState.Of(context).Table?.Own.Id)
        {
            Latest = Math.Max(Latest, number);
            return "";
        }

        // The number is that of the message before the batch. The first batch from a group is delivered whole.
        long delivered = DeliveredFrom(group) ?? number;
        if (number > (DeliveredFrom(group) ?? 0))
            context.Observers.OnMessagesMissed();

        for (int left = reader.Count(); left > 0; left--)
        {
            ReadOnlySpan<byte> channel = reader.Bytes();
            ReadOnlySpan<byte> message = reader.Bytes();
            if (++number > delivered)
                context.Observers.Publish(channel, message);
        }

        _delivered[group] = Math.Max(number, delivered);
        return "";
    }

    /// <summary>Drops messages beyond the retention limits.</summary>
    public void Trim(long now)
    {
        while (_firstRetained < _buffer.Count
            && (_bytes > RetentionBytes || _buffer[_firstRetained].Time < now - RetentionMilliseconds))
        {
            _bytes -= _buffer[_firstRetained].Size;
            _buffer[_firstRetained++] = default;
        }

        if (_firstRetained > _buffer.Count / 2)
        {
            _buffer.RemoveRange(0, _firstRetained);
            _firstRetained = 0;
        }
    }

    public void Clear()
    {
        _delivered.Clear();
        _buffer.Clear();
        _firstRetained = 0;
        _bytes = 0;
        Latest = 0;
    }

    public void Save(RdbExtras extras)
    {
        if (Latest != 0 || _delivered.Count > 0)
            extras.Add(Field, new ShardWriter().Number(Latest).NamedNumbers(_delivered).ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        ShardReader.Restore(extras, Field, (ref ShardReader reader) =>
        {
            Latest = reader.Number();
            for (int left = reader.Count(); left > 0; left--)
                _delivered.Add(reader.Text(), reader.Number());
        });
    }
}
