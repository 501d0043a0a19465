using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine;

/// <summary>Which keys an eviction deletes when it is applied.</summary>
internal sealed class EvictionEntryTests
{
    private LocalExecutor _node = null!;

    [SetUp]
    public void Start() => _node = new LocalExecutor { Now = 1_000_000 };

    [TearDown]
    public void Stop() => _node.Dispose();

    [Test]
    public void RandomEviction_ReachesEveryDatabase_AndSkipsMovingSlots()
    {
        foreach (int database in (int[])[5, 3, 0])
        {
            _node.Database = database;
            Fill("settled", 200);
        }

        Fill("moving", 15);
        _node.Context.State.Slots = new MovingSlots();
        EvictDownTo(0, EvictionScope.AllKeys);

        Assert.That((_node.Databases.Count, _node.Run("KEYS", "moving*").Elements.Length), Is.EqualTo((15L, 15)));
    }

    /// <summary>Among very many persistent keys, the random search finds none that expires.</summary>
    [TestCase(200, 20, ExpectedResult = ":1")]
    [TestCase(20_000, 3, ExpectedResult = ":0")]
    public string RandomEviction_TakesTheKeyThatExpiresFirst_OnlyAsALastResort(int persistent, int cached)
    {
        Fill("persistent", persistent);
        for (int key = 0; key < cached; key++)
            _node.Run("SETEX", $"cached{key}", "9000", "value");

        _node.Run("SETEX", "lock", "10", "value");
        EvictDownTo(_node.Budget.UsedBytes - 1, EvictionScope.Volatile);

        Assert.That((_node.Databases.Count, _node.Databases.CountEvictable(EvictionScope.Volatile)),
            Is.EqualTo(((long)persistent + cached, (long)cached)));
        return ReplyText.Of(_node.Run("EXISTS", "lock"));
    }

    /// <summary>A node that has loaded a snapshot lacks the databases that were empty.</summary>
    [Test]
    public void AVictimInAnAbsentDatabase_IsSkipped()
    {
        using LocalExecutor leader = new();
        leader.Run("SET", "key1", "value");
        leader.Database = 7;
        leader.Run("SET", "key0", "value");
        Fill("key", 2);
        _node.Options = new DataOptions { MaxMemory = 1, Eviction = EvictionScope.AllKeys };

        EvictionPayload.Apply(
            EvictionPayload.Build([new Victim(leader.Databases[7], 0), new Victim(leader.Keyspace, 0)]), _node.Context);

        Assert.That(ReplyText.Of(_node.Run("KEYS", "*")), Is.EqualTo("[$key0]"));
    }

    [Test]
    public void WithoutKeys_NoVictimIsChosen() => Assert.That(
        new VictimSampler(_node.Databases, static (_, _) => true)
            .Choose(1000, EvictionScope.AllKeys, EvictionOrder.Lru, 5),
        Is.Empty);

    private void Fill(string prefix, int count) =>
        _node.Run(["MSET", .. Enumerable.Range(0, count).SelectMany(key => (string[])[$"{prefix}{key}", "value"])]);

    private void EvictDownTo(long target, EvictionScope scope)
    {
        _node.Options = new DataOptions { Eviction = scope };
        EvictionPayload.EvictDownTo(target, _node.Context);
        _node.Context.State.Slots = null;
    }

    private sealed class MovingSlots : ISlotRules
    {
        private int _calls;

        public byte[] LastRefusal => [];

        public bool IsSettled(ReadOnlySpan<byte> key) =>
            ++_calls < 10_000 ? !IsMigrating(key) : throw new InvalidOperationException("The search does not end.");

        public bool IsMigrating(ReadOnlySpan<byte> key) => key.StartsWith("moving"u8);

        public void BeginRequest() => throw new NotSupportedException();

        public bool Admits(Command command, CommandArgs args) => throw new NotSupportedException();

        public bool AdmitsAll(ReadOnlySpan<byte> frames) => throw new NotSupportedException();

        public string? RefusalOf(BlockedClient client) => throw new NotSupportedException();

        public string? RefusalOfChannels(IReadOnlyList<byte[]> channels) => throw new NotSupportedException();

        public string? RefusalInScript(Command command, CommandArgs args) => throw new NotSupportedException();
    }
}
