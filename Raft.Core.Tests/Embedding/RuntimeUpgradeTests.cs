using Embedding;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>
/// Three processes go from release 0.14.0 on .NET 10 to today's assemblies and runtime, with a stop of all nodes.
/// Each command pays 655.925, which version 1 of the program rounds to 655.93 only on .NET 10.
/// </summary>
[Category("Long")]
public sealed class RuntimeUpgradeTests
{
    private const string Average = "655.93";
    private const string Runtimes = "from .NET 10 to .NET 11";

    private const string Program = """
        using System.Collections.Immutable;
        using System.Globalization;
        using System.Text.Json;
        using Raft.Core;
        using Raft.Storage;

        (Account typed, Bytes bytes, bool isTyped) = (new(), new(), args[0] == "typed");
        RaftNodeOptions options = new()
        {
            Directory = $"node-{args[2].Split(':')[1]}", Address = args[2], Members = args[2..],
            ApplicationVersion = int.Parse(args[1]), Timeout = TimeSpan.FromSeconds(50),
        };
        RaftNode<long> node;
        try
        {
            node = await RaftNode.StartAsync<long>(options, isTyped ? typed : bytes);
        }
        catch (StorageException refusal)
        {
            Console.ReadLine();
            Console.WriteLine(refusal.Message);
            return;
        }

        bool isPaused = false;
        Task load = Task.CompletedTask;
        while (Console.ReadLine() is { } line)
        {
            isPaused = line is "pause" or "stop" || (isPaused && line != "load");
            await (line switch
            {
                "pay" => PayAsync(),
                "grow" => typed.ProposeAsync(new(655.925, 655.925m, Documents: 20)),
                "load" => Task.FromResult(load = Task.WhenAll(Enumerable.Range(0, 4).Select(_ => LoadAsync()))),
                "pause" => load,
                "snapshot" => node.TakeSnapshotAsync(),
                "retire" => RetireAsync(),
                "stop" => node.DisposeAsync().AsTask(),
                _ => Task.CompletedTask,
            });
            (decimal sum, long count) = line == "stop" ? (0, 1)
                : await (isTyped ? typed.ReadAsync(books => (books.Sum, books.Count)) : node.ReadAsync(bytes.Read));
            decimal answer = line == "count" ? count : sum / count;
            Console.WriteLine(answer.ToString("0.############################", CultureInfo.InvariantCulture));
        }

        Task PayAsync() =>
            isTyped ? typed.ProposeAsync(new(655.925, 655.925m)) : node.ProposeAsync(BitConverter.GetBytes(65593));

        async Task RetireAsync()
        {
            while (node.ActiveVersion < 2)
                await Task.Delay(10);

            await node.RetireVersionsBeforeAsync(2);
        }

        async Task LoadAsync()
        {
            for (; !isPaused; await Task.Delay(1))
                await PayAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        record Pay(double Amount, decimal Exact, int Documents = 0);

        record Books(decimal Sum, long Count, ImmutableList<string> Documents);

        class Account() : RaftStateMachine<Books, Pay, long>(new(0, 0, []), JsonSerializerOptions.Default)
        {
            protected override bool IsStateImmutable => true;

            protected override long Apply(Pay pay)
            {
                decimal rounded = ActiveVersion >= 2 ? Math.Round(pay.Exact, 2, MidpointRounding.AwayFromZero)
                    : (decimal)Math.Round(pay.Amount, 2, MidpointRounding.AwayFromZero);
                var added = Enumerable.Range(0, pay.Documents).Select(_ => "".PadRight(1024 * 1024));
                State = new(State.Sum + rounded, State.Count + 1, State.Documents.AddRange(added));
                return State.Count;
            }
        }

        class Bytes : IStateMachine<long>
        {
            private long _cents, _count;

            public (decimal, long) Read() => (_cents / 100m, _count);

            public long Apply(in LogEntry entry)
            {
                _cents += BitConverter.ToInt32(entry.Payload.Span);
                return ++_count;
            }

            public void Save(Stream snapshot) => JsonSerializer.Serialize(snapshot, new[] { _cents, _count });

            public void Restore(Stream snapshot)
            {
                long[] saved = JsonSerializer.Deserialize<long[]>(snapshot)!;
                (_cents, _count) = (saved[0], saved[1]);
            }
        }
        """;

    private TemporaryDirectory _directory = null!;
    private CounterProcesses _nodes = null!;
    private string _old = null!;
    private string _current = null!;

