using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Numerics;
using System.Text;
using System.Text.Json.Nodes;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Generates object graphs whose types are nested at random, with shared objects and cycles.</summary>
public sealed class GraphGenerator(int seed)
{
    private readonly Random _random = new(seed);
    private readonly List<Node> _nodes = [];

    [Flags]
    public enum Rights : byte
    {
        None = 0,
        Read = 1,
        Write = 2,
    }

    public interface IHolder;

    public Node Graph()
    {
        Node root = NewNode();
        for (int count = _random.Next(1, 8); count > 0; count--)
            Pick([.. _nodes]).Links.Add(Any(depth: 4));

        return root;
    }

    /// <summary>A generator for a random type.</summary>
    public Source Choose(int depth) => depth == 0 ? Leaf() : Choose(depth - 1).Wrap(this);

    private object? Any(int depth) => Choose(_random.Next(depth)).Next();

    private T Pick<T>(params ReadOnlySpan<T> choices) => choices[_random.Next(choices.Length)];

    private T[] Some<T>(Func<T> next) => [.. Enumerable.Range(0, _random.Next(4)).Select(_ => next())];

    private string Text() =>
        new(Some(() => Pick('a', 'A', 'b', '"', '\\', '\0', '$', 'é', '\uD83D', '\uDE00', '\u2028')));

    private Node NewNode()
    {
        Node node = new(_nodes.Count, _nodes.Count > 0 ? Pick([.. _nodes]) : null);
        _nodes.Add(node);
        return node;
    }

    private Node AnyNode() => _nodes.Count == 0 || _random.Next(3) == 0 ? NewNode() : Pick([.. _nodes]);

    private Source Leaf() => _random.Next(22) switch
    {
        0 => Of(() => _random.Next(-5, 5)),
        1 => Of(() => Pick(long.MinValue, long.MaxValue, _random.NextInt64())),
        2 => Of(Text),
        3 => Of(() => Pick(-0.0, double.NaN,
            double.NegativeInfinity, BitConverter.Int64BitsToDouble(-_random.NextInt64()))),
        4 => Of(() => BitConverter.Int32BitsToSingle(_random.Next(int.MinValue, int.MaxValue))),
        5 => Of(() => new decimal(Pick(0, 1, 1000), 0, Pick(0, -1), Pick(true, false), (byte)_random.Next(29))),
        6 => Of(() => new DateTime(_random.NextInt64(DateTime.MaxValue.Ticks), Pick(Enum.GetValues<DateTimeKind>()))),
        7 => Of(() => DateTimeOffset.UnixEpoch.AddTicks(_random.Next())
            .ToOffset(TimeSpan.FromMinutes(_random.Next(-99, 99)))),
        8 => Of(() => (Rights)_random.Next(6)),
        9 => Of(() => BigInteger.Pow(-7, _random.Next(60))),
        10 => Of(() => Pick<int?>(null, 1)),
        11 => Of(() => (char)_random.Next(0xD7F0, 0xD810)),
        12 => Of(() => new StringBuilder(Text())),
        13 => Of(() => new Uri(Pick("https://Example.org/a%20b?c", "../up"), UriKind.RelativeOrAbsolute)),
        14 => Of(() => Some(() => (byte)_random.Next())),
        15 => Of(() => (TimeSpan.FromTicks(-_random.NextInt64()), TimeOnly.MaxValue, DateOnly.MinValue,
            (Half)0.1, Int128.MinValue)),
        16 => Of(() => Pick(new Random(_random.Next()), new Random())),
        17 => Of(() => JsonNode.Parse("""{"a":[1.10,{"b":null}]}""")!["a"]![_random.Next(2)]),
        18 => Of(() => Pick(Status.Open, Status.Paid, null)),
        _ => Of(AnyNode),
    };

    private static Source<T> Of<T>(Func<T> next) => new(next);

