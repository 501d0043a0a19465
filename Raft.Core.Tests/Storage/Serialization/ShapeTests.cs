using System.Runtime.Serialization;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using static Raft.Core.Tests.Storage.Serialization.Shapes;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Each of the <see cref="Shapes"/> is either restored or refused, with each source of metadata.</summary>
[TestFixture(false)]
[TestFixture(true)]
[Category("Threads")]
public sealed class ShapeTests(bool isGenerated)
{
    private JsonSerializerOptions Json => isGenerated ? Generated.Default.Options : JsonSerializerOptions.Default;

    [TestCase(TypeArgs = [typeof(GetOnlyDictionary)])]
    [TestCase(TypeArgs = [typeof(SeededList)])]
    [TestCase(TypeArgs = [typeof(GetOnlySet)])]
    [TestCase(TypeArgs = [typeof(GetOnlyQueue)])]
    [TestCase(TypeArgs = [typeof(GetOnlyStack)])]
    [TestCase(TypeArgs = [typeof(GetOnlyArray)])]
    [TestCase(TypeArgs = [typeof(GetOnlyObject)])]
    [TestCase(TypeArgs = [typeof(PrivateSetter)])]
    [TestCase(TypeArgs = [typeof(Fields)])]
    [TestCase(TypeArgs = [typeof(Tuples)])]
    [TestCase(TypeArgs = [typeof(SettableComparer)])]
    [TestCase(TypeArgs = [typeof(InitComparer)])]
    [TestCase(TypeArgs = [typeof(ImmutableComparer)])]
    [TestCase(TypeArgs = [typeof(SortedByLambda)])]
    [TestCase(TypeArgs = [typeof(SetBehindInterface)])]
    [TestCase(TypeArgs = [typeof(NestedStacks)])]
    [TestCase(TypeArgs = [typeof(PersistentStack)])]
    [TestCase(TypeArgs = [typeof(PersistentSet)])]
    [TestCase(TypeArgs = [typeof(ReadOnlyView)])]
    [TestCase(TypeArgs = [typeof(Infinity)])]
    [TestCase(TypeArgs = [typeof(Polymorphic)])]
    [TestCase(TypeArgs = [typeof(Computed)])]
    [TestCase(TypeArgs = [typeof(LockAndEvent)])]
    [TestCase(TypeArgs = [typeof(LazyCache)])]
    [TestCase(TypeArgs = [typeof(LazyIndex)])]
    [TestCase(TypeArgs = [typeof(IgnoredCache)])]
    [TestCase(TypeArgs = [typeof(PrivateCounter)])]
    [TestCase(TypeArgs = [typeof(DataBesideIgnored)])]
    [TestCase(TypeArgs = [typeof(Encapsulated)])]
    [TestCase(TypeArgs = [typeof(WrappedList)])]
    [TestCase(TypeArgs = [typeof(RenamedParameter)])]
    [TestCase(TypeArgs = [typeof(ReadOnlyStructs)])]
    [TestCase(TypeArgs = [typeof(Interfaces)])]
    [TestCase(TypeArgs = [typeof(Priorities)])]
    [TestCase(TypeArgs = [typeof(TupleKeys)])]
    [TestCase(TypeArgs = [typeof(Grid)])]
    [TestCase(TypeArgs = [typeof(BigNumbers)])]
    [TestCase(TypeArgs = [typeof(Derived)])]
    [TestCase(TypeArgs = [typeof(Boxed)])]
    [TestCase(TypeArgs = [typeof(Aliased)])]
    [TestCase(TypeArgs = [typeof(InnerComparer)])]
    [TestCase(TypeArgs = [typeof(PrivateObjects)])]
    [TestCase(TypeArgs = [typeof(ChosenObjects)])]
    [TestCase(TypeArgs = [typeof(ChosenObject)])]
    [TestCase(TypeArgs = [typeof(LatePolicy)])]
    [TestCase(TypeArgs = [typeof(LateQueue)])]
    [TestCase(TypeArgs = [typeof(ListWithProperty)])]
    [TestCase(TypeArgs = [typeof(SplitSurrogate)])]
    public void ACommonShape_IsRestored<T>()
        where T : IShape, new()
    {
        TypedMachine<T, int, int> saved = Filled<T>();
        Assert.That(RawGraph.FindDifference(saved.Current, Restored<T>(saved.Save()).Current), Is.Null);
        AssertRestores(saved, saved.Save());
    }

