using System.Globalization;
using System.Text;
using FsCheck;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Shards;

/// <summary>The keys of each slot, beside a list of all keys.</summary>
internal sealed class SlotIndexTests
{
    [FsCheck.NUnit.Property(MaxTest = 300)]
    public bool It_knows_every_key_whenever_it_begins(int[] operations, PositiveInt beginning)
    {
        Redis.Server.Engine.Keyspace keyspace = new Databases()[0];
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

    /// <summary>Three keys a slot, so that chains have a middle.</summary>
    private static byte[] Name(int number) =>
        Encoding.ASCII.GetBytes(
            string.Create(CultureInfo.InvariantCulture, $"{{{Math.Abs(number % 30) / 3}}}{Math.Abs(number % 30)}"));
}
