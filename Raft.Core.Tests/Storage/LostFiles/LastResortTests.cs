using NUnit.Framework;
using Raft.Storage;
using Machine = Raft.Core.Tests.Harness.SimulatedRaftNode<long>;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>
/// Each operation that founds or replaces a history is repeated, left switched on, and run beside a healthy cluster.
/// </summary>
[Parallelizable(ParallelScope.All)]
internal sealed class LastResortTests
{
    internal enum Founding
    {
        Bootstrap,
        FromDatabase,
        Restore,
        Recovery,
        AcceptedLoss,
    }

    [Test]
    public void AnOperation_KeepsLaterWrites_WhenRepeated([Values] Founding operation)
    {
        using FoundingScene scene = Found(operation, out Action<Machine> start);
        scene.Write(1);
        scene.Nodes.ForEach(node => node.Crash());

        start(scene[1]);

        scene.AssertAllWritesAt(operation is Founding.Recovery or Founding.AcceptedLoss ? [1] : [1, 2, 3]);
    }

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void AnOperation_CostsNoWriteOrMember_WhenLeftOnAtEveryNode([Values] Founding operation)
    {
        using FoundingScene scene = Found(operation, out Action<Machine> start);
        scene.Cluster.Form();
        foreach (Machine node in scene.Nodes)
        {
            node.Crash();
            scene.Write((node.Id % 3) + 1);
            start(node);
        }

        scene.AssertAllWritesAt(1, 2, 3);
    }

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void AnOperation_FoundsNothing_BesideAHealthyCluster([Values] Founding operation)
    {
        using FoundingScene scene = Found(operation, out Action<Machine> start);
        scene.Cluster.Form();
        scene.Wipe(1, rows: operation == Founding.FromDatabase ? 500 : 0);
        scene.Write(2);

        start(scene[1]);

        scene.AssertAllWritesAt(1, 2, 3);
    }

    [Test]
    public void ARecovery_IsRefusedAtEveryMemberOfAHealthyCluster([Values] MemberRole third)
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form(third);

        foreach (Machine node in scene.Nodes.Where(node => node.Node.HasState))
            AssertRefused(node);

