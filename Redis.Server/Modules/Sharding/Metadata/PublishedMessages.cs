namespace Redis.Server.Modules.Sharding;

/// <summary>
/// What was published in this group lately, for the leader to tell the other groups, and how far each of those was heard
/// here: a message that comes twice is delivered once. The numbers are part of the replicated state; all nodes keep the
/// messages for a while, so that another leader can go on with them. Application's turn only.
/// </summary>
internal sealed class PublishedMessages(CommandContext context) : ISnapshotPart
{
    // A group without a leader hears the rest later, but nothing older or more than this.
    private const long KeptMilliseconds = 10_000;
    private const long KeptBytes = 16 * 1024 * 1024;

    private const string Field = "raft-announcements";

    private readonly SortedDictionary<string, long> _heard = new(StringComparer.Ordinal);
    private readonly List<PublishedMessage> _kept = [];
    private int _first;
    private long _bytes;

    /// <summary>The number of the latest message of this group.</summary>
    public long Latest { get; private set; }

    /// <summary>Told that there is one more.</summary>
    public Action Added { get; set; } = () => { };

    /// <summary>The last message of another group that was delivered here; null: none ever was.</summary>
    public long? HeardOf(string group) => _heard.TryGetValue(group, out long number) ? number : null;

    /// <summary>PUBLISH in this group.</summary>
    public void Add(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        Latest++;
        _kept.Add(new PublishedMessage(context.Now, channel.ToArray(), message.ToArray()));
        _bytes += _kept[^1].Size;
        Forget(context.Now);
        Added();
    }

    /// <summary>Messages behind a number, at least one if there are any.</summary>
    /// <param name="after">The last one that is known there; raised to the one before the first of these.</param>
    /// <param name="mostBytes">How much to take at once.</param>
    public IReadOnlyList<PublishedMessage> After(ref long after, long mostBytes)
    {
        long before = Latest - (_kept.Count - _first); // the last one that is forgotten
        after = Math.Max(after, before);
        List<PublishedMessage> found = [];
        for (int i = _first + (int)(after - before); i < _kept.Count && mostBytes > 0; i++)
        {
            found.Add(_kept[i]);
            mostBytes -= _kept[i].Size;
        }

        return found;
    }

    /// <summary>
    /// Delivers messages of another group, as far as they are new here. The own group's are a number alone: others have
    /// heard so many, and this group was put back to an older state.
    /// </summary>
    public void Hear(ref ShardReader reader)
    {
        string group = reader.Text();
        long number = reader.Number();
        if (group == context.Shards.Table?.Own.Id)
        {
            Latest = Math.Max(Latest, number);
            return;
        }

        long heard = HeardOf(group) ?? number;
        for (int left = reader.Count(); left > 0; left--)
        {
            ReadOnlySpan<byte> channel = reader.Bytes();
            ReadOnlySpan<byte> message = reader.Bytes();
            if (++number > heard)
                context.Channels.Publish(channel, message);
        }

        _heard[group] = Math.Max(number, heard);
    }

    /// <summary>Drops messages that no group will be sent any more.</summary>
    public void Forget(long now)
    {
        while (_first < _kept.Count && (_bytes > KeptBytes || _kept[_first].Time < now - KeptMilliseconds))
        {
            _bytes -= _kept[_first].Size;
            _kept[_first++] = default;
        }

        if (_first > _kept.Count / 2)
        {
            _kept.RemoveRange(0, _first);
            _first = 0;
        }
    }

    public void Clear()
    {
        _heard.Clear();
        _kept.Clear();
        (_first, _bytes, Latest) = (0, 0, 0);
    }

    public void Save(RdbExtras extras)
    {
        if (Latest == 0 && _heard.Count == 0)
            return;

        ShardWriter writer = new ShardWriter().Number(Latest).Count(_heard.Count);
        foreach ((string group, long number) in _heard)
        {
            writer.Text(group).Number(number);
        }

        extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        ShardReader.Restore(extras, Field, (ref ShardReader reader) =>
        {
            Latest = reader.Number();
            for (int left = reader.Count(); left > 0; left--)
                _heard.Add(reader.Text(), reader.Number());
        });
    }
}

/// <summary>A published message.</summary>
/// <param name="Time">Of its entry.</param>
/// <param name="Channel">Where.</param>
/// <param name="Message">What.</param>
internal readonly record struct PublishedMessage(long Time, byte[] Channel, byte[] Message)
{
    // Three objects and their place in a list.
    private const int Overhead = 80;

    public int Size => Channel.Length + Message.Length + Overhead;
}