    [SetUp]
    public async Task BuildPrograms()
    {
        _directory = new TemporaryDirectory();
        _old = await EarlierProgram.BuildAsync(Released.V0140, Program);
        _current = EarlierProgram.WithCurrentAssemblies(_old, _directory["current"]);
        _nodes = new CounterProcesses("dotnet", [], TestCluster.FreeAddresses(3), _directory.Path);
    }

    [TearDown]
    public void EndNodes()
    {
        _nodes.Dispose();
        _directory.Dispose();
    }

    [Test]
    public void AProgramThatRounds_IsUpgraded_AfterItHasRetiredThatVersion()
    {
        StartAll("typed", "1");
        AskAll("load");
        Assert.That(Replace(2, _current, "typed", "1"), Does.Contain(Runtimes).And.Contain("another state"));

        _nodes.Start(2, _old, "typed", "1");
        RollOut(_old, "typed", "2");
        _nodes.Ask(0, "retire", Average);
        UpgradeAll("typed", "2");
        AssertAllAgree();
    }

    [Test]
    public void AProgramThatRounds_KeepsItsHistory_IfItTakesSnapshotsInAPause()
    {
        StartAll("typed", "1");
        _nodes.Start(2, _current, "typed", "1"); // it is killed
        Assert.That(_nodes.Ask(2, "read"), Does.Contain(Runtimes).And.Contain("stop it cleanly"));

        _nodes.Start(2, _old, "typed", "1");
        AskAll("read");
        AskAll("snapshot");
        UpgradeAll("typed", "1");
    }

    [TestCase("typed", TestName = "A state above 16 MiB is upgraded once the replay is accepted")]
    [TestCase("bytes", TestName = "Bytes without a digest are upgraded once the replay is accepted")]
    public void WhatTheEarlierReleaseCannotCheck(string kind)
    {
        StartAll(kind, "2");
        _nodes.Ask(0, kind == "typed" ? "grow" : "pay", Average);
        AskAll("load");
        Assert.That(Replace(2, _current, kind, "2"),
            Does.Contain(Runtimes).And.Contain("RAFT_ACCEPT_RUNTIME=11").And.Not.Contain("stop it cleanly"));

        _nodes.Start(2, _old, kind, "2");
        _nodes.Ask(2, "load", Average);
        _nodes.AcceptsRuntime = true;
        UpgradeAll(kind, "2");
        AskAll("load");

        _nodes.AcceptsRuntime = false;
        _nodes.Start(0, _current, kind, "2"); // after a crash under the same runtime
        AssertAllAgree();
    }

    [Test]
    public void AFollowerThatHasRunSinceItsCleanStop_IsRefused()
    {
        StartAll("typed", "2");
        Assert.That(Replace(2, _old, "typed", "2"), Is.EqualTo(Average));
        Thread.Sleep(500); // the files' times must tell the stop from the command
        AskAll("pay");
        _nodes.Ask(2, "pay", Average);
        _nodes.Start(2, _current, "typed", "2");
        Assert.That(_nodes.Ask(2, "read"), Does.Contain(Runtimes).And.Contain("nothing can check"));
    }

    private void StartAll(string kind, string version)
    {
        for (int node = 0; node < 3; node++)
            _nodes.Start(node, _old, kind, version);

        AskAll("pay");
    }

    private void AskAll(string line)
    {
        for (int node = 0; node < 3; node++)
            _nodes.Ask(node, line, Average);
    }

    private void AssertAllAgree()
    {
        AskAll("pause");
        string count = _nodes.Ask(0, "count")!;
        _nodes.Ask(1, "count", count);
        _nodes.Ask(2, "count", count);
    }

    private void RollOut(params string[] build)
    {
        for (int node = 2; node >= 0; node--)
        {
            _nodes.Ask(node, "read", Average);
            Assert.That(Replace(node, build), Is.EqualTo(Average));
            _nodes.Ask(node, "load", Average);
        }
    }

    private void UpgradeAll(string kind, string version)
    {
        for (int node = 2; node >= 0; node--)
            _nodes.Ask(node, "stop", "0");

        for (int node = 0; node < 3; node++)
            _nodes.Start(node, _current, kind, version);

        AskAll("read");
    }

    /// <summary>Stops a node cleanly, and starts a build. Returns its first read, or its refusal.</summary>
    private string? Replace(int node, params string[] build)
    {
        _nodes.Ask(node, "stop", "0");
        _nodes.Start(node, build);
        return _nodes.Ask(node, "read");
    }
}
