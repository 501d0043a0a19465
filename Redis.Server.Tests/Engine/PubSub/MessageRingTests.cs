using NUnit.Framework;
using Redis.Server.Engine.PubSub;

namespace Redis.Server.Tests.Engine.PubSub;

/// <summary>The ring either has all messages since a position, or says that it has not.</summary>
internal sealed class MessageRingTests
{
    private const int Limit = 256 << 10;

    private MessageRing _ring = null!;
    private long _index;
    private long _time;

    [SetUp]
    public void Start()
    {
        (_ring, _index, _time) = (new MessageRing(), 0, 1_000_000);
        _ring.SetLimit(Limit);
    }

    [Test]
    public void FromAnyCoveredPosition_ItHasExactlyTheLaterMessages()
    {
        Random random = new(1);
        List<MessagePosition> all = [];
        int covered = 0;
        for (int entry = 0; entry < 2000; entry++)
        {
            int[] sizes = [.. Enumerable.Range(0, random.Next(4)).Select(_ => random.Next(300) == 0 ? 100_000 : 900)];
            Apply(sizes);
            all.AddRange(sizes.Select((_, count) => new MessagePosition(_index, count)));
            MessagePosition from = new(Math.Max(1, _index - random.Next(300)), random.Next(2));
            Assert.That(_ring.Bytes, Is.LessThanOrEqualTo(Limit));
            if (!_ring.Covers(from, _index))
                continue;

            Assert.That(PositionsSince(from), Is.EqualTo(all.Where(one => !one.Precedes(from))));
            covered++;
        }

        Assert.That(covered, Is.InRange(200, 1800));
    }

    [Test]
    public void AGap_EndsTheCoverOfEarlierPositions([Values("snapshot", "huge", "release", "pause")] string cause)
    {
        Apply(10);
        MessagePosition before = _ring.PositionAt(_index);
        Apply(10);
        Assert.That(_ring.Covers(before, _index));

        if (cause == "snapshot")
            _index += 5;
        else if (cause == "huge")
            Apply(Limit);
        else if (cause == "release")
            _ring.Clear();
        else
            _ring.BeginStep(++_index, ordinal: 0, _time += 60_000, isWanted: false);

        Assert.That(_ring.Covers(before, _index), Is.False);
        Apply(10);
        Assert.That(_ring.Covers(before, _index), Is.False);
        Assert.That(_ring.Covers(new MessagePosition(_index, 0), _index));
    }

    private void Apply(params int[] sizes)
    {
        _ring.BeginStep(++_index, ordinal: 0, ++_time, isWanted: true);
        foreach (int size in sizes)
            _ring.Add("c"u8, new byte[size], isSharded: false);

        _ring.EndStep();
    }

    private List<MessagePosition> PositionsSince(MessagePosition from)
    {
        List<MessagePosition> positions = [];
        foreach (RecentMessage message in _ring.Since(from, time: long.MaxValue))
        {
            if (!message.Position.Precedes(from))
                positions.Add(message.Position);
        }

        return positions;
    }
}
