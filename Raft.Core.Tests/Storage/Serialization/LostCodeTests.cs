using System.Runtime.Serialization;
using System.Text;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>A snapshot loses no function and no comparer in silence.</summary>
internal sealed class LostCodeTests
{
    private static IEnumerable<TestCaseData> Losses =>
    [
        Case("Price", rules => rules.Price = list => list - 20),
        Case("Price", rules => rules.Price = Rules.Discount(20)),
        Case("Price", rules => rules.Price = null),
        Case("Checks", rules => rules.Checks["vip"] = name => name.Length > 0),
        Case("Price", rules => rules.Inner.Add(new Rules { Price = list => 0 })),
    ];

    [TestCaseSource(nameof(Losses))]
    public void AFunctionThatARestoreWouldLose_StopsTheSnapshot(string member, Action<Rules> change)
    {
        TypedMachine<Rules, int, int> machine = new(new Rules(), (_, _) => 0);
        change(machine.Current);
        Assert.That(machine.Save, Throws.InstanceOf<IOException>().With.Message.Contains($"Rules.{member} holds"));
    }

    [Test]
    public void CallbacksEventsAndFunctionsThatComeBack_AreStored()
    {
        TypedMachine<Rules, int, int> machine = new(new Rules(), (_, _) => 0);
        Rules rules = machine.Current;
        rules.Inner.Add(new Rules());
        rules.Notify = () => { };
        rules.NotifyAsync = () => Task.CompletedTask;
        rules.Asked += () => true;
        rules.Marked = () => 1;
        rules.Rate = 3;
        ((IJsonOnDeserialized)rules).OnDeserialized();
        Assert.That(machine.Save(), Is.Not.Empty);
    }

    [Test]
    public void ARenamedComparer_IsRefusedInAState_UnlessAnInitializerHasOne()
    {
        HashSet<string> names = new(new AnyCase()) { "ann" };
        Assert.That(() => ReadRenamed(new List<HashSet<string>> { names }, ImagePurpose.State),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("keep a class with that name"));
        Assert.That(() => ReadRenamed(new Plain { Names = names }, ImagePurpose.State),
            Throws.InstanceOf<SerializationException>());
        Assert.That(ReadRenamed(new Initialized { Names = names }, ImagePurpose.State).Names.Contains("ANN"));
        Assert.That(ReadRenamed(new Plain { Names = names }, ImagePurpose.Value).Names, Is.EqualTo(["ann"]));
    }

    private static T ReadRenamed<T>(T value, ImagePurpose purpose)
    {
        string image = Encoding.UTF8.GetString(Images.Of(typeof(T), purpose).ToBytes(value));
        byte[] renamed = Encoding.UTF8.GetBytes(image.Replace(nameof(AnyCase), "Former", StringComparison.Ordinal));
        return (T)Images.Of(typeof(T), purpose).Read(renamed)!;
    }

    private static TestCaseData Case(string member, Action<Rules> change) => new(member, change);

    internal sealed class Rules : IJsonOnDeserialized
    {
        public event Func<bool>? Asked;

        public Func<int, int>? Price { get; set; } = Discount(0);

        public Dictionary<string, Predicate<string>> Checks { get; } = new() { ["any"] = _ => true };

        public List<Rules> Inner { get; } = [];

        public Action? Notify { get; set; }

        public Func<Task>? NotifyAsync { get; set; }

        [JsonIgnore]
        public Func<int>? Marked { get; set; }

        public int Rate { get; set; }

        public Func<int, int>? Tax { get; private set; }

        public static Func<int, int> Discount(int amount) => list => list - amount;

        public bool Ask() => Asked?.Invoke() ?? false;

        void IJsonOnDeserialized.OnDeserialized() => Tax = Discount(-Rate);
    }

    private sealed class Plain
    {
        public HashSet<string> Names { get; init; } = [];
    }

    private sealed class Initialized
    {
        public HashSet<string> Names { get; init; } = new(new AnyCase());
    }

    private sealed class AnyCase : IEqualityComparer<string>
    {
        public bool Equals(string? x, string? y) => StringComparer.OrdinalIgnoreCase.Equals(x, y);

        public int GetHashCode(string obj) => StringComparer.OrdinalIgnoreCase.GetHashCode(obj);
    }
}
