using System.Runtime.Serialization;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Typed;
using static Raft.Core.Tests.Storage.Typed.Shapes;

namespace Raft.Core.Tests.Storage.Typed;

/// <summary>Each of the <see cref="Shapes"/> is either restored or refused, with each source of metadata.</summary>
[TestFixture(false, false)]
[TestFixture(true, false)]
[TestFixture(true, true)]
public sealed class ShapeTests(bool isGenerated, bool isNative)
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
    [TestCase(TypeArgs = [typeof(RebuiltIndex)])]
    [TestCase(TypeArgs = [typeof(IgnoredCache)])]
    public void ACommonShape_IsRestored<T>()
        where T : IShape, new()
    {
        TypedMachine<T, int, int> saved = Filled<T>();
        AssertRestores(saved, saved.Save());
    }

    [TestCase(TypeArgs = [typeof(PrivateCounter)])]
    [TestCase(TypeArgs = [typeof(DataBesideIgnored)])]
    [TestCase(TypeArgs = [typeof(Encapsulated)])]
    [TestCase(TypeArgs = [typeof(WrappedList)])]
    [TestCase(TypeArgs = [typeof(RenamedParameter)])]
    [TestCase(TypeArgs = [typeof(ReadOnlyStructs)])]
    public void APrivateField_IsRestoredOrElseReportedForNativeAot<T>()
        where T : IShape, new()
    {
        if (isNative)
            Assert.That(Filled<T>().Save, Throws.InstanceOf<IOException>().With.Message.Contains(typeof(T).Name + "."));
        else
            ACommonShape_IsRestored<T>();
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

    [TestCase("JsonDerivedType", TypeArgs = [typeof(Interfaces)])]
    [TestCase("JsonConverter", TypeArgs = [typeof(Priorities)])]
    [TestCase("as keys", TypeArgs = [typeof(TupleKeys)])]
    [TestCase("JsonConverter", TypeArgs = [typeof(Grid)])]
    [TestCase("JsonConverter", TypeArgs = [typeof(BigNumbers)])]
    public void ATypeThatCannotBeRead_IsRefusedAtTheStart<T>(string cure)
        where T : IShape, new() => Assert.That(() => RaftTestCluster.StartAsync(1, _ => Create<T>()),
            Throws.InstanceOf<SerializationException>().With.Message.Match($"{typeof(T).Name}.Items.*{cure}"));

    [TestCase("Items.*JsonDerivedType", TypeArgs = [typeof(Derived)])]
    [TestCase("Items.*its own type", TypeArgs = [typeof(Boxed)])]
    [TestCase("Items.*by a key", TypeArgs = [typeof(Aliased)])]
    [TestCase("Items.*initializer", TypeArgs = [typeof(InnerComparer)])]
    [TestCase("_waiting.*public property", TypeArgs = [typeof(PrivateObjects)])]
    [TestCase("_waiting.*by a key", TypeArgs = [typeof(ChosenObjects)])]
    [TestCase("_current.*by a key", TypeArgs = [typeof(ChosenObject)])]
    [TestCase("_policy.*JsonIgnore", TypeArgs = [typeof(LatePolicy)])]
    [TestCase("_due.*JsonIgnore", TypeArgs = [typeof(LateQueue)])]
    [TestCase("Items.Owner.*in a class", TypeArgs = [typeof(ListWithProperty)])]
    [TestCase("Items.*surrogate", TypeArgs = [typeof(SplitSurrogate)])]
    public async Task AValueThatWouldChange_FailsTheSnapshotAndTheTestCluster<T>(string memberAndCure)
        where T : IShape, new()
    {
        string message = $"{typeof(T).Name}.{memberAndCure}";
        Assert.That(Filled<T>().Save, Throws.InstanceOf<IOException>().With.Message.Match(message));

        TypedMachine<T, int, int> machine = null!;
        await using RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(1, _ => machine = Create<T>());
        await machine.ProposeAsync(1);
        Assert.That(async () => await cluster.DisposeAsync(),
            Throws.InvalidOperationException.With.Message.Match(message));
    }

    private void AssertRestores<T>(TypedMachine<T, int, int> saved, byte[] snapshot)
        where T : IShape, new()
    {
        TypedMachine<T, int, int> restored = Create<T>();
        INodeBound<int> bound = restored;
        bound.Reset();
        bound.CheckInitialState();
        ((IStateMachine<int>)restored).Restore(new MemoryStream(snapshot));
        Assert.That(restored.Current.Show(), Is.EqualTo(saved.Current.Show()));
        saved.Current.Add(4);
        restored.Current.Add(4);
        Assert.That(restored.Current.Show(), Is.EqualTo(saved.Current.Show()), "after another command");
    }

    private TypedMachine<T, int, int> Filled<T>()
        where T : IShape, new()
    {
        TypedMachine<T, int, int> machine = Create<T>();
        for (int number = 1; number <= 3; number++)
            machine.Current.Add(number);

        machine.Current.Show(); // fills the caches
        return machine;
    }

    private TypedMachine<T, int, int> Create<T>()
        where T : IShape, new()
    {
        return new(new T(), Apply, new JsonRaftSerializer(Json) { IsNative = isNative });

        static int Apply(TypedMachine<T, int, int> machine, int number)
        {
            machine.Current.Add(number);
            return number;
        }
    }
}
