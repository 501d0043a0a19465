using System.Reflection;
using System.Runtime.InteropServices;
using System.Text;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>Compares every field that two engines can reach, except for those in <see cref="UnsavedState"/>.</summary>
internal static class EngineGraph
{
    private const BindingFlags Private = BindingFlags.Instance | BindingFlags.NonPublic;

    private static readonly ObjectGraph Graph = Create(onCompared: null);

    public static ObjectGraph Create(Action<FieldInfo, object?>? onCompared) =>
        new(Exemptions.UnsavedField, ViewOf, ContentOf, onCompared);

    /// <summary>The path to the first difference, and both values; null if there is none.</summary>
    public static string? FindDifference(OracleEngine expected, OracleEngine actual) =>
        Graph.FindDifference(expected.Runner, actual.Runner);

    private static object ViewOf(object value) => value switch
    {
        Command command => command.FullName,
        PackedExpiries times => times.ToTable(),

        // Even a read creates its database.
        Keyspace[] used => used.Where(one => one.Count > 0).ToDictionary(one => one.Number),
        _ when Is(value, typeof(Dict<>)) => Call(nameof(PairsOf), value),
        _ => value,
    };

    /// <summary>What is compared in place of the fields that are only layout.</summary>
    private static object? ContentOf(object value) => value switch
    {
        RedisValue held => (object?)held.Object ?? held.ToArray(),
        ListPack { Capacity: > 0 } pack => pack.Bytes.ToArray(),
        IntSet { Capacity: > 0 } integers => integers.Bytes.ToArray(),
        KeyTable keys => Indexes(keys.Count).Select(i => KeyValuePair.Create(Text(keys.KeyAt(i)), keys.ValueAt(i))),
        ExpiryHeap heap => ExpiriesOf(heap),
        ExpiryTable times =>
            (times.CountedBytes, Indexes(times.Count).ToDictionary(i => Text(times.NameAt(i)), times.TimeAt)),
        ScoreTree tree => MembersOf(tree),
        HashValue hash => (object?)hash.Packed ?? hash.ToTable(),
        QuickList list => NodesOf(list),
        StreamGroup group => (OwnersOf(group), string.Join(' ', group.InClaimOrder)),
        StreamProducers producers => typeof(StreamProducers).GetProperty("Producers", Private)!.GetValue(producers),
        Reservation one => one.Waiter with { User = "", PendingError = [], WakeAt = 0 },
        Databases databases => StoredRepliesOf(databases),
        ExpiringBytes bytes => BytesByTime(bytes),

        // An EffectStream exists only where something follows the entries' effects.
        AttachedParts<CommandContext> parts => Field<object?[]>(parts, "_parts").OfType<object>()
            .Where(part => part is not EffectStream).ToDictionary(part => part.GetType().Name),
        _ when Is(value, typeof(ElementTable<>)) => Call(nameof(ElementsOf), value),
        _ when Is(value, typeof(IdTable<>)) => Call(nameof(EntriesOf), value),
        _ => null,
    };

    private static bool Is(object value, Type generic) =>
        value.GetType() is { IsGenericType: true } type && type.GetGenericTypeDefinition() == generic;

    private static object Call(string method, object table) =>
        typeof(EngineGraph).GetMethod(method, BindingFlags.Static | BindingFlags.NonPublic)!
            .MakeGenericMethod(table.GetType().GenericTypeArguments).Invoke(null, [table])!;

    private static T Field<T>(object owner, string name) =>
        (T)owner.GetType().GetField(name, Private)!.GetValue(owner)!;

    private static IEnumerable<int> Indexes(int count) => Enumerable.Range(0, count);

    private static string Text(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    private static Dictionary<string, object?> PairsOf<T>(Dict<T> dict) =>
        Indexes(dict.Count).ToDictionary(i => Text(dict.KeyAt(i)), i => (object?)dict.ValueAt(i));

    private static byte[] ElementsOf<T>(ElementTable<T> table)
        where T : unmanaged
    {
        ByteBuilder elements = new();
        for (int i = 0; i < table.Count; i++)
            elements.PutWord(table.KeyAt(i)).PutWord(table.TextAt(i)).PutRaw(MemoryMarshal.AsBytes([table.ValueAt(i)]));
        return elements.ToArray();
    }

    /// <summary>Also checks that a search finds each id, as it would in a table that was built in order.</summary>
    private static (string Ids, List<T> Values) EntriesOf<T>(IdTable<T> table)
        where T : struct
    {
        List<string> ids = [];
        List<T> values = [];
        for (IdPosition at = table.First; !table.IsNone(at); at = table.Next(at))
        {
            ids.Add(table.Seek(table.IdAt(at)) == at ? table.IdAt(at).ToString() : "misplaced");
            values.Add(table.ValueAt(at));
        }

        return (string.Join(' ', ids), values);
    }

    private static (int First, string All) ExpiriesOf(ExpiryHeap heap) => (heap.Count == 0 ? -1 : heap.EarliestKeyIndex,
        string.Join(' ', Indexes(heap.Count).Select(i => (heap.KeyIndexAt(i), heap.TimeOf(i + 1))).Order()));

    private static byte[] MembersOf(ScoreTree tree)
    {
        ByteBuilder members = new();
        ScoreTreeCursor at = tree.Count == 0 ? default : tree.Seek(0);
        for (int left = tree.Count; left > 0; left--, at.MoveNext())
            members.Put(BitConverter.DoubleToInt64Bits(at.Score)).PutWord(at.Member);
        return members.ToArray();
    }

    private static IEnumerable<QuickListNode> NodesOf(QuickList list)
    {
        for (QuickListNode? node = list.Head; node is not null; node = node.Next)
            yield return node;
    }

    private static string OwnersOf(StreamGroup group)
    {
        List<string> owners = [];
        for (StreamGroup.PendingCursor at = group.Pending(StreamId.Min, StreamId.Max); at.MoveNext();)
            owners.Add(at.Current.Consumer is { } owner ? Text(owner.Name) : "(released)");
        return string.Join(' ', owners);
    }

    /// <summary>Those that have expired stay until their whole block has, but no request finds them.</summary>
    private static List<byte[]> StoredRepliesOf(Databases databases)
    {
        List<byte[]> records = [];
        foreach (FrozenReplies block in databases.StoredReplies.Blocks())
        {
            for (ReadOnlySpan<byte> left = block.Read().Span; !left.IsEmpty;)
            {
                StoredReply stored = StoredReplies.ReadFirst(left);
                if (stored.ExpiresAt > databases.Now)
                    records.Add(left[..stored.Length].ToArray());
                left = left[stored.Length..];
            }
        }

        return records;
    }

    private static Dictionary<long, long> BytesByTime(ExpiringBytes bytes) =>
        Field<Dictionary<long, long>>(bytes, "_bytesByTime").Where(time => time.Value != 0)
            .OrderBy(time => time.Key).ToDictionary();
}
