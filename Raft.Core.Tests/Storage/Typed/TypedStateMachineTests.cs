using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Typed;

/// <summary>Typed commands, results and timers, on a test cluster whose time passes only when it is advanced.</summary>
public sealed partial class TypedStateMachineTests
{
    private ManualTime _time = null!;
    private Notes[] _notes = null!;
    private MemoryDisk? _restoredDisk;

    [SetUp]
    public void SetUp() => (_time, _notes, _restoredDisk) = (new ManualTime(), new Notes[3], null);

    [Test]
    public async Task State_and_token_results_survive_a_snapshot_and_a_restart()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1);
        Guid token = Guid.NewGuid();
        Assert.That(await _notes[0].ProposeAsync(new Note("ä\n\"\0"), token), Is.EqualTo(1));
        Assert.That(await _notes[0].ProposeAsync(new Note("b")), Is.EqualTo(2));
        await RestartFromSnapshotAsync(cluster);
        Assert.That(await AdvanceWhileAsync(_notes[0].ProposeAsync(new Note("again"), token)), Is.EqualTo(1));
        Assert.That(await ReadAsync(0), Is.EqualTo(new[] { "ä\n\"\0", "b" }));
    }

    [TestCase("")]
    [TestCase("{\"Text\":\"no header\"}")]
    [TestCase("\u0001")]
    [TestCase("\u0001{\"Text\":")]
    [TestCase("\u0001null")]
    [TestCase("\u0001[]")]
    [TestCase("\u0001{\"Text\":\"x\",\"Seconds\":-1}")]
    [TestCase("\u0002 ")]
    public async Task An_unreadable_command_is_refused_although_the_state_machine_refuses_nothing(string entry)
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1);
        Assert.That(() => cluster[0].ProposeAsync(System.Text.Encoding.UTF8.GetBytes(entry)),
            Throws.InstanceOf<SerializationException>());
        Assert.That(await _notes[0].ProposeAsync(new Note("next")), Is.EqualTo(1));
    }

    [Test]
    public void Mistakes_in_the_setup_are_reported_at_once()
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
    public async Task Timers_fire_in_order_and_never_early_replaced_or_cancelled()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1);
        Note[] commands =
        [
            new("last", 3), new("b", 2), new("a", 2), new("moved", 1), new("moved", 2), new("cancelled", 1),
            new("cancelled", Cancels: true), new("now", 0),
        ];
        foreach (Note command in commands)
            await _notes[0].ProposeAsync(command);

        await TestCluster.UntilAsync(() => _notes[0].Count == 1);
        _time.Advance(TimeSpan.FromMilliseconds(1999));
        Assert.That(() => cluster[0].ProposeAsync(new byte[] { 2 }), Throws.InvalidOperationException, "a stray tick");
        Assert.That(await ReadAsync(0), Is.EqualTo(new[] { "now" }));
        await AdvanceUntilAsync(() => _notes[0].Count == 5);
        Assert.That(await ReadAsync(0), Is.EqualTo(new[] { "now", "b", "a", "moved", "last" }));
    }

    [Test]
    public async Task A_timer_survives_a_snapshot_and_a_restart_and_does_not_fire_again_after_another()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1);
        await _notes[0].ProposeAsync(new Note("b", 5));
        await _notes[0].ProposeAsync(new Note("a", 5));
        await RestartFromSnapshotAsync(cluster);
        await AdvanceUntilAsync(() => _notes[0].Count == 2);
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        _time.Advance(TimeSpan.FromSeconds(6));
        Assert.That(await AdvanceWhileAsync(ReadAsync(0)), Is.EqualTo(new[] { "b", "a" }));
    }

    [Test]
    public async Task A_timer_fires_once_although_a_deposed_leader_has_a_tick_in_flight()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(3);
        int leader = await cluster.LeaderAsync();
        await _notes[leader].ProposeAsync(new Note("once", 1));
        long last = cluster[leader].Status!.Cursors.Last;
        cluster.Isolate(leader);
        Task<int> tick = cluster[leader].ProposeAsync(new byte[] { 2 });
        await TestCluster.UntilAsync(() => cluster[leader].Status!.Cursors.Last > last);
        await AdvanceUntilAsync(() => _notes[(leader + 1) % 3].Count == 1);
        cluster.Rejoin(leader);
        await AdvanceUntilAsync(() => tick.IsCompleted && _notes.All(notes => notes.Count > 0));
        Assert.That(tick.IsFaulted);
        for (int node = 0; node < 3; node++)
            Assert.That(await AdvanceWhileAsync(ReadAsync(node)), Is.EqualTo(new[] { "once" }));
    }

    [Test]
    public async Task A_timer_fires_at_half_speed_after_the_clocks_were_set_back([Values] bool restarts)
    {
        await using RaftTestCluster<int> cluster = await StartAsync(1);
        _time.WallClockOffset = TimeSpan.FromHours(2);
        await _notes[0].ProposeAsync(new Note("ahead"));
        _time.WallClockOffset = TimeSpan.Zero;
        await _notes[0].ProposeAsync(new Note("timer", 10));
        if (restarts)
        {
            await cluster.StopAsync(0);
            await cluster.StartAsync(0);
            await AdvanceWhileAsync(ReadAsync(0));
        }

        _time.Advance(TimeSpan.FromSeconds(9));
        Assert.That(await ReadAsync(0), Is.EqualTo(new[] { "ahead" }));
        _time.Advance(TimeSpan.FromSeconds(13));
        await AdvanceUntilAsync(() => _notes[0].Count == 2);
    }

    private Task<RaftTestCluster<int>> StartAsync(int nodes) => RaftTestCluster.StartAsync(
        nodes, node => _notes[node] = new Notes(),
        options => options with
        {
            TimeProvider = _time,
            Timeout = TimeSpan.FromMinutes(10),
            Disk = _restoredDisk ?? options.Disk,
        });

    /// <summary>
    /// Replaces the only node by a cluster with no log, so that everything must come from the snapshot.
    /// </summary>
    private async Task RestartFromSnapshotAsync(RaftTestCluster<int> cluster)
    {
        using MemoryStream backup = new();
        await cluster[0].BackupAsync(backup);
        await cluster.StopAsync(0);
        backup.Position = 0;
        _restoredDisk = new MemoryDisk();
        await RaftNode.RestoreAsync(new() { Directory = "/raft", Address = "node0:1", Disk = _restoredDisk }, backup);
        await cluster.StartAsync(0);
    }

    private Task<string[]> ReadAsync(int node) => _notes[node].ReadAsync(notes => notes.ToArray());

    private Task AdvanceUntilAsync(Func<bool> isDone) => TestCluster.UntilAsync(() =>
    {
        for (int step = 0; step < 4 && !isDone(); step++)
            _time.Advance(TimeSpan.FromMilliseconds(25));

        return isDone();
    });

    private async Task<T> AdvanceWhileAsync<T>(Task<T> call)
    {
        await AdvanceUntilAsync(() => call.IsCompleted);
        return await call;
    }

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
