using NUnit.Framework;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

[NonParallelizable] // other tests would take the blocks from the shared pool
public sealed class WriteBatchTests
{
    [Test]
    public void LargeBatches_ReuseTheirBlocks()
    {
        const int batches = 50;
        const int records = 1200;
        const int recordBytes = 1024;
        WriteBatch batch = new();
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (int i = 0; i < batches; i++)
        {
            for (int record = 0; record < records; record++)
                batch.Reserve(recordBytes);

            batch.Clear();
        }

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(2 * records * recordBytes));
    }
}
