using System.Diagnostics;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.RegularExpressions;
using System.Threading.Channels;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Typed;

namespace Raft.Core.Tests.Storage.Typed;

/// <summary>States that were written for releases 0.3.0 and 0.4.0, and their snapshots from other builds.</summary>
public sealed class EarlierProgramTests
{
    private const string Snapshot = """{"Name":"bank","#balances":{"ann":5},"#_count":2}""";

    [Test]
    public void UnmarkedToolsOfTheProcess_AreLeftOut() => Assert.That(
        Restart(new WithTools { Count = 3 }, isEarlier: false).Show(), Is.EqualTo("3 True False True True"));

    [Test]
    public void WhatRelease040LeftOut_IsRefusedOnlyOnceTheProgramIsCompiledAgain()
    {
        Assert.That(Restart(new WithChannel { Count = 3 }, isEarlier: true).Show(), Is.EqualTo("3 True 1"));
        Assert.That(() => Restart(new WithChannel(), isEarlier: false),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("JsonIgnore"));
    }

    [Test]
    [Category("Threads")]
    public async Task APrivateMemberThatCannotBeStored_IsLeftOutWithAWarning([Values(3, 4)] int minor)
    {
        using LogLines log = new();
        JsonRaftSerializer json = new(JsonSerializerOptions.Default) { ActsAsCompiledFor = new(0, minor, 0, 0) };
        TypedMachine<WithClient, int, int> machine = null!;
        await using RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(
            1, _ => machine = new(new(), (self, number) => self.Current.Add(number), json),
            options => options with { LoggerFactory = log });
        await machine.ProposeAsync(3);
        await cluster[0].BackupAsync(Stream.Null);
        await cluster[0].TakeSnapshotAsync();
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);

        Assert.That(await machine.ReadAsync(state => state.Show()), Is.EqualTo("3 00:00:07 0 True"));
        Assert.That(log.Lines, Has.Some.Match("WithClient._http, WithClient._byHost.* cannot be stored"));
        Assert.That(() => Start(new WithClient(), isEarlier: false),
            Throws.InstanceOf<SerializationException>().With.Message.Match("_http.*JsonIgnore"));
    }

    [Test]
    public void DataThatItsReleaseKeptOrRefused_IsNeverLeftOut()
    {
        Assert.That(Start(new WithReferences(), isEarlier: true, minor: 3).Save(), Is.Not.Empty);
        Assert.That(() => Start(new WithReferences(), isEarlier: true, minor: 4),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("_seen"));
        Assert.That(() => Start(new WithSetter(), isEarlier: true, minor: 3),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("Link"));
        Assert.That(() => Start(new WithParameter(new()), isEarlier: true, minor: 3),
            Throws.InstanceOf<SerializationException>().With.Message.Contains("Link"));
    }

    [Test]
    public void AFieldThatThisBuildLacks_StopsTheRestore() => Assert.That(() => Read<Renamed>(isEarlier: false),
        Throws.InstanceOf<SerializationException>().With.Message.Match("#balances.*JsonPropertyName"));

    [Test]
    public void AProgramThatWasNotCompiledAgain_StillIgnoresIt() =>
        Assert.That(Read<Renamed>(isEarlier: true).Name, Is.EqualTo("bank"));

    [Test]
    public void SuchAProgram_AlsoIgnoresItInAnImage() => Assert.That(
        Restore<Renamed>([2, 0, 0, 0, 0, .. """[{"Fax":5,"Name":"bank"}]"""u8], isEarlier: true).Name,
        Is.EqualTo("bank"));

    [Test]
    public void AnUnknownMemberWithoutData_IsIgnored() => Assert.That(
        Restore<Renamed>([1, 0, 0, 0, 0, .. """{"Fax":null,"Tags":[],"Name":"bank"}"""u8], isEarlier: false).Name,
        Is.EqualTo("bank"));

    [Test]
    public void ADeclaredRenaming_KeepsTheData() =>
        Assert.That(Read<Declared>(isEarlier: false).Show(), Is.EqualTo("bank 5 2"));

    [Test]
    public void ADeclaredRemoval_KeepsTheOtherFields() =>
        Assert.That(Read<Removed>(isEarlier: false).Show(), Is.EqualTo(" 2"));

    private static T Read<T>(bool isEarlier)
        where T : new() => Restore<T>([1, 0, 0, 0, 0, .. Encoding.UTF8.GetBytes(Snapshot)], isEarlier);

    private static T Restart<T>(T state, bool isEarlier)
        where T : new() => Restore<T>(Start(state, isEarlier).Save(), isEarlier);

    private static T Restore<T>(byte[] snapshot, bool isEarlier)
        where T : new()
    {
        TypedMachine<T, int, int> machine = Start(new T(), isEarlier);
        ((IStateMachine<int>)machine).Restore(new MemoryStream(snapshot));
        return machine.Current;
    }

    private static TypedMachine<T, int, int> Start<T>(T state, bool isEarlier, int minor = 4)
    {
        JsonRaftSerializer json = new(JsonSerializerOptions.Default)
        {
            ActsAsCompiledFor = isEarlier ? new Version(0, minor, 0, 0) : null,
        };
        TypedMachine<T, int, int> machine = new(state, (_, _) => 0, json);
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
