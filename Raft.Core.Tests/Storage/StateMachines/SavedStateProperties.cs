using System.Reflection;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>Every field of the library's own replicated state is equal after a save and a load, or exempt.</summary>
internal sealed class SavedStateProperties
{
    private const BindingFlags Private = BindingFlags.Instance | BindingFlags.NonPublic;
    private const long RecoveredTerm = 1L << 41;

    private static readonly Dictionary<string, string> Exempt = new()
    {
        ["RaftDictionary`1._values"] = "a serializer",
        ["RaftStore._codecs"] = "serializers",
        ["RaftStore._lock"] = "a lock",
        ["RaftStore._committer"] = "runs this node's calls, and knows the turns, which are only advice",
        ["RaftStore._tables"] = "the tables that this node's program has used",
        ["StoreEngine.IndexesChanged"] = "wakes this node's work on indexes",
        ["StoreEngine.owner"] = "names the store in messages",
        ["StoreEngine.Lock"] = "a lock",
        ["StoreEngine.Feeds"] = "serves this node's watches",
        ["StoreEngine._firstExpiryChanged"] = "wakes this node's expiry loop",
        ["StoreEngine._isExpiryLoopStarted"] = "describes a task of this node",
        ["StoreEngine._snapshot"] = "a copy of the state",
        ["StoreEngine._binding"] = "the node, with its watches and its capacity",
        ["ChangeHistory._owner"] = "only saves copying",
        ["ChangeHistory.hasRows"] = "a function",
        ["StoreState._owner"] = "only saves copying",
        ["StoreState.IndexChanges"] = "only wakes this node's work on indexes",
        ["StoreState._latestIndexId"] = "makes local ids",
        ["StoredTable.owner"] = "only saves copying",
        ["StoredIndex.id"] = "a local id for the generation, which is compared",
        ["IndexKey.Index"] = "a local id for the generation, which is compared",
        ["StoredIndex.LatestFill"] = "only keeps nodes from doing the same work",
        ["StoredIndex.Changes"] = "only spares an audit",
        ["RaftStateMachine`3._states"] = "a serializer",
        ["RaftStateMachine`3._commands"] = "a serializer",
        ["RaftStateMachine`3._results"] = "a serializer",
        ["RaftStateMachine`3._digests"] = "a serializer",
        ["RaftStateMachine`3._reads"] = "copies the results of reads",
        ["RaftStateMachine`3._serializer"] = "a serializer",
        ["RaftStateMachine`3._immutability"] = "describes the types, and remembers this node's advice",
        ["RaftStateMachine`3._order"] = "describes the types",
        ["RaftStateMachine`3._replayJudge"] = "compares the states of two builds",
        ["RaftStateMachine`3._types"] = "describes the types",
        ["RaftStateMachine`3._node"] = "the node",
        ["RaftStateMachine`3._isTimerLoopStarted"] = "describes a task of this node",
        ["RaftStateMachine`3._fired"] = "describes the latest entry",
        ["RaftStateMachine`3._noTimerDueError"] = "describes the latest refused tick",
        ["RaftStateMachine`3._hasLeftInitialState"] = "only spares a reused instance a reset",
        ["ReplicatedTimers._changes"] = "describes the latest entry",
        ["ReplicatedTimers._lock"] = "a lock",
        ["ReplicatedTimers._earliestChanged"] = "wakes this node's timer loop",
        ["ReplicatedTimers._latestEntryTime"] = "only hastens a tick, until ClusterClock has that time too",
        ["ReplicatedTimers._sequence"] = "only orders the timers, whose order is compared",
        ["Timer.Sequence"] = "only orders the timers, whose order is compared",
        ["TokenResults`1.format"] = "a serializer",
    };

