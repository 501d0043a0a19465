using System.Collections;
using System.Reflection;
using System.Reflection.Emit;
using System.Runtime.Serialization;
using System.Text.Json.Serialization;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Generated graphs and generated changes of a type, judged by <see cref="RawGraph"/>.</summary>
public sealed class ImageProperties
{
    private static readonly Arbitrary<int> Seeds = Gen.Choose(0, int.MaxValue).ToArbitrary();

    private enum Change
    {
        None,
        Moved,
        Added,
        DeclaredRenamed,
        DeclaredRemoved,
        Widened,
        Respelled,
        RemovedUnset,
        OtherSequence,
        Renamed,
        Removed,
        Narrowed,
    }

    [Test]
    public void AGraph_IsRestoredExactly() => Check(GraphIsRestored, 15);

    [Test]
    public void AChangedType_KeepsItsDataOrRefusesIt() => Check(ChangeIsSafe, 20);

    [Test]
    [Category("Long")]
    public void ManyGraphs_AreRestoredExactly() => Check(GraphIsRestored, TestScale.Of(150));

    [Test]
    [Category("Long")]
    public void ManyChangedTypes_KeepTheirDataOrRefuseIt() => Check(ChangeIsSafe, TestScale.Of(100));

    private static void Check(Action<int> property, int count) =>
        Prop.ForAll(Seeds, property).Check(TestDefaults.Properties.WithMaxTest(count).WithQuietOnSuccess(true));

    private static void GraphIsRestored(int seed)
    {
        GraphGenerator.Node graph = new GraphGenerator(seed).Graph();
        ImageFormat copier = Images.Of(graph.GetType(), ImagePurpose.Copy);
        GraphGenerator.Node restored = Images.Restore(graph);
        Assert.That(RawGraph.FindDifference(graph, restored), Is.Null);
        Assert.That(((GraphGenerator.Node)copier.Copy(graph)!).Links, Has.Count.EqualTo(graph.Links.Count));

        // A changed type beside it makes the whole image pass through the adapter.
        object adapted = Images.Reread<(decimal, GraphGenerator.Node), (int, GraphGenerator.Node)>((1.0m, graph)).Item2;
        Assert.That(RawGraph.FindDifference(graph, adapted), Is.Null, "adapted");

        // Where new keys appear depends on the keys that were removed.
        foreach (IDictionary map in graph.Links.Concat(restored.Links).OfType<IDictionary>().Where(
            map => !map.IsReadOnly && map.GetType().GenericTypeArguments[0] == typeof(int) && map.Count > 0))
        {
            object? value = map.Values.Cast<object?>().First();
            for (int key = 1; key < 50; key++)
                map[key] = value;
        }

        Assert.That(RawGraph.FindDifference(graph, restored), Is.Null, "after more additions");
    }

    /// <summary>The fields share objects, so that a removed one may hold what another needs.</summary>
    private static void ChangeIsSafe(int seed)
    {
        System.Random random = new(seed);
        GraphGenerator generator = new(seed);
        (Change Change, Type Type, object? Value)[] fields = [.. Enumerable.Range(0, random.Next(1, 7)).Select(_ =>
        {
            Change change = (Change)random.Next(random.Next(4) == 0 ? 12 : 9);
            GraphGenerator.Source source = generator.Choose(random.Next(3));
            return change is Change.Widened or Change.Renamed or Change.Removed
                    ? (change, typeof(int), random.Next(1, int.MaxValue))
                : change == Change.RemovedUnset ? (change, source.Type, null)
                : change == Change.OtherSequence ? (change, typeof(IEnumerable<int>), new LinkedList<int>([seed, 1]))
                : change == Change.Narrowed ? (change, typeof(long), (object?)long.MaxValue)
                : (change, source.Type, source.Next());
        })];
        Type before = Emit(fields, isNew: false), after = Emit(fields, isNew: true);
        object old = Activator.CreateInstance(before)!;
        foreach ((int i, (Change change, _, object? value)) in fields.Index()
            .Where(one => one.Item.Change != Change.Added))
        {
            before.GetField($"f{i}")!.SetValue(old, value);
        }

        MemoryStream image = Images.Write(old, before);
        string[] lost =
            [.. fields.Index().Where(one => one.Item.Change >= Change.Renamed).Select(one => $"f{one.Index}")];
        if (lost.Length > 0)
        {
            Assert.That(() => Images.Of(after).Read(image),
                Throws.InstanceOf<SerializationException>().With.Message.Match(string.Join('|', lost)));
            return;
        }

        // All other changes are compatible, so a refusal fails the property.
        object restored = Images.Of(after).Read(image)!;
        int[] kept = [.. Enumerable.Range(0, fields.Length)
            .Where(i => fields[i].Change is not (Change.DeclaredRemoved or Change.RemovedUnset))];
        object?[] expected = Array.ConvertAll(kept, i => fields[i].Change == Change.Added ? 42
            : fields[i].Change == Change.OtherSequence ? new long[] { seed, 1 }
            : fields[i].Change == Change.Widened ? (long)(int)fields[i].Value! : fields[i].Value);
        object?[] actual = Array.ConvertAll(
            kept, i => after.GetFields().Single(field => field.Name[^1] == '0' + i).GetValue(restored));
        Assert.That(RawGraph.FindDifference(expected, actual), Is.Null);
    }

    /// <summary>Compiles one build's class. The new one reverses its fields, and has some in a base class.</summary>
    private static Type Emit((Change Change, Type Type, object? Value)[] fields, bool isNew)
    {
        ModuleBuilder module = AssemblyBuilder.DefineDynamicAssembly(new("Build"), AssemblyBuilderAccess.Run)
            .DefineDynamicModule("Build");
        TypeBuilder parent = module.DefineType("Parent", TypeAttributes.Public);
        TypeBuilder state = module.DefineType("State", TypeAttributes.Public, parent);
        ILGenerator constructor = state.DefineConstructor(MethodAttributes.Public, CallingConventions.Standard, [])
            .GetILGenerator();
        foreach ((int i, (Change change, Type type, _)) in isNew ? fields.Index().Reverse() : fields.Index())
        {
            if (isNew ? change is Change.Removed or Change.RemovedUnset : change == Change.Added)
                continue;

            Change applied = isNew ? change : Change.None;
            FieldBuilder field = (applied == Change.Moved ? parent : state).DefineField(
                applied is Change.Renamed or Change.DeclaredRenamed ? $"g{i}"
                    : applied == Change.Respelled ? $"_F{i}" : $"f{i}",
                applied == Change.Widened ? typeof(long) : applied == Change.OtherSequence ? typeof(long[])
                    : applied is Change.Narrowed or Change.Added ? typeof(int) : type,
                FieldAttributes.Public);
            if (applied == Change.DeclaredRenamed)
                field.SetCustomAttribute(new(typeof(JsonPropertyNameAttribute).GetConstructors()[0], [$"f{i}"]));

            if (applied == Change.DeclaredRemoved)
                field.SetCustomAttribute(new(typeof(JsonIgnoreAttribute).GetConstructors()[0], []));

            if (applied == Change.Added)
            {
                constructor.Emit(OpCodes.Ldarg_0);
                constructor.Emit(OpCodes.Ldc_I4, 42);
                constructor.Emit(OpCodes.Stfld, field);
            }
        }

        constructor.Emit(OpCodes.Ret);
        parent.CreateType();
        return state.CreateType();
    }
}