    [TestCase(TypeArgs = [typeof(GetOnlyDictionary)])]
    [TestCase(TypeArgs = [typeof(SeededList)])]
    [TestCase(TypeArgs = [typeof(GetOnlyStack)])]
    [TestCase(TypeArgs = [typeof(GetOnlyObject)])]
    [TestCase(TypeArgs = [typeof(PrivateSetter)])]
    [TestCase(TypeArgs = [typeof(SettableComparer)])]
    [TestCase(TypeArgs = [typeof(NestedStacks)])]
    [TestCase(TypeArgs = [typeof(ReadOnlyView)])]
    [TestCase(TypeArgs = [typeof(RebuiltIndex)])]
    [TestCase(TypeArgs = [typeof(LazyCache)])]
    public void ASnapshotOfRelease030_IsRecovered<T>()
        where T : IShape, new()
    {
        TypedMachine<T, int, int> saved = Filled<T>();
        AssertRestores(saved, [1, 0, 0, 0, 0, .. JsonSerializer.SerializeToUtf8Bytes(saved.Current, Json)]);
    }

    [Test]
    public void ATypeThatCannotBeStored_IsRefusedAtTheStart() => Assert.That(
        () => RaftTestCluster.StartAsync(1, _ => Create<Unstorable>()),
        Throws.InstanceOf<SerializationException>().With.Message.Match("Unstorable._failures.*JsonConverter"));

    [Test]
    public void ANativeProgramThatHidesItsFields_IsRefusedAtTheStart() => Assert.That(
        () => RaftTestCluster.StartAsync(1, _ => new TypedMachine<Fields, int, int>(
            new(), (_, _) => 0, new JsonRaftSerializer(Json) { HidesFields = true })),
        Throws.InstanceOf<SerializationException>().With.Message.Match("Fields.*IlcTrimMetadata"));

    [Test]
    public async Task AValueThatWouldChange_FailsTheSnapshotAndTheTestCluster()
    {
        const string message = "LateLambda.Items.*Comparer.*lambda";
        Assert.That(Filled<LateLambda>().Save, Throws.InstanceOf<IOException>().With.Message.Match(message));

        TypedMachine<LateLambda, int, int> machine = null!;
        await using RaftTestCluster<int> cluster =
            await RaftTestCluster.StartAsync(1, _ => machine = Create<LateLambda>());
        await machine.ProposeAsync(1);
        Assert.That(async () => await cluster.DisposeAsync(),
            Throws.InvalidOperationException.With.Message.Match(message));
    }

    private TypedMachine<T, int, int> Restored<T>(byte[] snapshot)
        where T : IShape, new()
    {
        TypedMachine<T, int, int> restored = Create<T>();
        INodeBound<int> bound = restored;
        bound.Reset();
        bound.CheckInitialState();
        ((IStateMachine<int>)restored).Restore(new MemoryStream(snapshot));
        return restored;
    }

    private void AssertRestores<T>(TypedMachine<T, int, int> saved, byte[] snapshot)
        where T : IShape, new()
    {
        TypedMachine<T, int, int> restored = Restored<T>(snapshot);
        Assert.That(restored.Current.Show(), Is.EqualTo(saved.Current.Show()));
        saved.Current.Add(4);
        restored.Current.Add(4);
        Assert.That(restored.Current.Show(), Is.EqualTo(saved.Current.Show()), "after another command");
    }

    private TypedMachine<T, int, int> Filled<T>()
        where T : IShape, new()
    {
        TypedMachine<T, int, int> machine = Create<T>();
        ((INodeBound<int>)machine).Reset();
        for (int number = 1; number <= 3; number++)
            machine.Current.Add(number);

        machine.Current.Show(); // fills the caches
        return machine;
    }

    private TypedMachine<T, int, int> Create<T>()
        where T : IShape, new()
    {
        return new(new T(), Apply, new JsonRaftSerializer(Json));

        static int Apply(TypedMachine<T, int, int> machine, int number)
        {
            machine.Current.Add(number);
            return number;
        }
    }
}
