using System.Collections.Immutable;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>What a refused command leaves behind, and what its retry gets.</summary>
public sealed class RefusalTests
{
    private static readonly Guid Token = new("00000000-0000-0000-0000-000000000001");

    [Test]
    public void ARefusedCommand_LeavesAnImmutableStateAsItWas([Range(1, 3)] int proposer)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script());
        Run(cluster[proposer], "add");

        Assert.That(() => Run(cluster[proposer], "add refuse"), Throws.ArgumentException);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.EqualTo("add"));
        Restart(cluster[2]);
        Assert.That(LinesOf(cluster[2]), Is.EqualTo("add"));
    }

    [Test]
    public void ACommandThatWaitsForANewCluster_IsUndoneToo([Range(1, 3)] int proposer)
    {
        using SimulatedNodes<long> cluster = new(3, _ => new Script());
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Start();

        Assert.That(() => Run(cluster[proposer], "add refuse"), Throws.ArgumentException);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.Empty);
    }

    [TestCase("set:a:1 refuse")]
    [TestCase("set:a:1 set:a:2 set:b:1 cancel:b refuse")]
    public void ARefusedCommand_SetsNoTimer(string command)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script());
        Assert.That(() => Run(cluster[2], command), Throws.ArgumentException);
        cluster.RunFor(3000);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.Empty);
    }

    [Test]
    public void ARefusedCommand_KeepsTheTimersAndTheirOrder([Values("cancel:a", "set:a:9", "set:a:0")] string change)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script());
        Run(cluster[1], "set:a:2 set:b:2");
        Assert.That(() => Run(cluster[2], $"{change} refuse"), Throws.ArgumentException);
        cluster.RunFor(1000);
        Assert.That(LinesOf(cluster[3]), Is.Empty);
        cluster.RunFor(2000);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.EqualTo("a b"));
    }

    [Test]
    public void ATimerWhoseCommandIsRefused_HasNoEffect_AndFiresOnce()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script());
        Run(cluster[1], "set:add,refuse:1");
        cluster.RunFor(4000);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.Empty);
        Assert.That(cluster[2].Messages, Has.One.Contains("The command of the timer 'add,refuse' failed"));
    }

    [Test]
    public void BuildsThatDisagreeOnImmutability_FollowTheLeader([Values] bool isImmutableAtLeader)
    {
        int created = 0;
        using SimulatedNodes<long> cluster =
            SimulatedNodes.Start(3, _ => new Script(isImmutable: ++created == 1 == isImmutableAtLeader));
        Assert.That(cluster.Leader, Is.SameAs(cluster[1]));
        Assert.That(() => Run(cluster[2], "add refuse"), Throws.ArgumentException);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.EqualTo(isImmutableAtLeader ? "" : "add"));
    }

    [Test]
    public void AStateOfImmutableTypes_NeedsNoDeclaration()
    {
        AssertUndone(0, 1);
        AssertUndone("before", "after");
        AssertUndone(ImmutableList.Create(1), ImmutableList.Create(2));
        AssertUndone(new Books(0, [], []), new Books(1, [], []));

        static void AssertUndone<T>(T before, T after)
        {
            using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new TypedMachine<T, int, int>(
                before, (self, _) => throw new ArgumentException($"{self.Current = after}")));
            TypedMachine<T, int, int> machine = (TypedMachine<T, int, int>)cluster[1].StateMachine;
            T initial = machine.Current; // its hash tables have got the library's comparer
            Assert.That(() => cluster[1].Call(_ => machine.ProposeAsync(0)), Throws.ArgumentException);
            Assert.That(machine.Current, Is.EqualTo(initial).And.Not.EqualTo(after));
        }
    }

    [Test]
    public void EntriesWithoutMarks_FollowTheOldRules_AndTheirResultsStay()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script());
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Node.Member.RefusalRules = null; // it leads as a node did before protocol 9

        for (int attempt = 1; attempt <= 2; attempt++)
            Assert.That(() => Run(cluster[attempt], "add refuse", Token), Throws.ArgumentException);

        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            Restart(node);

        Assert.That(() => Run(cluster[3], "add refuse"), Throws.ArgumentException);
        Restart(cluster[2]);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.EqualTo("add add"));
    }

    [Test]
    public void ACommand_IsUndone_AlsoWhileADowngradeIsAllowed([Values(1, 3)] int count)
    {
        using SimulatedNodes<long> cluster =
            SimulatedNodes.Start(count, _ => new Script(), options => options with { AllowDowngrade = true });

        Assert.That(() => Run(cluster[1], "add refuse"), Throws.ArgumentException);
        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.Empty);
    }

    [Test]
    public void ARetry_GetsTheSameRefusal_OnAnyNodeAndAfterARestart(
        [Values] bool isImmutable, [Values] bool hasSnapshot)
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new Script(isImmutable));
        Assert.That(() => Run(cluster[2], "need add", Token), Throws.TypeOf<ShortageException>());
        Run(cluster[1], "add");
        if (hasSnapshot)
        {
            LinesOf(cluster[3]);
            cluster[3].Call(node => node.TakeSnapshotAsync());
        }

        Restart(cluster[3]);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            Assert.That(() => Run(node, "need add", Token),
                Throws.TypeOf<ShortageException>().With.Message.EqualTo("There is no line."));
        }

        Assert.That(cluster.Nodes.Select(LinesOf), Is.All.EqualTo("add"));
        Assert.That(Run(cluster[3], "need add", Guid.NewGuid()), Is.EqualTo(2));
    }

    [Test]
    public void ARetryAtAStateMachineOfBytes_IsNotAppliedAgain()
    {
        int attempts = 0;
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            1, _ => new ScriptedMachine { OnApply = _ => throw new FormatException($"attempt {++attempts}") });
        for (int attempt = 0; attempt < 2; attempt++)
        {
            Assert.That(() => cluster[1].Call(node => node.ProposeAsync(new byte[1], Token)),
                Throws.TypeOf<FormatException>().With.Message.EqualTo("attempt 1"));
        }
    }

    [Test]
    [Category("Threads")]
    public async Task ABackupWithARefusal_KeepsIt_AndRequiresItsProtocol()
    {
        using TemporaryDirectory directory = new();
        using MemoryStream backup = new();
        Script script = null!;
        await using (RaftTestCluster<long> old = await RaftTestCluster.StartAsync(1, _ => script = new Script()))
        {
            Assert.That(() => script.ProposeAsync("need add", Token), Throws.TypeOf<ShortageException>());
            await script.ProposeAsync("add");
            await old[0].BackupAsync(backup);
        }

        RaftNodeOptions options = new()
        {
            Directory = directory.Path,
            Address = TestCluster.FreeAddresses(1)[0],
        };
        await RaftNode.RestoreAsync(options, backup);
        using (ReplicaFiles restored = options.OpenFiles())
            Assert.That(restored.Identity.RequiredProtocol, Is.EqualTo(10), "an older release would misread it");

        await using RaftNode<long> node = await RaftNode.StartAsync(options, script = new Script());
        Assert.That(() => script.ProposeAsync("need add", Token), Throws.TypeOf<ShortageException>());
    }

    [Test]
    public void AStoredRefusal_KeepsItsMessage_AndTheNearestTypeThatCanHoldIt()
    {
        AssertRestored(new ArgumentOutOfRangeException(paramName: null, 5, "Two\n\nlines."));
        AssertRestored(new JsonException("größe"));
        AssertRestored(new EndOfStreamException());
        AssertRestored(new SoldOutException());
        AssertRestored(new SeatException(7), typeof(FormatException));
        AssertRestored(new CodeException(7), typeof(ArgumentException));

        static void AssertRestored(Exception refusal, Type? expected = null)
        {
            Exception restored = new TokenOutcome(TokenOutcome.Of(refusal).Bytes, IsRefusal: true).ToException();
            Assert.That(restored, Is.TypeOf(expected ?? refusal.GetType()).And.Message.EqualTo(refusal.Message));
        }
    }

    [TestCase("add refuse", "has changed the state")]
    [TestCase("set:a:999 refuse", "has changed a timer")]
    [Category("Threads")]
    public async Task TheTestCluster_FailsARefusalThatChangesAMutableState(string command, string message)
    {
        Script? script = null;
        RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => script = new(isImmutable: false));
        Assert.That(() => script!.ProposeAsync(command), Throws.ArgumentException);
        Assert.That(
            () => cluster.DisposeAsync().AsTask(), Throws.InvalidOperationException.With.Message.Contains(message));
    }

    [Test]
    [Category("Threads")]
    public async Task TheTestCluster_PassesRefusalsWithoutEffect([Values] bool isImmutable)
    {
        Script script = null!;
        RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => script = new Script(isImmutable));
        string refused = isImmutable ? "add,refuse" : "refuse";
        Assert.That(() => script.ProposeAsync(refused.Replace(',', ' ')), Throws.ArgumentException);
        await script.ProposeAsync($"set:{refused}:0 set:last:0");
        await TestCluster.UntilAsync(() => script.Lines == "last");
        Assert.That(() => cluster.DisposeAsync().AsTask(), Throws.Nothing);
    }

    private static long Run(SimulatedRaftNode<long> node, string command, Guid? token = null)
    {
        Script script = (Script)node.StateMachine;
        return node.Call(_ => token is { } given ? script.ProposeAsync(command, given) : script.ProposeAsync(command));
    }

    private static string LinesOf(SimulatedRaftNode<long> node) => node.Read(() => ((Script)node.StateMachine).Lines);

    private static void Restart(SimulatedRaftNode<long> node)
    {
        node.Stop();
        node.Start();
    }

    private sealed class ShortageException(string message) : ArgumentException(message);

    private sealed class SoldOutException() : Exception("Sold out.");

    private sealed class SeatException(int seat) : FormatException($"Seat {seat} is taken.");

    private sealed class CodeException(int code) : Exception($"Code {code}.");

    private sealed record Books(long Sum, ImmutableDictionary<string, long> Receipts, ImmutableArray<int> Days);

    /// <summary>The array keeps the types from showing that the state is immutable.</summary>
    private sealed record Page(ImmutableList<string> Lines, int[] Unused);

    /// <summary>Runs the words of a command in order. A timer's name, with commas for spaces, is its command.</summary>
    private sealed class Script(bool isImmutable = true)
        : RaftStateMachine<Page, string, long>(new([], []), JsonSerializerOptions.Default)
    {
        public string Lines => string.Join(' ', State.Lines);

        protected override bool IsStateImmutable => isImmutable;

        protected override long Apply(string command)
        {
            foreach (string word in command.Split(' '))
                RunWord(word.Split(':'));

            return State.Lines.Count;
        }

        private void RunWord(string[] word)
        {
            switch (word)
            {
                case ["refuse"]:
                    throw new ArgumentException("Refused.");
                case ["need"] when State.Lines.IsEmpty:
                    throw new ShortageException("There is no line.");
                case ["need"]:
                    break;
                case ["set", string name, string seconds]:
                    SetTimer(name, TimeSpan.FromSeconds(Convert.ToInt32(seconds, 10)), name.Replace(',', ' '));
                    break;
                case ["cancel", string name]:
                    CancelTimer(name);
                    break;
                default:
                    State = State with { Lines = State.Lines.Add(word[0]) };
                    break;
            }
        }
    }
}
