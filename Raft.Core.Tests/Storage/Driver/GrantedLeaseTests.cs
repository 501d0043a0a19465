using NUnit.Framework;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>At every moment, a restart finds a lease at least as long as any that may still be valid.</summary>
internal sealed class GrantedLeaseTests
{
    [TestCase(4000, 0)]
    [TestCase(4000, 1000)]
    [TestCase(500, 1000)]
    [TestCase(0, 1000)]
    public void ALongerLease_IsRecordedAtOnce_AndAShorterOneOnlyWhenTheEarlierHasEnded(int earlier, int granted)
    {
        LoneMember node = new(new() { LeaseReads = granted > 0, ElectionTimeout = TimeSpan.FromSeconds(1) });
        using (ReplicaFiles before = new("/data", "log", "snapshot", node.Disk))
            new LeaseFile(before).Write(TimeSpan.FromMilliseconds(earlier));

        node.Lead();
        LeaseFile file = new(node.Replica.Files!);
        for (int passed = 0; passed <= earlier + 2000; passed += 100)
        {
            if (passed <= earlier)
                Assert.That(file.Read().TotalMilliseconds, Is.EqualTo(Math.Max(earlier, granted)), $"at {passed} ms");

            node.Time.Advance(TimeSpan.FromMilliseconds(100));
            node.Replica.Tick();
            node.Commit();
        }

        Assert.That(file.Read().TotalMilliseconds, Is.EqualTo(granted));
    }
}
