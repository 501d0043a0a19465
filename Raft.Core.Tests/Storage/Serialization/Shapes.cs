using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Numerics;
using System.Text.Json.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>A state as a C# developer writes it. What it shows must be the same after a restore.</summary>
public interface IShape
{
    void Add(int number);

    string Show();
}

/// <summary>The states of <see cref="ShapeTests"/>.</summary>
internal static partial class Shapes
{
    public static string Join<T>(IEnumerable<T> items) => string.Join(',', items);

    internal sealed class GetOnlyDictionary : IShape
    {
        public Dictionary<string, int> Items { get; } = new(StringComparer.OrdinalIgnoreCase);
        public void Add(int number) => Items[$"K{number}"] = number;
        public string Show() => $"{Items.Count} {Items.ContainsKey("k1")}";
    }

    internal sealed class SeededList : IShape
    {
        public List<int> Items { get; } = [7];
        public void Add(int number) => Items.Add(number);
        public string Show() => Join(Items);
    }

    internal sealed class GetOnlySet : IShape
    {
        public HashSet<int> Items { get; } = [];
        public void Add(int number) => Items.Add(number);
        public string Show() => Join(Items);
    }

    internal sealed class GetOnlyQueue : IShape
    {
        public Queue<int> Items { get; } = [];
        public void Add(int number) => Items.Enqueue(number);
        public string Show() => Join(Items);
    }

    internal sealed class GetOnlyStack : IShape
    {
        public Stack<int> Items { get; } = [];
        public void Add(int number) => Items.Push(number);
        public string Show() => Join(Items);
    }

    internal sealed class GetOnlyArray : IShape
    {
        public int[] Items { get; } = new int[9];
        public void Add(int number) => Items[number] = number;
        public string Show() => Join(Items);
    }

    internal sealed class GetOnlyObject : IShape
    {
        public Account Only { get; } = new();
        public void Add(int number) => Only.Balance += number;
        public string Show() => $"{Only.Balance}";
    }

    internal sealed class PrivateSetter : IShape
    {
        public long Sum { get; private set; }
        public void Add(int number) => Sum += number;
        public string Show() => $"{Sum}";
    }

    internal sealed class Fields : IShape
    {
        public readonly List<int> Items = [];
        public long Sum;
        public void Add(int number) => Items.Add((int)(Sum += number));
        public string Show() => $"{Join(Items)} {Sum}";
    }

    internal sealed class Tuples : IShape
    {
        public List<(string Name, int Amount)> Items { get; set; } = [];
        public void Add(int number) => Items.Add(("a", number));
        public string Show() => Join(Items);
    }

    internal sealed class SettableComparer : IShape
    {
        public Dictionary<string, int> Items { get; set; } = new(StringComparer.OrdinalIgnoreCase);
        public void Add(int number) => Items[$"K{number}"] = number;
        public string Show() => $"{Items.Count} {Items.ContainsKey("k1")}";
    }

    internal sealed class InitComparer : IShape
    {
        public ConcurrentDictionary<string, int> Items { get; init; } = new(StringComparer.OrdinalIgnoreCase);
        public void Add(int number) => Items[$"K{number}"] = number;
        public string Show() => $"{Items.Count} {Items.ContainsKey("k1")}";
    }

    internal sealed class ImmutableComparer : IShape
    {
        public ImmutableDictionary<string, int> Items { get; set; } =
            ImmutableDictionary.Create<string, int>(StringComparer.OrdinalIgnoreCase);
        public void Add(int number) => Items = Items.Add($"K{number}", number);
        public string Show() => $"{Items.Count} {Items.ContainsKey("k1")}";
    }

    internal sealed class SortedByLambda : IShape
    {
        public SortedSet<Circle> Items { get; } = new(Comparer<Circle>.Create((a, b) => b.Radius - a.Radius));
        public void Add(int number) => Items.Add(new Circle(number));
        public string Show() => Join(Items);
    }

    internal sealed class SetBehindInterface : IShape
    {
        public ICollection<int> Items { get; set; } = new HashSet<int>();
        public void Add(int number) => Items.Add(number % 2);
        public string Show() => Join(Items);
    }

