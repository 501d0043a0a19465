using NUnit.Framework;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>The compact table of the entries' file positions.</summary>
public sealed class PositionTableTests
{
    private const int Size = 256;

    [FsCheck.NUnit.Property(MaxTest = 200)]
    public void EveryPositionRoundTrips(byte first, ushort[] lengths, byte cut)
    {
        PositionTable table = new(Size);
        ulong[] places = new ulong[Size];
        int slot = first;
        ulong position = 5UL << 32;
        foreach (ushort length in lengths.SelectMany(length => Enumerable.Repeat(length, 20)))
        {
            if (slot == Size)
                break;

            // Covers long entries, new files, and overwritten entries.
            position += length % 50 == 0 ? 1UL << 32 : length % 20 == 0 ? 70_000UL : length % 200U;
            slot = length % 90 == 1 ? Math.Max(first, slot - (cut % 40)) : slot;
            places[slot] = position;
            table.Set(slot++, position);
        }

        for (int i = first; i < slot; i++)
            Assert.That(table[i], Is.EqualTo(places[i]), $"slot {i}");

        table.Clear();
        table.Set(200, 7);
        Assert.That(table[200], Is.EqualTo(7));
    }
}
