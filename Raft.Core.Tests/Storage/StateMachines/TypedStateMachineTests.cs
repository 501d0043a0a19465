using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>Typed commands, results and timers.</summary>
public sealed partial class TypedStateMachineTests
{
    [Test]
    public void StateAndTokenResults_SurviveASnapshotAndARestart()
    {
        using SimulatedNodes<int> cluster = Start(1);
        Guid token = Guid.NewGuid();
        Assert.That(cluster[1].Call(_ => NotesOf(cluster[1]).ProposeAsync(new Note("ä\n\"\0"), token)), Is.EqualTo(1));
        Assert.That(Propose(cluster[1], new Note("b")), Is.EqualTo(2));
        RestartFromSnapshot(cluster[1]);
        Assert.That(cluster[1].Call(_ => NotesOf(cluster[1]).ProposeAsync(new Note("ä\n\"\0"), token)), Is.EqualTo(1));
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "ä\n\"\0", "b" }));
    }

    [TestCase("")]
    [TestCase("{\"Text\":\"no header\"}")]
    [TestCase("\u0001")]
    [TestCase("\u0001{\"Text\":")]
    [TestCase("\u0001null")]
    [TestCase("\u0001[]")]
    [TestCase("\u0001{\"Text\":\"x\",\"Seconds\":-1}")]
    [TestCase("\u0002 ")]
    public void AnUnreadableCommand_IsRefused_AlthoughTheStateMachineRefusesNothing(string entry)
    {
        using SimulatedNodes<int> cluster = Start(1);
        Assert.That(() => cluster[1].Propose(System.Text.Encoding.UTF8.GetBytes(entry)),
            Throws.InstanceOf<SerializationException>());
        Assert.That(Propose(cluster[1], new Note("next")), Is.EqualTo(1));
    }

    [Test]
    public void MistakesInTheSetup_AreReportedAtOnce()
    {
        Assert.That(() => new RaftDictionary<Uri>(NoteJson.Default.Options),
            Throws.ArgumentException.With.Message.Contains("[JsonSerializable] for System.Uri"));
        Assert.That(() => new RaftDictionary<int>(new JsonSerializerOptions()),
            Throws.ArgumentException.With.Message.Contains("TypeInfoResolver"));
        Assert.That(() => new Notes().ProposeAsync(new Note("x")),
            Throws.InvalidOperationException.With.Message.Contains("has no node"));
        Assert.That(() => new Notes().SetTimerOutsideApply(), Throws.InvalidOperationException);
    }

    [Test]
    public void Timers_FireInOrderAndNeverEarlyReplacedOrCancelled()
    {
        using SimulatedNodes<int> cluster = Start(1);
        Note[] commands =
        [
            new("last", 3), new("b", 2), new("a", 2), new("moved", 1), new("moved", 2), new("cancelled", 1),
            new("cancelled", Cancels: true), new("now", 0),
        ];
        foreach (Note command in commands)
            Propose(cluster[1], command);

        cluster.RunFor(1999);
        Assert.That(() => cluster[1].Propose(2), Throws.InvalidOperationException, "a stray tick");
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "now" }));
        cluster.RunFor(1100);
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "now", "b", "a", "moved", "last" }));
    }

    [Test]
    public void ATimer_SurvivesASnapshotAndARestart_AndDoesNotFireAgainAfterAnother()
    {
        using SimulatedNodes<int> cluster = Start(1);
        Propose(cluster[1], new Note("b", 5));
        Propose(cluster[1], new Note("a", 5));
        RestartFromSnapshot(cluster[1]);
        cluster.RunUntil(() => NotesOf(cluster[1]).Count == 2);
        cluster[1].Stop();
        cluster[1].Start();
        cluster.RunFor(6000);
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "b", "a" }));
    }

    [Test]
    public void ATimer_FiresOnce_AlthoughADeposedLeaderHasATickInFlight()
    {
        using SimulatedNodes<int> cluster = Start(3);
        Propose(cluster[1], new Note("once", 1));
        long last = cluster[1].Node.Status!.Cursors.Last;
        cluster.Network.Isolate(1);
        Task<int> tick = cluster[1].Begin(node => node.ProposeAsync(new byte[] { 2 }));
        cluster.RunUntil(() => cluster[1].Node.Status!.Cursors.Last > last);
        cluster.RunUntil(() => NotesOf(cluster[2]).Count == 1);
        cluster.Network.Heal();
        cluster.RunUntil(() => tick.IsCompleted && cluster.Nodes.All(node => NotesOf(node).Count > 0));
        Assert.That(tick.IsFaulted);
        Assert.That(cluster.Nodes.Select(Read).ToArray(), Is.All.EqualTo(new[] { "once" }));
    }

    [Test]
    public void ATimer_FiresAtHalfSpeedAfterTheClocksWereSetBack([Values] bool restarts)
    {
        using SimulatedNodes<int> cluster = Start(1);
        cluster[1].ClockSkew = TimeSpan.FromHours(2);
        Propose(cluster[1], new Note("ahead"));
        cluster[1].ClockSkew = TimeSpan.Zero;
        Propose(cluster[1], new Note("timer", 10));
        if (restarts)
        {
            cluster[1].Stop();
            cluster[1].Start();
        }

        cluster.RunFor(9000);
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "ahead" }));
        cluster.RunFor(13_000);
        Assert.That(Read(cluster[1]), Is.EqualTo(new[] { "ahead", "timer" }));
    }

    /// <summary>Threads and disks take no time, so the times of the timers are exact.</summary>
    private static SimulatedNodes<int> Start(int nodes) => SimulatedNodes.Start(
        nodes, _ => new Notes(), options => options with { Timeout = TimeSpan.FromMinutes(10) },
        new WorldSettings { ThreadLatency = TimeSpan.Zero, SyncLatency = TimeSpan.Zero });

    /// <summary>Replaces the only node by a cluster with no log, so that all must come from the snapshot.</summary>
    private static void RestartFromSnapshot(SimulatedRaftNode<int> machine)
    {
        using MemoryStream backup = new();
        machine.Call(node => node.BackupAsync(backup));
        machine.Restore(backup);
        machine.Start();
    }

    private static Notes NotesOf(SimulatedRaftNode<int> machine) => (Notes)machine.StateMachine;

    private static int Propose(SimulatedRaftNode<int> machine, Note note) =>
        machine.Call(_ => NotesOf(machine).ProposeAsync(note));

    private static string[] Read(SimulatedRaftNode<int> machine) =>
        machine.Call(_ => NotesOf(machine).ReadAsync(notes => notes.ToArray()));

    /// <summary>Appends a text: now, or after a delay.</summary>
    internal sealed record Note(string Text, uint? Seconds = null, bool Cancels = false);

    [JsonSerializable(typeof(List<string>))]
    [JsonSerializable(typeof(Note))]
    [JsonSerializable(typeof(int))]
    internal sealed partial class NoteJson : JsonSerializerContext;

    private sealed class Notes() : RaftStateMachine<List<string>, Note, int>([], NoteJson.Default.Options)
    {
        public int Count => State.Count;

        public void SetTimerOutsideApply() => SetTimer("x", TimeSpan.Zero, new Note("x"));

        protected override bool IsRefusal(Exception exception) => false;

        protected override int Apply(Note command)
        {
            if (command.Cancels)
                CancelTimer(command.Text);
            else if (command.Seconds is { } seconds)
                SetTimer(command.Text, TimeSpan.FromSeconds(seconds), new Note(command.Text));
            else
                State.Add(command.Text);

            return State.Count;
        }
    }
}