    private static readonly ObjectGraph Graph = new((_, name) => Exempt.ContainsKey(name), ViewOf);

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void TokensAndTimers_AreEqualOnANodeThatRestartsFromSnapshots([Range(1, 4)] int seed)
    {
        Random random = new(seed);
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(3, _ => new Jobs(),
            options => options with { ApplicationVersion = seed % 2 }, new WorldSettings { Seed = seed });
        for (int round = 0; round < 12; round++)
        {
            for (int left = random.Next(20); left > 0; left--)
                ProposeAny(cluster[random.Next(1, 4)], random);

            cluster.RunFor(random.Next(2000));
            if (round % 4 == 3)
                cluster.Nodes.ToList().ForEach(node => node.ClockSkew += TimeSpan.FromMinutes(6)); // tokens expire

            cluster[3].Call(node => node.TakeSnapshotAsync());
            cluster[3].Restart();
            cluster[3].Read(static () => 0);
            cluster.RunUntil(() => LoopOf(cluster[3]).AppliedIndex == LoopOf(cluster[1]).AppliedIndex);
            Assert.That(Graph.FindDifference(StateOf(cluster[1]), StateOf(cluster[3])), Is.Null, $"round {round}");
        }

        Assert.That(((Jobs)cluster[3].StateMachine).Done, Has.Some.StartsWith("fired"));
    }

    [Test]
    public void AStore_IsEqualOnANodeThatRestartsFromSnapshots()
    {
        Random random = new(1);
        RaftIndex<int> index = new("value", value => $"{value}");
        RaftTable<int>[] tables = [new(""), new("a", index), new("gr\u00f6\u00dfe")];
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new RaftStore());
        for (int round = 0; round < 8; round++)
        {
            Task[] calls = [.. Enumerable.Range(0, 12).Select(_ => cluster[random.Next(1, 4)]).Select(Change)];
            Array.ForEach(calls, cluster.Await);
            if (round % 4 == 3)
                cluster.Nodes.ToList().ForEach(node => node.ClockSkew += TimeSpan.FromHours(2)); // sessions expire

            cluster.RunFor(500);
            cluster[3].Call(node => node.TakeSnapshotAsync());
            cluster[3].Restart();
            cluster[3].Read(static () => 0);
            cluster.RunUntil(() => cluster[3].Node.Loop.AppliedIndex == cluster[1].Node.Loop.AppliedIndex);
            Assert.That(Graph.FindDifference(cluster[1].StateMachine, cluster[3].StateMachine), Is.Null, $"{round}");
        }

