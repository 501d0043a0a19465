using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Engine.Store;

internal sealed class RecentChangesTests
{
    /// <summary>One replica is restored after each entry, and sees the entry's changes in the opposite order.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void Replicas_ProveTheSame_NothingFalse_AndAllThatFits([Values(0, 3, 6, 10)] int bits)
    {
        Random random = new(bits);
        RecentChanges steady = Started(bits), restored = Started(bits);
        List<(long Index, int Key)> model = [];
        for (long index = 11; index < 900; index++)
        {
            int[] keys = Draw(random.Next(5));
            Apply(steady, index, time: index * 10, keys);
            Apply(restored, index, time: index * 10, [.. Enumerable.Reverse(keys)]);
            RdbExtras snapshot = Saved(restored);
            (restored = new RecentChanges()).Restore(snapshot);
            model.AddRange(keys.Select(key => (index, key)));

            long since = Math.Max(10, index - random.Next(20));
            int[] watched = Draw(random.Next(1, 60));
            int[] changed = [.. model.Where(change => change.Index > since).Select(change => change.Key)];
            bool isProven = steady.ProvesUnchanged(Encode(watched), since);
            Assert.That(restored.ProvesUnchanged(Encode(watched), since), Is.EqualTo(isProven));
            if (isProven || changed.Length < (1 << bits) * 3 / 4)
                Assert.That(isProven, Is.EqualTo(!changed.Intersect(watched).Any()), $"at entry {index}");
        }

        int[] Draw(int count) => [.. Enumerable.Range(0, count).Select(_ => random.Next(500))];
    }

    [Test]
    public void AChangeOutsideTheLog_IsNotRecorded()
    {
        RecentChanges changes = Started(4);
        Apply(changes, 11, 0);
        changes.OnModified(0, NameOf(0));
        changes.OnDatabaseReplaced();

        Assert.That(changes.ProvesUnchanged(Encode(0), 10));
    }

    [Test]
    public void OldChanges_LeaveTheSnapshot()
    {
        RecentChanges changes = Started(4);
        int empty = Saved(changes).Single().Value.Length;
        Apply(changes, 11, 0, 1, 2, 3);
        Apply(changes, 12, RecentChanges.PeriodMilliseconds);
        Apply(changes, 13, 2 * RecentChanges.PeriodMilliseconds);

        Assert.That(Saved(changes).Single().Value, Has.Length.EqualTo(empty));
        Assert.That(changes.ProvesUnchanged(Encode(1), 10), Is.False);
    }

    [Test]
    public void TheChangesOfAnotherLog_AreDropped()
    {
        RecentChanges changes = Started(4);
        Apply(changes, 2, 0, 1);

        Assert.That(Saved(changes), Is.Empty);
    }

    [TestCase(0, 9)]
    [TestCase(1, 0)]
    [TestCase(1, 31)]
    [TestCase(34, 4)]
    public void ADamagedField_IsRefused(int position, byte value)
    {
        RecentChanges changes = Started(4);
        Apply(changes, 11, 0, 1, 2, 3);
        RdbExtras snapshot = Saved(changes);
        snapshot.Single().Value[position] = value;

        Assert.That(() => changes.Restore(snapshot), Throws.InstanceOf<FormatException>());
    }

    [Test]
    public void TheHash_IsThatOfStoredSnapshots() =>
        Assert.That(RecentChanges.HashOf(3, "account:123"u8), Is.EqualTo(-990546804));

    private static RecentChanges Started(int bits)
    {
        RecentChanges changes = new();
        changes.Start((byte)bits, index: 10, time: 0);
        return changes;
    }

    private static void Apply(RecentChanges changes, long index, long time, params int[] keys)
    {
        changes.BeginEntry(index, time);
        Array.ForEach(keys, key => changes.OnModified(key % 2, NameOf(key)));
        changes.EndEntry();
    }

    private static byte[] NameOf(int key) => Encoding.ASCII.GetBytes($"order:{key / 2}");

    private static byte[] Encode(params int[] keys)
    {
        WatchSet watches = new();
        Array.ForEach(keys, key => watches.Add(key % 2, NameOf(key), exists: true, long.MaxValue));
        return watches.EncodeKeys();
    }

    private static RdbExtras Saved(RecentChanges changes)
    {
        RdbExtras extras = [];
        changes.Save(extras);
        return extras;
    }
}