    internal sealed class NestedStacks : IShape
    {
        public List<Stack<int>> Items { get; set; } = [];
        public void Add(int number) => Items.Add(new Stack<int>([0, number]));
        public string Show() => Join(Items.Select(Join));
    }

    internal sealed class PersistentStack : IShape
    {
        public ImmutableStack<int> Items { get; set; } = [];
        public void Add(int number) => Items = Items.Push(number);
        public string Show() => Join(Items);
    }

    internal sealed class PersistentSet : IShape
    {
        public ImmutableHashSet<string> Items { get; private set; } = [];
        public void Add(int number) => Items = Items.Add($"{number}");
        public string Show() => Join(Items.Order());
    }

    internal sealed class ReadOnlyView : IShape
    {
        private readonly List<int> _items = [];
        public IReadOnlyList<int> Items => _items;
        public void Add(int number) => _items.Add(number);
        public string Show() => Join(Items);
    }

    internal sealed class Infinity : IShape
    {
        public double Lowest { get; set; } = double.PositiveInfinity;
        public void Add(int number) => Lowest += number;
        public string Show() => $"{Lowest}";
    }

    internal sealed class Polymorphic : IShape
    {
        public List<Animal> Items { get; } = [];
        public void Add(int number) => Items.Add(new Dog(number));
        public string Show() => Join(Items);
    }

    internal sealed class Computed : IShape
    {
        public List<int> Items { get; set; } = [];
        public long Now => System.Diagnostics.Stopwatch.GetTimestamp();
        public IEnumerable<int> Even => Items.Where(item => item % 2 == 0);
        public void Add(int number) => Items.Add(number);
        public string Show() => Join(Even);
    }

    internal sealed class LockAndEvent : IShape
    {
        private readonly object _gate = new();
        private readonly Lock _lock = new();
        public event Action Changed = () => { };
        public List<int> Items { get; set; } = [];
        public void Add(int number) => Items.Add(number);
        public string Show() => $"{Join(Items)} {_gate} {_lock} {Changed}";
    }

    internal sealed class LazyCache : IShape
    {
        private int? _sum;
        public List<int> Items { get; set; } = [];
        public void Add(int number) => (Items, _sum) = ([.. Items, number], null);
        public string Show() => $"{_sum ??= Items.Sum()}";
    }

    internal sealed class LazyIndex : IShape
    {
        private Dictionary<int, Account>? _byPosition;
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => (_byPosition ??= Items.Index().ToDictionary())[0].Balance += number;
        public string Show() => $"{Items[0].Balance}";
    }

    internal sealed class RebuiltIndex : IShape, IJsonOnDeserialized
    {
        public List<Account> Items { get; set; } = [];
        public Dictionary<int, Account> ByKey { get; } = [];
        public void OnDeserialized() => Items.ForEach(account => ByKey.Add(ByKey.Count, account));
        public void Add(int number) => Items.Add(ByKey[Items.Count] = new Account { Balance = number });
        public string Show() => $"{ByKey.Count} {ByKey[0] == Items[0]}";
    }

    internal sealed class IgnoredCache : IShape
    {
        [JsonIgnore]
        public int Latest { get; set; }
        public List<int> Items { get; set; } = [];
        public void Add(int number) => Items.Add(Latest = number);
        public string Show() => Join(Items);
    }

    internal sealed class PrivateCounter : IShape
    {
        private int _nextId;
        public List<int> Items { get; set; } = [];
        public void Add(int number) => Items.Add(++_nextId);
        public string Show() => Join(Items);
    }

    internal sealed class DataBesideIgnored : IShape
    {
        private readonly List<int> _items = [];
        private int? _first;
        [JsonIgnore]
        public int Latest { get; set; }
        public void Add(int number) => _items.Add(_first ??= Latest = number);
        public string Show() => $"{_first} {Join(_items)}";
    }

    internal sealed class Encapsulated : IShape
    {
        private readonly Dictionary<string, Account> _accounts = new(StringComparer.OrdinalIgnoreCase);
        public void Add(int number) => _accounts[$"K{number}"] = new Account { Balance = number };
        public string Show() => $"{_accounts.Count} {_accounts["k2"].Balance}";
    }