        Task Change(SimulatedRaftNode<long> node)
        {
            RaftTable<int> table = tables[random.Next(tables.Length)];
            string key = $"k\u00e9y{random.Next(4)}";
            TimeSpan? lifetime = random.Next(2) == 0 ? TimeSpan.FromMilliseconds(random.Next(1, 5000)) : null;
            string id = $"{random.Next(60)}";
            return node.Begin(_ => ((RaftStore)node.StateMachine).RunOnceAsync(
                id, request: null, tx => tx.Remove(table, key) || tx.TryAdd(table, key, 7, lifetime)));
        }
    }

    /// <summary>Terms jump as in a recovery, and large values push changes out of the history.</summary>
    [Test]
    [LongInGate(DefaultCases = 2)]
    public void ADictionary_IsEqualAfterEachSaveAndLoad([Range(1, 8)] int seed)
    {
        Random random = new(seed);
        IStateMachine<long> original = new RaftDictionary<int>(), loaded = new RaftDictionary<int>();
        long term = seed % 2 == 0 ? RecoveredTerm : 1;
        for (long index = 1, version = 0; index <= 40; index++)
        {
            term += random.Next(3) == 0 ? RecoveredTerm : 0;
            bool removes = random.Next(4) == 0;
            byte[] value = new byte[seed > 2 && random.Next(4) == 0 ? ChangeHistory.MaxBytes / 3 : index % 5];
            long expected = random.Next(4) == 0 ? version : DictionaryCommand.AnyVersion;
            byte[] command = [.. DictionaryCommand.Encode($"k\u00e9y{random.Next(5)}", expected, removes), .. value];
            LogEntry entry = new(new EntryId(term, index), EntryType.Application, index, command);

            version = original.Apply(entry);
            Assert.That(loaded.Apply(entry), Is.EqualTo(version));
            loaded.Restore(new MemoryStream(BytesOf(original.Save)));
            Assert.That(Graph.FindDifference(original, loaded), Is.Null, $"entry {index}");
        }
    }

    /// <summary>Release 0.9.0 writes what the digest has, and reads no further.</summary>
    [Test]
    public void ADictionaryFromAnEarlierRelease_HasTheSameDigest()
    {
        IStateMachine<long> original = new RaftDictionary<int>(), upgraded = new RaftDictionary<int>();
        original.Apply(new LogEntry(new EntryId(RecoveredTerm, 1), EntryType.Application, 1,
            DictionaryCommand.Encode("key", DictionaryCommand.AnyVersion, removes: false)));
        byte[] earlier = BytesOf(original.Save)[..^sizeof(long)];

        upgraded.Restore(new MemoryStream(earlier));

        Assert.That(Graph.FindDifference(original, upgraded), Does.Contain(nameof(ChangeHistory.Base)));
        Assert.That(BytesOf(upgraded.CaptureDigest()!), Is.EqualTo(earlier));
        Assert.That(BytesOf(original.CaptureDigest()!), Is.EqualTo(earlier));
    }

    private static void ProposeAny(SimulatedRaftNode<int> node, Random random)
    {
        Jobs jobs = (Jobs)node.StateMachine;
        int number = random.Next(1, 40);
        Guid token = new(number, 0, 0, new byte[8]);
        bool hasToken = random.Next(3) > 0;
        Random source = hasToken ? new Random(number) : random; // a token belongs to its command
        Job job = new($"j\u00f6b{source.Next(12)}", source.Next(5) - 1, Cancels: source.Next(6) == 0);
        node.Call(_ => hasToken ? jobs.ProposeAsync(job, token) : jobs.ProposeAsync(job));
    }

    private static byte[] BytesOf(Action<Stream> write)
    {
        using MemoryStream stream = new();
        write(stream);
        return stream.ToArray();
    }

    private static StateMachineLoop<int> LoopOf(SimulatedRaftNode<int> node) =>
        (StateMachineLoop<int>)node.Node.Member.Replica.Loop;

    private static object?[] StateOf(SimulatedRaftNode<int> node)
    {
        StateMachineLoop<int> loop = LoopOf(node);
        object? tokens = loop.GetType().GetField("_results", Private)!.GetValue(loop);
        return [node.StateMachine, tokens, loop.Snapshots.Proposals, loop.Version.Active];
    }

    private static object ViewOf(object value) => value switch
    {
        byte[] { Length: > 1000 } zeros => zeros.Length,
        ItemTree<ByKey> tree => tree.All().ToList(), // whose shape depends on the order of the changes
        ItemTree<ByVersion> tree => tree.All().ToList(),
        ItemTree<ByExpiry> tree => tree.All().ToList(),
        ItemTree<ByIndexKey> tree => tree.All().ToList(),
        Jobs => typeof(Jobs).BaseType!.GetFields(Private)
            .Where(field => !Exempt.ContainsKey($"{field.DeclaringType!.Name}.{field.Name}"))
            .ToDictionary(field => field.Name, field => field.GetValue(value)),
        _ => value,
    };

    /// <summary>Is done now if its delay is negative.</summary>
    internal sealed record Job(string Name, int Delay, bool Cancels);

    private sealed class Jobs() : RaftStateMachine<List<string>, Job, int>([], JsonSerializerOptions.Default)
    {
        public List<string> Done => State;

        protected override int Apply(Job command)
        {
            // Rounding gives many timers the same due time.
            TimeSpan delay = TimeSpan.FromMilliseconds((2000L * command.Delay) + 1000 - (Entry.Time % 1000));
            if (command.Cancels)
                CancelTimer(command.Name);
            else if (command.Delay >= 0)
                SetTimer(command.Name, delay, new Job($"fired {command.Name}", Delay: -1, Cancels: false));
            else
                State.Add(command.Name);

            return State.Count;
        }
    }
}
