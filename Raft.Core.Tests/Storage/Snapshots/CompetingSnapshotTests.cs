using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Snapshots;

/// <summary>A node is still writing its own snapshot when the leader's arrives.</summary>
internal sealed class CompetingSnapshotTests
{
    private const long LeadersIndex = 5;
    private const byte Own = 1, Leaders = 2;

    [Test]
    public void The_later_snapshot_stays_unless_its_state_has_diverged(
        [Values(LeadersIndex - 1, LeadersIndex, LeadersIndex + 1)] long ownIndex, [Values] bool isDiverged,
        [Values] bool ownEndsLast)
    {
        FaultyDisk disk = new();
        SnapshotStore store = Open(disk);
        SnapshotId received = new(new EntryId(1, LeadersIndex), 1, 1);
        using (SnapshotStream own = store.Create(new EntryId(1, ownIndex)))
        {
            own.Write([Own]);
            store.StoreChunk(received, 0, [Leaders]);
            store.IsLocalSnapshotObsolete = isDiverged;
            if (ownEndsLast)
                store.Install(received);

            own.Commit(2);
            if (!ownEndsLast)
                store.Install(received);
        }

        bool ownStays = !isDiverged && (ownIndex > LeadersIndex || (ownIndex == LeadersIndex && ownEndsLast));
        Assert.That(store.Id, Is.EqualTo(ownStays ? new SnapshotId(new EntryId(1, ownIndex), 1, 2) : received));
        Assert.That(disk.Paths, Has.None.Contains("tmp"));

        disk.Crash(CrashKind.Lost, new Random(1));
        using SnapshotStore restarted = Open(disk);
        using Stream file = restarted.OpenRead();
        Assert.That(file.ReadByte(), Is.EqualTo(ownStays ? Own : Leaders));
    }

    private static SnapshotStore Open(FaultyDisk disk) =>
        SnapshotStore.Open(DataDirectory.Open("/data", disk), "dump.rdb");
}