    private Source Wrap<T>(Func<T> next) => _random.Next(32) switch
    {
        0 => Of(() => Some(next)),
        1 => Of(() => Some(next).ToList()),
        2 => Of(() => new Queue<T>(Some(next))),
        3 => Of(() => new Stack<T>(Some(next))),
        4 => Of(() => new LinkedList<T>(Some(next)) is var list && list.Count > 0 ? (list, list.Last) : (list, null)),
        5 => Of(() => Churn(new Dictionary<int, T>(), next)),
        6 => Of(() => Churn(new ConcurrentDictionary<int, T>(), next)),
        7 => Of(() => Churn(Pick<IDictionary<int, T>>(
            new SortedDictionary<int, T>(new Descending()), new SortedList<int, T>(),
                new OrderedDictionary<int, T>()), next)),
        8 => Of(() => Fill(
            new Dictionary<string, T>(Pick(StringComparer.OrdinalIgnoreCase, StringComparer.Ordinal)), Text, next)),
        9 => Of(() => Fill(new Dictionary<Node, T>(), AnyNode, next)),
        10 => Of(() => (Some(AnyNode).ToHashSet(), Some(AnyNode).ToImmutableHashSet(), next())),
        11 => Of(() => (Some(next).ToImmutableList(), Some(next).ToImmutableArray())),
        12 => Of(() => (ImmutableStack.Create(Some(next)), ImmutableQueue.Create(Some(next)))),
        13 => Of(() => Churn(new Dictionary<int, T>(), next).ToImmutableSortedDictionary(new Descending())),
        14 => Of(() => Fill(new Dictionary<int, T>(), _random.Next, next).ToFrozenDictionary()),
        15 => Of(() => new PriorityQueue<T, int>(
            Some(next).Concat(Some(next)).Select(item => (item, _random.Next(2))))),
        16 => Of(() => new[,] { { next(), next() }, { next(), next() }, { next(), next() } }),
        17 => Of(() => new Hidden<T>(next())),
        18 => Of(() => new Pair<T>(next(), Text())),
        19 => Of(() => new Value<T>(next())),
        20 => Of<Base<T>>(() => _random.Next(2) == 0 ? new Base<T>(next()) : new Derived<T>(next(), next())),
        21 => Of<object?>(() => next()),
        22 => Of(() => Pick<IHolder>(new Value<T>(next()), new Hidden<T>(next()))),
        23 => Of(() => Pick<IReadOnlyList<T>>(
            Some(next), Some(next).ToList(), [next()], [next(), next()], Some(next).AsReadOnly())),
        24 => Of(() => next() is var shared ? Tuple.Create(shared, shared) : null),
        25 => Of(() => new Tagged<T>(Some(next), Text())),
        26 => Of(() => new ObservableCollection<T>(Some(next))),
        27 => Of(() => new[] { next(), next() } is var array
            ? (array, array.AsMemory(1), new ArraySegment<T>(array)) : default),
        28 => Of(() => new Lazy<T>(next())),
        29 => Of(() => (new ConcurrentQueue<T>(Some(next)), new ConcurrentStack<T>(Some(next)),
            new ConcurrentBag<T>(Some(next)))),
        30 => Of(() => Pick<Value<T>?>(null, new Value<T>(next()))),
        _ => Of(() => KeyValuePair.Create(Text(), next())),
    };

    private Dictionary<TKey, T> Fill<TKey, T>(Dictionary<TKey, T> map, Func<TKey> key, Func<T> next)
        where TKey : notnull
    {
        Array.ForEach(Some(key), one => map[one] = next());
        return map;
    }

    /// <summary>Adds and removes keys, which leaves free slots.</summary>
    private TMap Churn<TMap, T>(TMap map, Func<T> next)
        where TMap : IDictionary<int, T>
    {
        for (int step = _random.Next(12); step > 0; step--)
        {
            int key = 37 * _random.Next(6);
            if (!map.Remove(key))
                map[key] = step < 4 ? next() : default!;
        }

        return map;
    }

    /// <summary>Generates the values of one type.</summary>
    public abstract class Source
    {
        public abstract Type Type { get; }

        public abstract object? Next();

        public abstract Source Wrap(GraphGenerator generator);
    }

    /// <summary>A key whose hash depends on an object that may be incomplete while the key is read.</summary>
    public sealed class Node(int id, Node? parent)
    {
        private readonly Node? _parent = parent;

        public List<object?> Links { get; } = [];

        private int Id { get; } = id;

        public override int GetHashCode() => (31 * (_parent?.Id ?? 0)) + Id;

        public override bool Equals(object? obj) => obj is Node other && other.Id == Id;
    }

    public sealed class Status
    {
        public static readonly Status Open = new(), Paid = new();

        private Status()
        {
        }
    }

    private sealed class Source<T>(Func<T> next) : Source
    {
        public override Type Type => typeof(T);

        public override object? Next() => next();

        public override Source Wrap(GraphGenerator generator) => generator.Wrap(next);
    }

    private sealed class Descending : IComparer<int>
    {
        public int Compare(int x, int y) => y.CompareTo(x);
    }

    public sealed class Hidden<T>(T cacheLoadedHash) : IHolder
    {
        public T Value
        {
            get => throw new InvalidOperationException($"A getter was called on {cacheLoadedHash}.");
            set => throw new InvalidOperationException("A setter was called.");
        }
    }

    public sealed record Pair<T>(T First, string Second);

    public readonly record struct Value<T>(T Inner) : IHolder;

    public class Base<T>(T value)
    {
        private readonly T _value = value;

        public override string? ToString() => _value?.ToString();
    }

    public sealed class Derived<T>(T inherited, T value) : Base<T>(inherited)
    {
        private readonly Lock _lock = new();
        private readonly T _value = value;

        public override string ToString() => $"{_lock} {_value}";
    }

    public sealed class Tagged<T>(T[] items, string tag) : List<T>(items)
    {
        public string Tag { get; } = tag;
    }
}
