using System.Runtime.Serialization;
using NUnit.Framework;
using static Raft.Core.Tests.Storage.Serialization.Images;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>Keys with an unmarked cache of their hash code, restored in a process that hashes differently.</summary>
public sealed class HashCacheTests
{
    // Stands for the seed that each process has for strings.
    [ThreadStatic]
    private static int _seed;

    private static IEnumerable<Func<string, Key>> Keys() =>
    [
        name => new Eager(name), name => new OnDemand(name), name => new Flagged(name),
        name => new Segments([name, "b"]), name => new Generic<string>(name, 7),
        name => new ByLambda(name), name => new ByOverride(name), name => new Deferred(name),
    ];

    [Test]
    public void AKey_IsFoundInAnotherProcess()
    {
        foreach (Func<string, Key> create in Keys())
        {
            using MemoryStream image = Write(new HashSet<Key> { create("a"), create("b") }, typeof(HashSet<Key>));
            _seed++;
            HashSet<Key> restored = (HashSet<Key>)Of(typeof(HashSet<Key>)).Read(image)!;
            Assert.That(restored.Contains(create("b")), create("b").GetType().Name);
        }
    }

    [Test]
    public void ACacheThatNoConstructorFills_IsRefused() => Assert.That(() => Restore(Assigned.Of("a")),
        Throws.InstanceOf<SerializationException>().With.Message.Match("Assigned._code.*JsonIgnore"));

    [Test]
    public void OtherNumbers_AreStored()
    {
        Numbered restored = Restore(new Numbered("a") { Id = 5 });
        Assert.That((restored.Id, restored.Hash), Is.EqualTo((5, Hashing.Of("a"))));
        Assert.That(Restore(new Generic<string>("a", 7)).Id, Is.EqualTo(7));
    }

    [Test]
    public void ANumberThatOtherCodeCanSee_IsStored_EvenIfItComesFromAHashCode()
    {
        Order order = new("a");
        order.Touch();
        using MemoryStream image = Write(order, typeof(Order));
        _seed++;
        Order restored = (Order)Of(typeof(Order)).Read(image)!;
        Assert.That((restored.Id, restored.Version), Is.EqualTo((order.Id, 1)));
    }

    private static class Hashing
    {
        public static int Of(object? value) => HashCode.Combine(_seed, value);
    }

    private abstract class Key(string name)
    {
        public string Name => name;

        public override bool Equals(object? obj) => (obj as Key)?.Name == name;

        public abstract override int GetHashCode();
    }

    private sealed class Eager(string name) : Key(name)
    {
        private readonly int _code = HashCode.Combine(_seed, name);

        public override int GetHashCode() => _code;
    }

    private sealed class OnDemand(string name) : Key(name)
    {
        private int? _code;

        public override int GetHashCode() => _code ??= Hashing.Of(Name);
    }

    private sealed class ByLambda(string name) : Key(name)
    {
        private int? _code;

        public override int GetHashCode() => _code ??= Name.Aggregate(0, (sum, part) => sum ^ Hashing.Of(part));
    }

    private abstract class ValueObject(string name) : Key(name)
    {
        private int? _code;

        public override int GetHashCode() => _code ??= Compute();

        protected abstract int Compute();
    }

    private sealed class ByOverride(string name) : ValueObject(name)
    {
        protected override int Compute() => Hashing.Of(Name);
    }

    private sealed class Deferred : Key
    {
        private readonly Lazy<int> _code;

        public Deferred(string name)
            : base(name) => _code = new(() => Hashing.Of(Name));

        public override int GetHashCode() => _code.Value;
    }

    private sealed class Flagged(string name) : Key(name)
    {
        private bool _isKnown;

        private int Code { get; set; }

        public override int GetHashCode()
        {
            if (!_isKnown)
                (_isKnown, Code) = (true, Name.GetHashCode(StringComparison.Ordinal) + _seed);

            return Code;
        }
    }

    private sealed class Segments : Key
    {
        private readonly List<string> _parts;
        private readonly int _code;

        public Segments(List<string> parts)
            : base(parts[0])
        {
            _parts = parts;
            _code = Hashing.Of(string.Concat(_parts));
        }

        public override int GetHashCode() => _code;
    }

    private sealed class Generic<T> : Key
    {
        private readonly T _value;
        private readonly int _code;

        public Generic(T value, int id)
            : base($"{value}")
        {
            (_value, Id) = (value, id);
            _code = Hashing.Of(_value);
        }

        public int Id { get; }

        public override int GetHashCode() => _code ^ Id;
    }

    private sealed class Assigned
    {
        private int _code;

        public static Assigned Of(string name) => new() { _code = Hashing.Of(name) };

        public override int GetHashCode() => _code;
    }

    private sealed class Order(string name)
    {
        public int Id { get; } = Hashing.Of(name);

        public int Version { get; private set; }

        public string Tag { get; private set; } = "";

        public void Touch()
        {
            Tag = $"{Hashing.Of(Tag)}";
            Version++;
        }

        public override int GetHashCode() => Id ^ Version;
    }

    private sealed class Numbered(string name)
    {
        public int Id { get; set; } = 1;

        public int Hash { get; } = Hashing.Of(name);

        public override int GetHashCode() => Id + 1;
    }
}
