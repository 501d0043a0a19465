using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Members that must neither start nor join again, although the others have a majority.</summary>
internal sealed class RefusedStartTests
{
    private const string SnapshotPath = "/data/raft.snapshot";

    [Test]
    public void AVotersDirectory_StartsNoWitness()
    {
        using SimulatedNodes<byte[]> cluster = StopThirdAfterSnapshot(snapshot => snapshot.WriteByte(1));
        cluster[3].ConfigureNode =
            options => options with { Role = MemberRole.Witness, Members = [.. options.Members.Take(2)] };

        Assert.That(FailureOfThird(cluster), Has.Message.Contains("is not the directory of a witness"));
    }

    [Test]
    public void AWitnessesSnapshot_IsNotRestoredByAVoter()
    {
        using SimulatedNodes<byte[]> cluster = StopThirdAfterSnapshot(new WitnessStateMachine<byte[]>().Save);

        Assert.That(FailureOfThird(cluster), Has.Message.Contains("is that of a witness"));
        Assert.That(((ScriptedMachine)cluster[3].StateMachine).Restored, Is.Empty);
    }

    [Test]
    public void ANodeWithADatabase_KeepsItsDamagedFiles()
    {
        using SimulatedNodes<byte[]> cluster = StopThirdAfterSnapshot(snapshot => snapshot.WriteByte(1));
        cluster[3].Disk[SnapshotPath].Corrupt(40);
        cluster[3].CreateStateMachine = _ => new UnusedDatabase();

        Assert.That(FailureOfThird(cluster), Is.TypeOf<SnapshotDamagedException>());
        Assert.That(cluster[3].Disk.Exists(SnapshotPath));
    }

    private static SimulatedNodes<byte[]> StopThirdAfterSnapshot(Action<Stream> save)
    {
        SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(3, _ => new ScriptedMachine { OnSave = save });
        cluster[3].Propose(1);
        cluster[3].Call(node => node.TakeSnapshotAsync());
        cluster[3].Stop();
        return cluster;
    }

    private static Exception? FailureOfThird(SimulatedNodes<byte[]> cluster)
    {
        cluster[3].MayFail = true;
        cluster[3].Start();
        cluster.RunUntil(() => cluster[3].Node.Completion.IsCompleted);
        return cluster[3].Node.Completion.Exception?.InnerException;
    }

    private sealed class UnusedDatabase : IDurableStateMachine<byte[]>
    {
        public string? ReadCheckpoint() => null;

        public byte[] Apply(in LogEntry entry) => throw new NotSupportedException();

        public void Commit(string checkpoint) => throw new NotSupportedException();

        public void SaveFiles(string directory) => throw new NotSupportedException();

        public void RestoreFiles(string directory) => throw new NotSupportedException();
    }
}