    internal sealed class WrappedList : IShape
    {
        private readonly List<int> _items = [];
        public ReadOnlyCollection<int> Items => _items.AsReadOnly();
        public void Add(int number) => _items.Add(number);
        public string Show() => Join(Items);
    }

    internal sealed class RenamedParameter : IShape
    {
        public List<Customer> Items { get; set; } = [];
        public void Add(int number) => Items.Add(new Customer($"{number}") { Rank = number });
        public string Show() => Join(Items.Select(customer => (customer.Name, customer.Rank)));
    }

    internal sealed class ReadOnlyStructs : IShape
    {
        public List<Money?> Items { get; set; } = [];
        public void Add(int number) => Items.Add(new Money(number));
        public string Show() => Join(Items.Select(money => money?.Cents));
    }

    internal sealed class Interfaces : IShape
    {
        public List<IShape> Items { get; } = [];
        public void Add(int number) => Items.Add(new Fields());
        public string Show() => Join(Items);
    }

    internal sealed class Priorities : IShape
    {
        public PriorityQueue<int, int> Items { get; } = new();
        public void Add(int number) => Items.Enqueue(number, number);
        public string Show() => $"{Items.Count}";
    }

    internal sealed class TupleKeys : IShape
    {
        public Dictionary<(int, int), int> Items { get; set; } = [];
        public void Add(int number) => Items[(number, 0)] = number;
        public string Show() => Join(Items);
    }

    internal sealed class Grid : IShape
    {
        public int[,] Items { get; set; } = new int[9, 9];
        public void Add(int number) => Items[number, 0] = number;
        public string Show() => Join(Items.Cast<int>());
    }

    internal sealed class BigNumbers : IShape
    {
        public List<BigInteger> Items { get; set; } = [];
        public void Add(int number) => Items.Add(number);
        public string Show() => Join(Items);
    }

    internal sealed class Derived : IShape
    {
        public List<Figure> Items { get; set; } = [];
        public void Add(int number) => Items.Add(new Circle(number));
        public string Show() => Join(Items);
    }

    internal sealed class Boxed : IShape
    {
        public Dictionary<string, object> Items { get; set; } = [];
        public void Add(int number) => Items[$"K{number}"] = number;
        public string Show() => Join(Items);
    }

    internal sealed class Aliased : IShape
    {
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => Items.Add(Items[0]);
        public string Show() => Join(Items);
    }

    internal sealed class InnerComparer : IShape
    {
        public List<HashSet<string>> Items { get; set; } = [];
        public void Add(int number) => Items.Add(new HashSet<string>(StringComparer.OrdinalIgnoreCase));
        public string Show() => Join(Items);
    }

    internal sealed class PrivateObjects : IShape
    {
        private readonly Queue<Account> _waiting = [];
        public List<Account> Items { get; set; } = [];
        public void Add(int number) => _waiting.Enqueue(new Account());
        public string Show() => Join(_waiting);
    }

    internal sealed class ChosenObjects : IShape
    {
        private readonly Queue<Account> _waiting = [];
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => _waiting.Enqueue(Items[0]);
        public string Show() => Join(_waiting);
    }

    internal sealed class ChosenObject : IShape
    {
        private Account? _current;
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => _current = Items[0];
        public string Show() => $"{_current}";
    }

    internal sealed class LatePolicy : IShape
    {
        private IComparable? _policy;
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => _policy = number > 0 ? number : "none";
        public string Show() => $"{_policy}";
    }

    internal sealed class LateQueue : IShape
    {
        private PriorityQueue<int, int>? _due;
        public List<Account> Items { get; set; } = [new()];
        public void Add(int number) => (_due ??= new()).Enqueue(number, number);
        public string Show() => $"{_due?.Count}";
    }

    internal sealed class Unstorable : IShape
    {
        private readonly List<WeakReference> _failures = [];
        public void Add(int number) => _failures.Add(new WeakReference(this));
        public string Show() => Join(_failures);
    }

    internal sealed class LateLambda : IShape
    {
        public List<SortedSet<int>> Items { get; } = [];
        public void Add(int number) => Items.Add(new SortedSet<int>(Comparer<int>.Create((a, b) => b - a)));
        public string Show() => Join(Items);
    }