        scene.AssertAllWritesAt(1, 2);
    }

    [Test]
    public void ARecovery_IsRefused_IfAMajorityStartsAMomentLater()
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form();
        scene.Nodes.ForEach(node => node.Crash());
        scene[3].Start();
        Task recovery = scene[3].Begin(node => node.RecoverAloneAsync());
        scene.Cluster.RunFor(2700);
        scene[2].Start();

        Assert.That(() => scene.Cluster.Await(recovery), Throws.TypeOf<RaftUnavailableException>());
        scene.AssertAllWritesAt(1, 2, 3);
    }

    [Test]
    public void ARecovery_IsRefusedAtAllNodesThatRestartTogether_AlthoughEachExitsAtItsRefusal(
        [Values(250, 1250)] int millisecondsApart)
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form();
        scene.Nodes.ForEach(node => node.Crash());
        Dictionary<Machine, Task> calls = [];
        foreach (Machine machine in scene.Nodes)
        {
            machine.Start();
            calls[machine] = machine.Begin(node => node.RecoverAloneAsync());
            RunFor(millisecondsApart);
        }

        RunFor(5000);

        Assert.That(calls.Values.Select(call => call.Exception?.Message), Has.All.Not.Null.And.Contains("still works"));
        scene.AssertAllWritesAt(1, 2, 3);

        void RunFor(int milliseconds)
        {
            for (int passed = 0; passed < milliseconds; passed += 10)
            {
                scene.Cluster.RunFor(10);
                foreach (Machine refused in calls.Keys.Where(machine => machine.IsUp && calls[machine].IsFaulted))
                    refused.Crash();
            }
        }
    }

    [Test]
    public void ARecovery_IsRefused_IfOnlyTheLeaderOfFiveIsReachable()
    {
        using FoundingScene scene = new(MachineKind.Bytes, nodes: 5);
        scene.Form();
        for (int other = 2; other <= 4; other++)
            scene.Cluster.Network.Cut(5, other);

        AssertRefused(scene[5]);
    }

    [Test]
    public void OneOfTwoSurvivorsOfFive_IsRecovered_AndTheOtherIsToldToKeepItsFiles([Values(1, 2)] int chosen)
    {
        using FoundingScene scene = new(MachineKind.Bytes, nodes: 5);
        scene.Form();
        scene.Nodes[2..].ForEach(node => node.Destroy());
        Machine other = scene[3 - chosen];
        other.MayFail = true;

        scene[chosen].Call(node => node.RecoverAloneAsync());

        scene.AssertAllWritesAt(chosen);
        Assert.That(scene[chosen].Messages, Has.One.Contains("is recovered as the only member"));
        Assert.That(scene.RefusalOf(other.Id), Does.Contain("was removed").And.Contain("Keep its files"));
    }

    [Test]
    public void AVoterBesideAWitness_IsRecovered_OnlyIfItCannotBeElected([Values] bool isStale)
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form(MemberRole.Witness);
        scene[2].Crash();
        if (isStale)
            scene[1].Propose(1, 2);

        scene[1].Destroy();
        scene[2].Start();
        scene[3].MayFail = isStale;

        if (isStale)
            scene[2].Call(node => node.RecoverAloneAsync());
        else
            AssertRefused(scene[2]);

        scene.AssertAllWritesAt(2);
    }

    /// <summary>Only a read shows that a leader with a witness still works, and that read is cut short.</summary>
    [Test]
    public void ARecovery_RemovesNoMember_IfItIsInterruptedWhileItAsks([Values] bool isDisposed)
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form(MemberRole.Witness);
        scene[2].Crash();
        TimeSpan readTime = TimeSpan.FromMilliseconds(170);
        scene.Cluster.Network.Delay(1, 3, readTime);
        TimeSpan began = scene.Cluster.Now;
        AssertRefused(scene[1]);
        TimeSpan untilRefusal = scene.Cluster.Now - began;
        using CancellationTokenSource cancellation = new();

        Task recovery = scene[1].Begin(node => node.RecoverAloneAsync(cancellation.Token));
        if (isDisposed)
        {
            scene[1].Stop();
        }
        else
        {
            scene.Cluster.RunFor(untilRefusal - (readTime / 2));
            scene[1].Run(cancellation.Cancel);
        }

        scene.Cluster.RunUntil(() => recovery.IsCompleted);
        Assert.That(scene[1].Messages, Has.None.Contains("is recovered as the only member"));
        Assert.That(recovery.Status, Is.EqualTo(isDisposed ? TaskStatus.Faulted : TaskStatus.Canceled));
        scene.AssertAllWritesAt(1, 2);
    }

    [Test]
    public void ARecovery_Succeeds_WithATimeoutBelowTheTimeOfItsQuestions()
    {
        using FoundingScene scene = new(MachineKind.Bytes);
        scene.Form();
        scene.Nodes.ForEach(node => node.Crash());
        scene[3].ConfigureNode = options => options with { Timeout = TimeSpan.FromSeconds(1), ApplicationVersion = 1 };
        scene[3].Start();

        scene[3].Call(node => node.RecoverAloneAsync());

        scene.AssertAllWritesAt(3);
    }

    [Test]
    public void ALoss_IsNotAccepted_BesideAHealthyCluster(
        [Values("raft.log", "raft.meta", "raft.log raft.meta")] string lost)
    {
        using FoundingScene scene = new(MachineKind.Database);
        scene.Form();
        scene.Lose(3, lost);
        Dictionary<string, byte[]> before = scene[3].Disk.Contents();

        Assert.That(() => scene.AcceptLoss(3), Throws.TypeOf<StorageException>().With.Message.Contains("still works"));
        Assert.That(scene[3].Disk.ChangedSince(before), Is.Empty);
    }

    [Test]
    public void ADatabaseWithoutItsDirectory_FoundsNoClusterBesideAHealthyOne()
    {
        using FoundingScene scene = new(MachineKind.Database);
        scene.Form();
        scene.Lose(3, "raft.");

        Assert.That(scene.AcceptLoss(3), Is.Null);
        Assert.That(scene.RefusalOf(3), Does.Contain("checkpoint"));
    }

    [Test]
    public void ANodeWithoutItsDirectory_FoundsNoCluster_IfTheOthersStartAMomentLater([Values] bool restores)
    {
        using FoundingScene scene = new(MachineKind.Database);
        scene.Form();
        using MemoryStream backup = new();
        scene[1].Call(node => node.BackupAsync(backup));
        scene.Nodes.ForEach(node => node.Crash());
        scene.Lose(3, "raft.");
        scene.Cluster.Network.Cut(1, 2); // their election takes longer than the questions

        Task call = scene[3].BeginOffline(
            options => restores ? RaftNode.RestoreAsync(options, backup) : RaftNode.AcceptLossAsync(options));
        scene.Cluster.RunFor(2000);
        scene[1].Start();
        scene[2].Start();
        scene.Cluster.RunUntil(() => call.IsCompleted);

        Assert.That(scene.PathsOf(3, "raft.accepted").Concat(scene.PathsOf(3, "raft.snapshot")), Is.Empty);
        Assert.That(scene.RefusalOf(3), Does.Contain("checkpoint"));
    }

    private static void AssertRefused(Machine machine)
    {
        RaftUnavailableException refusal =
            Assert.Throws<RaftUnavailableException>(() => machine.Call(node => node.RecoverAloneAsync()))!;
        Assert.That(refusal.Message, Does.Contain("still works"));
        Assert.That(refusal.IsTransient, Is.False);
    }

    /// <summary>Uses an operation as intended on node 1. <c>start</c> starts a node with its switch on.</summary>
    private static FoundingScene Found(Founding operation, out Action<Machine> start)
    {
        bool hasRows = operation == Founding.FromDatabase;
        FoundingScene scene = new(hasRows ? MachineKind.Database : MachineKind.Bytes, rows: hasRows ? 100 : 0);
        scene.Form();
        using MemoryStream written = new();
        scene[1].Call(node => node.BackupAsync(written));
        byte[] backup = written.ToArray();
        start = node => StartWith(operation, scene, node, backup);
        if (operation is Founding.Bootstrap or Founding.FromDatabase)
            return scene;

        scene.Wipe(2);
        scene.Wipe(3);
        scene[1].Crash();
        if (operation != Founding.Recovery)
            scene.Lose(1, operation == Founding.Restore ? "raft." : "raft.meta");

        start(scene[1]);
        if (operation == Founding.Restore)
            scene.Cluster.Form();

        return scene;
    }

    /// <summary>Like a program that reports a refusal, and then runs as usual.</summary>
    private static void StartWith(Founding operation, FoundingScene scene, Machine machine, byte[] backup)
    {
        try
        {
            if (operation == Founding.Restore)
                machine.CallOffline(options => RaftNode.RestoreAsync(options, new MemoryStream(backup)));

            if (operation == Founding.AcceptedLoss)
                scene.AcceptLoss(machine.Id);

            machine.Start();
            if (operation is Founding.Recovery or Founding.AcceptedLoss)
                machine.Call(node => node.RecoverAloneAsync());
        }
        catch (Exception refusal) when (refusal is InvalidOperationException or RaftUnavailableException)
        {
            Assert.That(refusal.Message, Does.Contain("Nothing was done").Or.Contain("is in use"));
            machine.Start();
        }
    }
}
