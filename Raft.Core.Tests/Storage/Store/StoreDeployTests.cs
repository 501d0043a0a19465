using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>A store whose builds differ in their application version or their types.</summary>
internal sealed class StoreDeployTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");

    private readonly ValueCodecs _codecs =
        new(new JsonRaftSerializer(JsonSerializerOptions.Default), () => NullLogger.Instance);

    private enum Level
    {
        Low,
        High,
    }

    [Test]
    public void AFunction_CommitsOnlyUnderTheVersionThatItHasRead([Values] bool asksNode, [Values] bool isHeld)
    {
        using SimulatedNodes<long> cluster = new(3, _ => new RaftStore());
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.ConfigureNode = Offering(node.Id == 3 ? 1 : 2, isHeld);

        cluster.Form();
        cluster[2].Write(tx => tx.Set(Numbers, "first", 0));
        List<int> seen = [];
        Task<int> call = cluster[2].BeginTransaction(tx =>
        {
            int version = asksNode ? cluster[2].Node.ActiveVersion : cluster[2].Store.ActiveVersion;
            Platform.Sleep(seen.Count == 0 ? 3000 : 0);
            seen.Add(cluster[2].Store.ActiveVersion);
            tx.Set(Numbers, "version", version);
            return version;
        });
        cluster.RunFor(10);
        cluster[3].ConfigureNode = Offering(2, isHeld);
        cluster[3].Restart();

        Assert.That(cluster.Await(call), Is.EqualTo(2));
        Assert.That(seen, Is.EqualTo([1, 2]), "within one run, the store's version stays the same");
        Assert.That(cluster[1].Query(tx => tx.GetValueOrDefault(Numbers, "version")), Is.EqualTo(2));
    }

    [Test]
    public void TheFirstFunctionAfterAStart_HasTheClustersVersion(
        [Values] bool writes, [Values] bool isHeld, [Values] bool hasSnapshot)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, Offering(2, isHeld));
        cluster[2].Write(tx => tx.Set(Numbers, "first", 0));
        if (hasSnapshot)
            cluster[2].Call(node => node.TakeSnapshotAsync());

        cluster[2].Restart();

        Assert.That(cluster[2].Transact(tx =>
        {
            if (writes)
                tx.Set(Numbers, "blind", 1);

            return cluster[2].Store.ActiveVersion;
        }), Is.EqualTo(2));
    }

    [Test]
    public void ADictionaryAmongStores_ValidatesTheVersionToo()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start<long>(
            3, id => id == 1 ? new RaftDictionary<int>() : new RaftStore(), Offering(2, isHeld: false));

        cluster[2].Write(tx => tx.Set(new RaftTable<int>(""), "a", 1));

        Assert.That(cluster[1].Call(_ => ((RaftDictionary<int>)cluster[1].StateMachine).ListAsync()),
            Has.Count.EqualTo(1));
    }

    [Test]
    public void ASecondTypeOnATable_ReadsARow_ExactlyIfItsOtherMembersAreUnset()
    {
        Assert.That(Read<User, Profile>(new User("ann")), Is.EqualTo(new Profile("ann")));
        foreach (User user in (User[])[new("ann", Active: false), new("ann", Rank: 0), new("ann", Role: null)])
        {
            Assert.That(() => Read<User, Profile>(user), Throws.InstanceOf<SerializationException>());
            Assert.That(() => Read<List<User>, List<Profile>>([user]), Throws.InstanceOf<SerializationException>());
        }
    }

    [Test]
    public void ASecondType_HeedsTheNotes_AlsoIfTheRowHasObjectsOfTheFirst([Values] bool isBossActive)
    {
        Assert.That(() => Read<Employee, Card>(new Employee(new Employee(null, isBossActive), Active: false)),
            Throws.InstanceOf<SerializationException>());
        Assert.That(Read<Employee, Card>(new Employee(new Employee(null))).Boss, Is.EqualTo(new Employee(null)));
    }

    [Test]
    public void AnAddedMember_IsIgnored_AlthoughAnotherClassHasSetOneOfThatName() =>
        Assert.That(Read<LaterTeam, Team>(new LaterTeam(new User("ann", Active: false))).Lead.Active, Is.False);

    private static IEnumerable<TestCaseData> Replacements()
    {
        yield return Case(new Had<bool>(false), new Gets.True(), isRefused: true);
        yield return Case(new Had<int>(0), new Gets.Three(), isRefused: true);
        yield return Case(new Had<string?>(null), new Gets.OptionalText(), isRefused: true);
        yield return Case(new Had<int?>(null), new Gets.OptionalThree(), isRefused: true);
        yield return Case(new HadTrue(), new Gets.False(), isRefused: true);
        yield return Case(new HadText(), new Gets.Null(), isRefused: true);
        yield return Case(new HadText(), new Gets.Text(), isRefused: true);
        yield return Case(new HadLevel(), new Gets.High(), isRefused: true);
        yield return Case(new HadList(), new Gets.Filled(), isRefused: true);
        yield return Case(new Had<bool>(false), new Gets.False(), isRefused: false);
        yield return Case(new HadTrue(), new Gets.True(), isRefused: false);
        yield return Case(new Had<bool>(false), new Gets.Three(), isRefused: false);
        yield return Case(new Had<int>(0), new Gets.True(), isRefused: false);
        yield return Case(new Had<int>(0), new Gets.High(), isRefused: false);
        yield return Case(new Had<int>(0), new Gets.Null(), isRefused: false);
        yield return Case(new Had<string?>(null), new Gets.Three(), isRefused: false);
        yield return Case(new Had<string?>(null), new Gets.Text(), isRefused: false);
        yield return Case(new Had<string?>(null), new Gets.Empty(), isRefused: false);
        yield return Case(new HadLevel(), new Gets.Text(), isRefused: false);
        yield return Case(new HadTime(), new Gets.Null(), isRefused: false);
        yield return Case(new HadList(), new Gets.Text(), isRefused: false);
        yield return Case(new HadList(), new Gets.Empty(), isRefused: false);
        yield return Case(new Had<bool>(false), new Gets.TrueAndSkips(), isRefused: false);
        yield return Case(new Had<bool>(true), new Gets.TrueAndSkips(), isRefused: false);

        static TestCaseData Case<TOld, TNew>(TOld old, TNew initial, bool isRefused) =>
            new TestCaseData(
                (Func<StoreDeployTests, object?>)(test => test.Read<TOld, TNew>(old)),
                (Func<StoreDeployTests, object?>)(test =>
                    test.Read<(Uri, TOld), (string, TNew)>((new("http://a"), old)).Item2),
                JsonSerializer.Serialize(initial), isRefused).SetArgDisplayNames($"{old}", typeof(TNew).Name);
    }

    /// <summary>The second read also changes another member's type, so that the image has to be adapted.</summary>
    [TestCaseSource(nameof(Replacements))]
    public void AMemberInPlaceOfAnother_IsRefused_OnlyIfItHasItsTypeAndAnotherValue(
        Func<StoreDeployTests, object?> read, Func<StoreDeployTests, object?> readAdapted, string initial,
        bool isRefused)
    {
        foreach (Func<StoreDeployTests, object?> way in new[] { read, readAdapted, read })
        {
            Assert.That(() => JsonSerializer.Serialize(way(this)), isRefused
                ? Throws.InstanceOf<SerializationException>().With.Message.Contains("[JsonPropertyName(\"Old\")]")
                : Is.EqualTo(initial));
        }
    }

    [Test]
    public void ASetWhoseComparerIsGone_IsRefused_UnlessItsInitializerNamesOne()
    {
        byte[] stored = _codecs.OfTable<Blocked>().Encode(new Blocked(new(new IgnoringCase()) { "Bob" }));
        byte[] renamed =
            Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(stored).Replace(nameof(IgnoringCase), "NoCase"));

        Assert.That(() => _codecs.OfTable<Blocked>().Decode(renamed),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("NoCase"));
        Assert.That(_codecs.OfTable<InitializedBlocked>().Decode(renamed).Names.Contains("BOB"));
    }

    [Test]
    public void AConstant_ReadsAsItWasStored_AndKeepsItsIdentityWhileItsNewMembersAreUnset()
    {
        Assert.That(Read<Earlier.Rate, Later.Rate>(Earlier.Rate.Standard), Is.EqualTo(new Later.Rate(19)));
        Assert.That(() => Read<Later.Rate, Earlier.Rate>(Later.Rate.Standard),
            Throws.InstanceOf<SerializationException>());

        Assert.That(Read<Earlier.Rate, Later.Rate>(Earlier.Rate.Reduced), Is.SameAs(Later.Rate.Reduced));
        Assert.That(Read<Later.Rate, Earlier.Rate>(Later.Rate.Reduced), Is.SameAs(Earlier.Rate.Reduced));
        Assert.That(Read<Later.Rate, Later.Rate>(Later.Rate.Standard), Is.SameAs(Later.Rate.Standard));
    }

    [Test]
    public void TheReaderAndTheWriterOfRelease0150_AgreeWithThoseOfARow_OnAConstant()
    {
        ValueCodec<Later.Rate> earlier =
            new(new JsonRaftSerializer(JsonSerializerOptions.Default), GetType(), () => NullLogger.Instance);
        ValueCodec<Later.Rate> row = _codecs.OfTable<Later.Rate>();

        Assert.That(earlier.Decode(row.Encode(Later.Rate.Reduced)), Is.SameAs(Later.Rate.Reduced));
        Assert.That(row.Decode(earlier.Encode(Later.Rate.Reduced)), Is.SameAs(Later.Rate.Reduced));
    }

    [Test]
    public void AHotReload_MakesTheStoreDescribeItsTypesAgain()
    {
        ValueCodec<User> before = _codecs.OfTable<User>();

        Type handler = typeof(RaftStore).Assembly.GetCustomAttribute<MetadataUpdateHandlerAttribute>()!.HandlerType;
        handler.GetMethod("UpdateApplication")!.Invoke(null, [null]);

        Assert.That(_codecs.OfTable<User>(), Is.Not.SameAs(before));
    }

    private static Func<RaftNodeOptions, RaftNodeOptions> Offering(int version, bool isHeld) =>
        options => options with { ApplicationVersion = version, AllowDowngrade = isHeld };

    private TNew Read<TOld, TNew>(TOld value) => _codecs.OfTable<TNew>().Decode(_codecs.OfTable<TOld>().Encode(value));

    private sealed record User(string Name, bool Active = true, int Rank = 3, string? Role = "guest");

    private sealed record Profile(string Name);

    private sealed record Employee(Employee? Boss, bool Active = true);

    private sealed record Card(Employee? Boss);

    private sealed record Team(User Lead);

    private sealed record LaterTeam(User Lead, bool Active = false);

    private sealed record Had<T>(T Old);

    private sealed record HadTrue(bool Old = true);

    private sealed record HadText(string Old = "guest");

    private sealed record HadLevel(Level Old = Level.Low);

    private sealed record HadTime(DateTime Old = default);

    private sealed record HadList
    {
        public List<int> Old { get; } = [];
    }

    private sealed record Blocked(HashSet<string> Names);

    private sealed class InitializedBlocked
    {
        public HashSet<string> Names { get; } = new(new IgnoringCase());
    }

    private sealed class IgnoringCase : IEqualityComparer<string>
    {
        public bool Equals(string? x, string? y) => string.Equals(x, y, StringComparison.OrdinalIgnoreCase);

        public int GetHashCode(string obj) => obj.Length;
    }

    private static class Gets
    {
        public sealed record True(bool New = true);

        [JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)]
        public sealed record TrueAndSkips(bool New = true);

        public sealed record False(bool New = false);

        public sealed record Three(int New = 3);

        public sealed record OptionalThree(int? New = 3);

        public sealed record Text(string New = "admin");

        public sealed record OptionalText(string? New = "admin");

        public sealed record Null(string? New = null);

        public sealed record High(Level New = Level.High);

        public sealed record Empty
        {
            public List<int>? New { get; } = [];
        }

        public sealed record Filled
        {
            public List<int> New { get; } = [1];
        }
    }

    private static class Earlier
    {
        public sealed record Rate(int Percent)
        {
            public static readonly Rate Standard = new(19);
            public static readonly Rate Reduced = new(7);
        }
    }

    private static class Later
    {
        public sealed record Rate(int Percent, int Surcharge = 0, string Unit = "%")
        {
            public static readonly Rate Standard = new(19, Surcharge: 2);
            public static readonly Rate Reduced = new(7);
        }
    }
}
