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

/// <summary>States that were written for release 0.4.0, and snapshots of that release from other builds.</summary>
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
    public void AFieldThatThisBuildLacks_StopsTheRestore() => Assert.That(() => Read<Renamed>(isEarlier: false),
        Throws.InstanceOf<SerializationException>().With.Message.Match("#balances.*JsonPropertyName"));

    [Test]
    public void AProgramThatWasNotCompiledAgain_StillIgnoresIt() =>
        Assert.That(Read<Renamed>(isEarlier: true).Name, Is.EqualTo("bank"));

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

    private static TypedMachine<T, int, int> Start<T>(T state, bool isEarlier)
    {
        JsonRaftSerializer json = new(JsonSerializerOptions.Default) { ActsAsEarlierProgram = isEarlier };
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
