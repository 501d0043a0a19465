using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Snapshots;

/// <summary>A node is still writing its own snapshot when the leader's arrives.</summary>
internal sealed class CompetingSnapshotTests
{
    private const long LeadersIndex = 5;
    private const byte Own = 1, Leaders = 2;

    [Test]
    public async Task DuringAnInstall_NoneIsTakenAndOnlyTheAnnouncedFileIsInstalled(
        [Values("none", "cluster", "id", "length", "magic", "content")] string fault)
    {
        LoneMember node = new();
        node.Lead();
        SnapshotManager snapshots = node.Replica.Snapshots;
        ClusterConfiguration members = node.Replica.ConfigurationAt(node.Applied);
        StateCopy copy = new(new EntryId(9, 9), 0, members,
            fault == "magic" ? (NodeSnapshotContent)9 : NodeSnapshotContent.State, state => state.Write(new byte[12]));
        using MemoryStream written = new();
        ulong checksum = NodeSnapshot.Write(written, fault == "cluster" ? "other" : "cluster", copy);
        byte[] file = fault == "length" ? written.ToArray()[..20] : written.ToArray();
        file[^9] ^= (byte)(fault == "content" ? 1 : 0);
        SnapshotId id = new(copy.Last, file.Length, fault == "id" ? 0 : checksum);

        Task<string?> earlier = snapshots.TakeAsync(keepsTail: true);
        node.Replica.Step(server => server.Receive(2, new SnapshotRequest(9, 2, id, 0, 0, 0, members.Encode(), file)));
        node.RunApplyLoop();
        Assert.That(await earlier.WaitAsync(TimeSpan.FromMinutes(1)), Does.Contain("loading"));
        Assert.That(snapshots.Latest, Is.EqualTo(fault == "none" ? id : default));
        Assert.That((node.Applied == 9, node.Replica.IsStarted), Is.EqualTo((fault == "none", true)));
    }

    [Test]
    public void TheLaterSnapshot_StaysUnlessItsStateHasDiverged(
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
