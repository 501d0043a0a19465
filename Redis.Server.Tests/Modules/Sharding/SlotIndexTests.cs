using System.Globalization;
using System.Text;
using FsCheck;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>The keys of each slot, beside a list of all keys.</summary>
internal sealed class SlotIndexTests
{
    [FsCheck.NUnit.Property(MaxTest = 300)]
    public bool It_KnowsEveryKey_WheneverItBegins(int[] operations, PositiveInt beginning)
    {
        Redis.Server.Engine.Store.Keyspace keyspace = new Databases()[0];
        int step = 0;
        foreach (int operation in operations)
        {
            if (step++ == beginning.Get % 20)
                keyspace.IndexSlots(true);
            byte[] key = Name(operation / 8);
            switch (Math.Abs(operation % 8))
            {
                case < 4:
                    keyspace.SetString(key, "v"u8);
                    break;
                case < 7:
                    keyspace.Remove(key);
                    break;
                default:
                    keyspace.Slots?.Step(2);
                    break;
            }
        }

        keyspace.IndexSlots(true);
        SlotIndex index = keyspace.Slots!;
        index.Complete();
        ILookup<int, string> expected = Enumerable.Range(0, keyspace.Count).Select(i => keyspace.KeyAt(i).ToArray())
            .ToLookup(key => KeySlot.Of(key), Encoding.ASCII.GetString);
        return Enumerable.Range(0, 30).Select(Name).Select(name => KeySlot.Of(name)).Distinct().All(slot =>
            index.CountOf(slot) == expected[slot].Count()
            && index.KeysOf(slot).Select(i => Encoding.ASCII.GetString(keyspace.KeyAt(i))).Order()
                .SequenceEqual(expected[slot].Order()));
    }

    [Test]
    public void ItIndexesTheNewKeys_AfterDatabasesAreSwapped([Values(0, 1)] int first)
    {
        Databases databases = new();
        databases[0].IndexSlots(true);
        databases[0].SetString("old"u8, "v"u8);
        databases[1].SetString("new"u8, "v"u8);

        databases[first].Swap(databases[1 - first]);
        SlotIndex index = databases[0].Slots!;
        index.Complete();

        Assert.That(index.CountOf(KeySlot.Of("old"u8)), Is.Zero);
        Assert.That(index.CountOf(KeySlot.Of("new"u8)), Is.EqualTo(1));
    }

    /// <summary>Three keys a slot, so that chains have a middle.</summary>
    private static byte[] Name(int number) =>
        Encoding.ASCII.GetBytes(
            string.Create(CultureInfo.InvariantCulture, $"{{{Math.Abs(number % 30) / 3}}}{Math.Abs(number % 30)}"));
}
