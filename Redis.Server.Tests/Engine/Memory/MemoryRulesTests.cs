using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>Both edges of the larger shares: they refuse nothing that 0.6.0 runs, and admit only what fits.</summary>
internal sealed class MemoryRulesTests
{
    private static readonly MemoryRules Before = MemoryRules.Of(GroupVersion.LargerShares - 1);
    private static readonly MemoryRules Now = MemoryRules.Of(GroupVersion.LargerShares);

    private static IEnumerable<long> Containers =>
        Enumerable.Range(2, 140).Select(step => step * (8L << 20)).Concat([2L << 30, 4L << 30, 64L << 30]);

    /// <param name="isEnlarged">False for a machine, or a heap that the operator has set.</param>
    [Test]
    public void WithTheSameData_NoAllowanceIsLowerThanBefore([Values] bool isEnlarged)
    {
        foreach (long container in Containers)
        {
            long earlier = container / 4 * 3, heap = isEnlarged ? HeapBudget.HeapFor(container) : earlier;
            for (int percent = 0; percent <= 100; percent += 5)
            {
                long used = Before.HardLimit(earlier) / 100 * percent;
                Assert.That(Allowances(Now, heap, used).Zip(Allowances(Before, earlier, used), (a, b) => a - b),
                    Is.All.AtLeast(0), $"{used >> 20} MB of data in {container >> 20} MB");
            }
        }

        static long[] Allowances(MemoryRules rules, long heap, long used)
        {
            (long temporary, long stored) = rules.Space(heap, used, rules.HardLimit(heap), captured: 0);
            return [rules.MaxMemory(heap), rules.HardLimit(heap), rules.FreeHeap(heap, used), temporary, stored,
                MemoryRules.UsableHeap(heap), MemoryRules.ScriptMemory(heap, used)];
        }
    }

    [Test]
    public void ACache_StillEvictsForEveryRequestThatItEvictedFor()
    {
        foreach (long container in Containers.Where(bytes => bytes >= 128 << 20))
        {
            long earlier = container / 4 * 3, heap = HeapBudget.HeapFor(container);
            for (long length = 1 << 20; length < heap; length += length / 20)
            {
                RequestSize request = new(length, Arguments: 3);
                if (Before.MaxUsedFor(request, earlier, Before.MaxMemory(earlier)) >= Before.MaxMemory(earlier))
                    continue;

                long used = Now.MaxUsedFor(request, heap, Now.MaxMemory(heap));
                Assert.That(Now.Space(heap, used, Now.HardLimit(heap), captured: 0).Heap,
                    Is.AtLeast(Math.Min(MemoryRules.BufferCopies * request.Length, Before.HardLimit(earlier))),
                    $"{request.Length >> 20} MB in {container >> 20} MB");
            }
        }
    }

    [Test]
    public void AtTheHardLimit_TheMostWastefulDataFits_AndAFullNodeTakesAThirtiethMore()
    {
        foreach (long heap in Containers.Where(bytes => bytes >= 128 << 20).Select(HeapBudget.HeapFor))
        {
            long most = Now.MaxMemory(heap);
            (long temporary, long stored) = Now.Space(heap, most, Now.HardLimit(heap), captured: 0);
            Assert.That((Now.HardLimit(heap) * 1.3) + (16 << 20), Is.LessThan(heap));
            Assert.That(Math.Min(stored, temporary / MemoryRules.ArgumentCopies), Is.GreaterThan(most / 30));
        }
    }
}
