using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Core.Tests.Storage.Serialization;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>IsStateImmutable is believed as far as the types bear it out, and suggested where it would help.</summary>
internal sealed class ImmutabilityTests
{
    [TestCase(typeof(Hall), "Till.Payments can be set")]
    [TestCase(typeof(ImmutableList<Till>), "Till.Payments can be set")]
    [TestCase(typeof(Box<Till[]>), "Till.Payments can be set")]
    [TestCase(typeof(Box<IReadOnlyList<Till>>), "Till.Payments can be set")]
    [TestCase(typeof(Box<IImmutableDictionary<string, Till>>), "Till.Payments can be set")]
    [TestCase(typeof(Box<(int, Till)?>), "Till.Payments can be set")]
    [TestCase(typeof(Box<TillOrText>), "Till.Payments can be set")]
    [TestCase(typeof(Box<IPart>), "Counter.Count can be set")]
    [TestCase(typeof(Box<List<int>>), ".Content has the type List<Int32>")]
    [TestCase(typeof(Box<ISet<int>>), ".Content has the type ISet<Int32>")]
    [TestCase(typeof(Box<ImmutableList<int>.Builder>), ".Content has the type Builder")]
    [TestCase(typeof(Box<Collection<int>>), ".Content has the type IList<Int32>")]
    [TestCase(typeof(Box<StringBuilder>), ".Content has the type StringBuilder")]
    [TestCase(typeof(Box<Random>), ".Content has the type Random")]
    [TestCase(typeof(Box<object>), ".Content has the type Object")]
    [TestCase(typeof(Dictionary<string, int>), "The state has the type Dictionary<String, Int32>")]
    public void ASettableMemberOrAMutableCollection_IsFound(Type state, string expected) =>
        Assert.That(MutableMembers.Find(Images.Of(state).Catalog, state), Does.Contain(expected));

    [TestCase(typeof(Box<ImmutableDictionary<string, ImmutableArray<Uri>>>))]
    [TestCase(typeof(Box<byte[]>))]
    [TestCase(typeof(Box<ReadOnlyMemory<byte>>))]
    [TestCase(typeof(Box<IReadOnlyDictionary<string, IEnumerable<int>>>))]
    [TestCase(typeof(Box<ReadOnlyDictionary<string, int>>))]
    [TestCase(typeof(Box<(int, DateTimeOffset)>))]
    [TestCase(typeof(Box<Point>))]
    [TestCase(typeof(Box<NumberOrText>))]
    [TestCase(typeof(Cached))]
    public void ArraysReadOnlyTypesAndMarkedCaches_AreTrusted(Type state) =>
        Assert.That(MutableMembers.Find(Images.Of(state).Catalog, state), Is.Null);

    [Test]
    public void ASnapshotDuringWrites_CountsEachCommandOnce_AndTheMemberIsLogged()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Seats());
        SimulatedRaftNode<long> node = cluster[1];
        Assert.That(node.StateMachine.Capture(), Is.Null, "the snapshot is written between two commands");
        Task snapshot = node.Begin(running => running.TakeSnapshotAsync());
        long sent = 0;
        while (!snapshot.IsCompleted || sent < 3)
            sent = node.Call(_ => ((Seats)node.StateMachine).ProposeAsync(1));

        node.Call(running => running.TakeSnapshotAsync());
        Assert.That(node.Messages, Has.One.StartsWith("Till.Payments can be set, although Seats sets"));
        node.Stop();
        node.Start();
        Assert.That(node.Call(_ => ((Seats)node.StateMachine).ReadAsync(hall => hall.Till.Payments)), Is.EqualTo(sent));
    }

    [Test]
    public void SuchAState_IsStillRestoredAfterARefusal_AndIsNotCopied()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Seats());
        Seats seats = (Seats)cluster[1].StateMachine;
        Hall before = cluster[1].Call(_ => seats.ReadAsync(hall => hall));
        Assert.That(() => cluster[1].Call(_ => seats.ProposeAsync(-1)), Throws.ArgumentException);
        Assert.That(cluster[1].Call(_ => seats.ReadAsync(hall => hall)), Is.SameAs(before));
    }

    [Test]
    public void TheDigestOfSuchAState_DoesNotSeeALaterCommand()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new Seats());
        Seats seats = (Seats)cluster[1].StateMachine;
        Action<Stream> write = cluster[1].Read(() => cluster[1].StateMachine.CaptureDigest())!;
        UInt128 before = StateMachineDigests<long>.Hash(write);
        cluster[1].Call(_ => seats.ProposeAsync(1));
        Assert.That(StateMachineDigests<long>.Hash(write), Is.EqualTo(before));
    }

    [Test]
    public void AnImmutableState_IsStillWrittenInTheBackground()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new Declared());
        Assert.That(cluster[1].StateMachine.Capture(), Is.Not.Null);
        Assert.That(cluster[1].Messages, Has.None.Contains("IsStateImmutable"));
    }

    [TestCase(300_000, true, 1)]
    [TestCase(300_000, false, 0)]
    [TestCase(1000, true, 0)]
    public void ReadsThatKeepCopyingALargeStateWhichIsOnlyReplaced_AreReportedOnce(int size, bool replaces, int reports)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(
            1, _ => new TypedMachine<List<string>, int, int>([], (self, length) =>
            {
                self.Current = replaces ? [] : self.Current;
                self.Current.Add(new string('x', length));
                return 0;
            }));
        var machine = (TypedMachine<List<string>, int, int>)cluster[1].StateMachine;
        cluster[1].Call(_ => machine.ProposeAsync(size));
        cluster[1].Call(_ => machine.ReadAsync(state => state));
        Assert.That(cluster[1].Messages, Has.None.Contains("IsStateImmutable"));
        for (int read = 0; read < 3; read++)
            cluster[1].Call(_ => machine.ReadAsync(state => state));

        Assert.That(cluster[1].Messages, Has.Exactly(reports).Contains("override IsStateImmutable"));
    }

    private interface IPart;

    private union TillOrText(Till, string);

    private union NumberOrText(int, string);

    private record struct Point(int X, int Y);

    private sealed record Box<T>(T Content);

    private sealed record Hall(ImmutableList<int> Booked, Till Till);

    private sealed record Cached(int Number)
    {
        [JsonIgnore]
        public List<int>? Divisors { get; set; }
    }

    private sealed class Till
    {
        public long Payments { get; set; }
    }

    private sealed class Counter : IPart
    {
        public int Count { get; private set; }

        public void Add() => Count++;
    }

    private sealed class Seats() : RaftStateMachine<Hall, int, long>(new([], new()), JsonSerializerOptions.Default)
    {
        protected override bool IsStateImmutable => true;

        protected override Action<Stream>? CaptureDigest() => CaptureJsonDigest();

        protected override long Apply(int seat)
        {
            State = State with { Booked = State.Booked.Add(seat) };
            return seat < 0 ? throw new ArgumentException("No such seat.") : ++State.Till.Payments;
        }
    }

    private sealed class Declared()
        : RaftStateMachine<Box<IReadOnlyList<int>>, int, int>(new([]), JsonSerializerOptions.Default)
    {
        protected override bool IsStateImmutable => true;

        protected override int Apply(int command) => command;
    }
}
