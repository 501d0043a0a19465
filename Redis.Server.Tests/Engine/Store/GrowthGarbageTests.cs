using NUnit.Framework;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>What a growing value discards stays as gaps in the heap, so it must be little.</summary>
internal sealed class GrowthGarbageTests
{
    [TestCase(300, 250)]
    [TestCase(3000, 170)]
    [TestCase(50_000, 100)]
    public void ASortedSet_AllocatesLittleForEachMember(int count, int maxBytes)
    {
        Random random = new(count);
        byte[] member = new byte[13];
        SortedSetTable table = new();
        long before = GC.GetAllocatedBytesForCurrentThread();
        while (table.Count < count)
        {
            random.NextBytes(member);
            table.Set(member, random.Next());
        }

        Assert.That((GC.GetAllocatedBytesForCurrentThread() - before) / count, Is.AtMost(maxBytes));
    }

    /// <summary>The sum comes from release 0.10.0, in which each chunk is one array.</summary>
    [Test]
    public void ATable_KeepsItsEntriesAndItsReportedSize_WhenItsPagesMerge()
    {
        ElementTable<int> table = new();
        long reported = 0;
        foreach (int count in new[] { 3000, 20, 16_384, 9000, 16_385, 0, 20_000, 100 })
        {
            while (table.Count != count)
            {
                if (table.Count > count)
                    table.RemoveAt(table.Count - 1);
                else
                    table.GetOrAddIndex(BitConverter.GetBytes(table.Count), out _);
                if (table.Count % 300 == 0)
                    table.TrimExcess();
                reported += table.NominalBytes;
            }

            Assert.That(Enumerable.Range(0, count).All(i => table.IndexOf(BitConverter.GetBytes(i)) == i));
        }

        Assert.That(reported, Is.EqualTo(28_371_139_936));
    }
}