    internal sealed class Tree
    {
        private readonly List<Tree> _children = [];
        public void Grow() => _children.Add(new Tree());
    }

    internal sealed class ListWithProperty : IShape
    {
        public Cart Items { get; set; } = [];
        public void Add(int number) => Items.Owner = number;
        public string Show() => $"{Items.Owner}";
    }

    internal sealed class SplitSurrogate : IShape
    {
        public List<string> Items { get; set; } = [];
        public void Add(int number) => Items.Add("😀"[..1]);
        public string Show() => Join(Items);
    }

    internal sealed class Account
    {
        public long Balance { get; set; }
    }

    internal sealed class Customer(string owner)
    {
        public string Name { get; } = owner;
        public int Rank { get; init; }
    }

    internal readonly struct Money(long amount)
    {
        public long Cents { get; } = amount;
    }

    internal sealed class Cart : List<int>
    {
        public int Owner { get; set; }
    }

    internal record Figure;

    internal sealed record Circle(int Radius) : Figure;

    [JsonDerivedType(typeof(Dog), "dog")]
    internal abstract record Animal;

    internal sealed record Dog(int Age) : Animal;

    [JsonSerializable(typeof(GetOnlyDictionary))]
    [JsonSerializable(typeof(SeededList))]
    [JsonSerializable(typeof(GetOnlySet))]
    [JsonSerializable(typeof(GetOnlyQueue))]
    [JsonSerializable(typeof(GetOnlyStack))]
    [JsonSerializable(typeof(GetOnlyArray))]
    [JsonSerializable(typeof(GetOnlyObject))]
    [JsonSerializable(typeof(PrivateSetter))]
    [JsonSerializable(typeof(Fields))]
    [JsonSerializable(typeof(Tuples))]
    [JsonSerializable(typeof(SettableComparer))]
    [JsonSerializable(typeof(InitComparer))]
    [JsonSerializable(typeof(ImmutableComparer))]
    [JsonSerializable(typeof(SortedByLambda))]
    [JsonSerializable(typeof(SetBehindInterface))]
    [JsonSerializable(typeof(NestedStacks))]
    [JsonSerializable(typeof(PersistentStack))]
    [JsonSerializable(typeof(PersistentSet))]
    [JsonSerializable(typeof(ReadOnlyView))]
    [JsonSerializable(typeof(Infinity))]
    [JsonSerializable(typeof(Polymorphic))]
    [JsonSerializable(typeof(Computed))]
    [JsonSerializable(typeof(LockAndEvent))]
    [JsonSerializable(typeof(LazyCache))]
    [JsonSerializable(typeof(LazyIndex))]
    [JsonSerializable(typeof(RebuiltIndex))]
    [JsonSerializable(typeof(IgnoredCache))]
    [JsonSerializable(typeof(PrivateCounter))]
    [JsonSerializable(typeof(DataBesideIgnored))]
    [JsonSerializable(typeof(Encapsulated))]
    [JsonSerializable(typeof(WrappedList))]
    [JsonSerializable(typeof(RenamedParameter))]
    [JsonSerializable(typeof(ReadOnlyStructs))]
    [JsonSerializable(typeof(Interfaces))]
    [JsonSerializable(typeof(Priorities))]
    [JsonSerializable(typeof(TupleKeys))]
    [JsonSerializable(typeof(Grid))]
    [JsonSerializable(typeof(BigNumbers))]
    [JsonSerializable(typeof(Derived))]
    [JsonSerializable(typeof(Boxed))]
    [JsonSerializable(typeof(Aliased))]
    [JsonSerializable(typeof(InnerComparer))]
    [JsonSerializable(typeof(PrivateObjects))]
    [JsonSerializable(typeof(ChosenObjects))]
    [JsonSerializable(typeof(ListWithProperty))]
    [JsonSerializable(typeof(SplitSurrogate))]
    [JsonSerializable(typeof(ChosenObject))]
    [JsonSerializable(typeof(LatePolicy))]
    [JsonSerializable(typeof(LateQueue))]
    [JsonSerializable(typeof(Unstorable))]
    [JsonSerializable(typeof(LateLambda))]
    internal sealed partial class Generated : JsonSerializerContext;
}
