using System.Text;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Digests;

[Category("Threads")]
public sealed class StateComparisonTests
{
    private static readonly byte[] One = [1];

    [Test]
    public async Task ANodeThatDiffers_ReloadsTheStateOfTheMajority([Values] bool isLeader)
    {
        Sum[] sums = new Sum[3];
        await using RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(3, node => sums[node] = new Sum(), OnDemand);
        for (int node = 0; node < 3; node++)
            await CompareAsync(cluster[node], nodes: 3); // its digest counts from here on

        int faulty = (await cluster.LeaderAsync() + (isLeader ? 0 : 1)) % 3;
        await cluster[faulty].ProposeAsync(One);
        await cluster[faulty].ReadAsync(() => sums[faulty].Value = 999);

        StateComparison comparison = await CompareAsync(cluster[faulty], nodes: 3);

        Assert.That(comparison.Outcome, Is.EqualTo(ComparisonOutcome.MinorityDiffers));
        Assert.That(comparison.Differing, Is.EqualTo((int[])[cluster[faulty].NodeId]));
        Assert.That(await cluster[faulty].ReadAsync(() => sums[faulty].Value), Is.EqualTo(1));
        Assert.That(await cluster[faulty].ProposeAsync(One), Is.EqualTo(2));
    }

    [Test]
    public async Task NewMembers_DoNotOutvoteTheFirst_ButReloadItsState()
    {
        Sum[] sums = [new() { Value = 7 }, new(), new()];
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(3, node => sums[node], OnDemand);

        using CancellationTokenSource limit = new(TimeSpan.FromMinutes(1));
        while ((await cluster[0].CompareStatesAsync(limit.Token)).Agreeing.Count < 3)
            await Task.Delay(10, limit.Token);

        Assert.That(sums.Select(sum => sum.Value), Has.All.EqualTo(7));
    }

    [Test]
    public async Task ANodeOfAnotherVersion_IsNotCompared()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, node => new Sum { DigestVersion = node / 2, Value = node / 2 }, OnDemand);

        StateComparison comparison = await CompareAsync(cluster[2], nodes: 2);

        Assert.That(comparison.Agreeing, Is.EquivalentTo((int[])[cluster[0].NodeId, cluster[1].NodeId]));
        Assert.That(comparison.Differing, Is.Empty);
    }

    [TestCase(true, false, "differs from a replay")]
    [TestCase(false, true, "a restored state differs")]
    public async Task TheTestCluster_FailsAFaultyStateMachine(bool isRandom, bool forgets, string message)
    {
        RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(1, _ => new Sum { IsRandom = isRandom, Forgets = forgets });
        await cluster[0].ProposeAsync(One);

        Exception? failure = await Assert.ThrowsAsync<InvalidOperationException>(() => cluster.DisposeAsync().AsTask());
        Assert.That(failure!.Message, Does.Contain(message));
    }

    [Test]
    public async Task ATypedStateMachine_IsCheckedWithoutCodeOfItsOwn()
    {
        RandomIds machine = null!;
        RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(1, _ => machine = new RandomIds());
        await machine.ProposeAsync("a");

        await Assert.ThrowsAsync<InvalidOperationException>(() => cluster.DisposeAsync().AsTask());
    }

    [Test]
    public void ATypedStateMachine_IsComparedBetweenNodesOnlyIfItOptsIn([Values] bool optsIn)
    {
        IStateMachine<int> machine = optsIn ? new ComparedIds() : new RandomIds();

        Assert.That(machine.CaptureDigest() is not null, Is.EqualTo(optsIn));
    }

    [TestCase("""{"a":1,"b":[1,{"c":2}]}""", """{"b":[{"c":2},1],"a":1}""", true)]
    [TestCase("""{"a":1,"b":2}""", """{"a":2,"b":1}""", false)]
    [TestCase("""{"a":[1],"b":[2]}""", """{"a":[2],"b":[1]}""", false)]
    [TestCase("[[1,2],[3]]", "[[1],[2,3]]", false)]
    [TestCase("[1]", """["1"]""", false)]
    public void TheDigestOfJson_IgnoresOnlyOrder(string one, string other, bool isEqual)
    {
        Assert.That(Hash(one) == Hash(other), Is.EqualTo(isEqual));

        static UInt128 Hash(string json) =>
            StateMachineDigests<int>.Hash(stream => JsonDigest.Write(Encoding.UTF8.GetBytes(json), stream));
    }

    [Test]
    public void AStateThatIsAheadOfTheAppliedEntries_IsNotDigested()
    {
        TaskCompletionSource<ComputedDigest?> digest = new();
        RaftNodeOptions options = new() { Directory = "/data", Address = "n1:1" };
        new StateMachineDigests<long>(new Sum(), () => "a replay", options, NullLogger.Instance)
            .Compute(digest.SetResult);

        Assert.That(digest.Task is { IsCompleted: true, Result: null });
    }

    private static RaftNodeOptions OnDemand(RaftNodeOptions options) =>
        options with { DigestInterval = TimeSpan.Zero, Timeout = TimeSpan.FromMinutes(1) };

    /// <summary>Repeats a comparison that began before the protocol was agreed, or that a slow node missed.</summary>
    private static async Task<StateComparison> CompareAsync(RaftNode<long> node, int nodes)
    {
        using CancellationTokenSource limit = new(TimeSpan.FromMinutes(1));
        while (true)
        {
            StateComparison comparison = await node.CompareStatesAsync(limit.Token);
            if (comparison.Agreeing.Count + comparison.Differing.Count >= nodes)
                return comparison;

            await Task.Yield();
        }
    }

    private sealed class Sum : IStateMachine<long>
    {
        public long Value { get; set; }

        public bool IsRandom { get; init; }

        public bool Forgets { get; init; }

        public long DigestVersion { get; init; }

        public long Apply(in LogEntry entry) => Value += IsRandom ? Random.Shared.NextInt64() : entry.Payload.Span[0];

        public Action<Stream> CaptureDigest()
        {
            byte[] bytes = BitConverter.GetBytes(Value);
            return stream => stream.Write(bytes);
        }

        public void Save(Stream snapshot) => snapshot.Write(BitConverter.GetBytes(Value));

        public void Restore(Stream snapshot)
        {
            using BinaryReader reader = new(snapshot, Encoding.UTF8, leaveOpen: true);
            Value = Forgets ? 0 : reader.ReadInt64();
        }
    }

    private sealed class ComparedIds : RandomIds
    {
        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();
    }

    private class RandomIds()
        : RaftStateMachine<Dictionary<string, Guid>, string, int>([], JsonSerializerOptions.Default)
    {
        protected override int Apply(string command)
        {
            State[command] = Guid.NewGuid();
            return State.Count;
        }
    }
}
