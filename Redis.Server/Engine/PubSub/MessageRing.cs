using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.PubSub;

/// <summary>The place before a message: its entry's index, and how many messages of that entry precede it.</summary>
internal readonly record struct MessagePosition(long Index, long Count)
{
    public bool Precedes(MessagePosition other) => Index < other.Index || (Index == other.Index && Count < other.Count);
}

/// <summary>A message in a <see cref="MessageRing"/>.</summary>
internal readonly ref struct RecentMessage
{
    public MessagePosition Position { get; init; }

    /// <summary>The time of its entry.</summary>
    public long Time { get; init; }

    public bool IsSharded { get; init; }

    public ReadOnlySpan<byte> Channel { get; init; }

    public ReadOnlySpan<byte> Text { get; init; }
}

/// <summary>
/// The messages that recent entries have published, for the subscribers that a proxy moves here from another node. The
/// log would not do, because it lacks scripts' messages and keyspace notifications. Apply thread only.
/// </summary>
/// <remarks>
/// A node records while the group has a subscriber behind a proxy, or the journal records. It continues for a minute,
/// because the leader stops counting the subscribers of a failed node.
/// </remarks>
internal sealed class MessageRing
{
    private const long Retention = 60_000;

    private static readonly int HeaderBytes = Unsafe.SizeOf<Header>();

    private readonly BlockRing _records = new() { Limit = 4 << 20 };

    // The entry that is being applied or was applied last, its messages so far, and whether a step of it is running.
    private long _index;
    private long _time;
    private long _count;
    private bool _isInStep;

    // No message from this position on precedes the next record.
    private MessagePosition _next;
    private long _recordsUntil;

    public bool IsRecording { get; private set; }

    public long Bytes => _records.Bytes;

    /// <summary>Bounds <see cref="Bytes"/> from the next message on. Thread-safe.</summary>
    public void SetLimit(long bytes) => _records.Limit = bytes;

    /// <summary>The position of the next message.</summary>
    public MessagePosition PositionAt(long appliedIndex) =>
        _index <= appliedIndex ? new(_index + 1, 0) : new(_index, _count);

    /// <summary>Called before each request of an entry.</summary>
    public void BeginStep(long index, int ordinal, long time, bool isWanted)
    {
        _isInStep = true;
        if (ordinal > 0)
            return;

        bool followsSnapshot = index != _index + 1;
        (_index, _time) = (index, time);
        _count = 0;
        if (isWanted)
            _recordsUntil = time + Retention;

        bool records = time < _recordsUntil;
        if (records != IsRecording || followsSnapshot)
        {
            IsRecording = records;
            Clear();
        }
    }

    /// <summary>Messages outside a step, such as those about the misses of reads, exist on this node alone.</summary>
    public void EndStep() => _isInStep = false;

    public void Add(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> text, bool isSharded)
    {
        if (!_isInStep)
            return;

        // A position must mean the same at a node that does not record.
        MessagePosition position = new(_index, _count++);
        if (!IsRecording)
            return;

        long length = (long)HeaderBytes + channel.Length + text.Length;
        if (length > _records.Limit)
        {
            Clear();
            return;
        }

        Span<byte> record = _records.Append((int)length, out _);
        MemoryMarshal.Write(record, new Header(_next, position, _time, channel.Length, text.Length, isSharded));
        channel.CopyTo(record[HeaderBytes..]);
        text.CopyTo(record[(HeaderBytes + channel.Length)..]);
        _next = new MessagePosition(_index, _count);
        while (_records.BlockCount > 1 && FirstOf(block: 1).Time < _time - Retention)
            _records.DropOldest();
    }

    /// <summary>Gives a position to messages that are lost, so that no subscriber resumes from before them.</summary>
    public void AddGap()
    {
        _count++;
        Clear();
    }

    /// <summary>Forgets the messages so far.</summary>
    public void Clear()
    {
        _records.Clear();
        _next = new MessagePosition(_index, _count);
    }

    /// <summary>Whether the ring has all messages from a position on, which this node must have reached.</summary>
    public bool Covers(MessagePosition position, long appliedIndex)
    {
        bool isUpToDate = _index == appliedIndex; // false right after a snapshot
        return isUpToDate && ReachesBackTo(position) && !PositionAt(appliedIndex).Precedes(position);
    }

    /// <summary>Whether the ring has all messages from a position to the last entry that it has seen.</summary>
    public bool ReachesBackTo(MessagePosition position) =>
        IsRecording && !position.Precedes(_records.BlockCount > 0 ? FirstOf(block: 0).From : _next);

    /// <summary>The messages from a position or a time on, whichever is earlier, and some before them.</summary>
    public Cursor Since(MessagePosition position, long time)
    {
        int block = Math.Max(0, _records.BlockCount - 1);
        while (block > 0 && FirstOf(block) is var first && (position.Precedes(first.Position) || time <= first.Time))
            block--;

        return new Cursor(_records, block);
    }

    private Header FirstOf(int block) => MemoryMarshal.Read<Header>(_records[block]);

    internal ref struct Cursor(BlockRing records, int nextBlock)
    {
        private ReadOnlySpan<byte> _left;

        public RecentMessage Current { get; private set; }

        public readonly Cursor GetEnumerator() => this;

        public bool MoveNext()
        {
            if (_left.IsEmpty && nextBlock < records.BlockCount)
                _left = records[nextBlock++];
            if (_left.IsEmpty)
                return false;

            Header header = MemoryMarshal.Read<Header>(_left);
            Current = new RecentMessage
            {
                Position = header.Position,
                Time = header.Time,
                IsSharded = header.IsSharded,
                Channel = _left.Slice(HeaderBytes, header.ChannelLength),
                Text = _left.Slice(HeaderBytes + header.ChannelLength, header.TextLength),
            };
            _left = _left[(HeaderBytes + header.ChannelLength + header.TextLength)..];
            return true;
        }
    }

    /// <summary>Precedes a message's channel and text. No message lies between From and Position.</summary>
    private readonly record struct Header(
        MessagePosition From, MessagePosition Position, long Time, int ChannelLength, int TextLength, bool IsSharded);
}
