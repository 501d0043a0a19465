using System.Diagnostics;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using System.Threading.Channels;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>States that were written for releases 0.3.0 and 0.4.0, and their snapshots from other builds.</summary>
public sealed class LegacyStateTests
{
    private const string Snapshot = """{"Name":"bank","#balances":{"ann":5},"#_count":2}""";

    [Test]
    public void UnmarkedToolsOfTheProcess_AreLeftOut() => Assert.That(
        Restart(new WithTools { Count = 3 }).Show(), Is.EqualTo("3 True False True True"));

    [Test]
    public void AChannel_IsRefused() => Assert.That(() => Restart(new WithChannel()),
        Throws.InstanceOf<SerializationException>().With.Message.Contains("JsonIgnore"));

    [Test]
    public void APrivateMemberThatCannotBeStored_IsRefused() => Assert.That(() => Start(new WithClient()),
        Throws.InstanceOf<SerializationException>().With.Message.Match("_http.*JsonIgnore"));

    [Test]
    public void DataThatCannotBeStored_IsNeverLeftOut()
    {
        Assert.That(() => Start(new WithReferences()),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("_seen"));
        Assert.That(() => Start(new WithSetter()),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("Link"));
        Assert.That(() => Start(new WithParameter(new())),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("Link"));
    }

    [Test]
    public void AFieldThatThisBuildLacks_StopsTheRestore() => Assert.That(() => Read<Renamed>(),
        Throws.InstanceOf<SerializationException>().With.Message.Match("#balances.*JsonPropertyName"));

    [Test]
    public void AnUnknownMemberWithoutData_IsIgnored() => Assert.That(
        Restore<Renamed>([1, 0, 0, 0, 0, .. """{"Fax":null,"Tags":[],"Name":"bank"}"""u8]).Name,
        Is.EqualTo("bank"));

    [Test]
    public void ADeclaredRenaming_KeepsTheData() =>
        Assert.That(Read<Declared>().Show(), Is.EqualTo("bank 5 2"));

    [Test]
    public void ADeclaredRemoval_KeepsTheOtherFields() =>
        Assert.That(Read<Removed>().Show(), Is.EqualTo(" 2"));

    private static T Read<T>()
        where T : new() => Restore<T>([1, 0, 0, 0, 0, .. Encoding.UTF8.GetBytes(Snapshot)]);

    private static T Restart<T>(T state)
        where T : new() => Restore<T>(Start(state).Save());

    private static T Restore<T>(byte[] snapshot)
        where T : new()
    {
        TypedMachine<T, int, int> machine = Start(new T());
        ((IStateMachine<int>)machine).Restore(new MemoryStream(snapshot));
        return machine.Current;
    }

    private static TypedMachine<T, int, int> Start<T>(T state)
    {
        TypedMachine<T, int, int> machine = new(state, (_, _) => 0);
        ((INodeBound<int>)machine).Reset();
        ((INodeBound<int>)machine).CheckInitialState();
        return machine;
    }

    private sealed class WithTools : IDisposable
    {
        private readonly Stopwatch _uptime = Stopwatch.StartNew();
        private readonly CancellationTokenSource _stop = new();
        private readonly Timer _timer = new(_ => { });
        private readonly Task _flush = Task.CompletedTask;
        private readonly Regex _valid = new("^a+$");
        public int Count { get; set; }

        public string Show() =>
            $"{Count} {_uptime.IsRunning} {_stop.IsCancellationRequested} {_flush.IsCompleted} {_valid.IsMatch("aa")}";

        public void Dispose()
        {
            _stop.Dispose();
            _timer.Dispose();
        }
    }

    private sealed class WithChannel
    {
        private readonly Channel<int> _changes = Channel.CreateUnbounded<int>();
        private readonly Task<int> _loaded = Task.FromResult(1);
        public int Count { get; set; }
        public string Show() => $"{Count} {_changes.Writer.TryWrite(1)} {_loaded.Result}";
    }

    private sealed class WithClient : IDisposable
    {
        private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(7) };
        private readonly Dictionary<string, HttpClient> _byHost = [];
        private readonly TextWriter _output = TextWriter.Null;
        private int _count;
        public int Add(int number) => _count += number;
        public string Show() => $"{_count} {_http.Timeout} {_byHost.Count} {_output == TextWriter.Null}";
        public void Dispose() => _http.Dispose();
    }

    private sealed class WithReferences
    {
        private readonly List<WeakReference> _seen = [];
        public int Count => _seen.Count;
    }

    private sealed class WithSetter
    {
        public UriBuilder Link { get; set; } = new();
    }

    private sealed class WithParameter(UriBuilder link)
    {
        public UriBuilder Link { get; } = link;
    }

    private sealed class Renamed
    {
        private readonly Dictionary<string, int> _balances = [];
        private int _count;
        public string Name { get; set; } = "";
        public void Add() => _balances[Name] = ++_count;
    }

    private sealed class Declared
    {
        [JsonPropertyName("balances")]
        private readonly Dictionary<string, int> _balances = new(StringComparer.OrdinalIgnoreCase);
        private int _count;
        public string Name { get; set; } = "";
        public string Show() => $"{Name} {_balances["ANN"]} {_count++}";
    }

    private sealed class Removed
    {
        [JsonIgnore, JsonPropertyName("balances")]
        private readonly string _gone = "";
        private int _count;
        [JsonIgnore]
        public string? Name { get; set; }
        public string Show() => $"{Name}{_gone} {_count++}";
    }
}
