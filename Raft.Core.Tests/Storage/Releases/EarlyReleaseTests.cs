using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>State machines of bytes that the first two releases have written; see each archive's README.txt.</summary>
[Category("Threads")]
[TestFixture(Released.V010Later, false)]
[TestFixture(Released.V020, true)]
public sealed class EarlyReleaseTests(string commit, bool hasTokens) : StoredRelease(commit)
{
    [Test]
    public async Task ACluster_OpensWhole_AndGoesOn()
    {
        Numbers[] lists = new Numbers[3];
        await using RaftTestCluster<long> cluster = await OpenAsync(
            "numbers", 23971, node => lists[node] = new(), adjust: (_, options) => options with { ClusterName = "" });
        for (int node = 0; node < 3; node++)
        {
            Assert.That(await cluster[node].ReadAsync(lists[node].ToArray), Is.EqualTo(Enumerable.Range(1, 100)));
            if (!hasTokens)
                continue;

            Assert.That(await cluster[node].ProposeAsync(BitConverter.GetBytes(5L), Token(5)), Is.EqualTo(15));
            Assert.That(await cluster[node].ProposeAsync(BitConverter.GetBytes(100L), Token(100)), Is.EqualTo(5050));
        }

        await cluster[0].TakeSnapshotAsync();
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ProposeAsync(BitConverter.GetBytes(1L)), Is.EqualTo(5051));
    }

    private sealed class Numbers : IStateMachine<long>, IResultFormat<long>
    {
        private List<byte> _all = [];

        public byte[] ToArray() => [.. _all];

        public long Apply(in LogEntry entry)
        {
            _all.Add((byte)BitConverter.ToInt64(entry.Payload.Span));
            return _all.Sum(number => number);
        }

        public void Save(Stream snapshot) => snapshot.Write([(byte)_all.Count, .. _all]);

        public void Restore(Stream snapshot) =>
            _all = [.. Enumerable.Range(0, snapshot.ReadByte()).Select(_ => (byte)snapshot.ReadByte())];

        public byte[] Write(long result) => BitConverter.GetBytes(result);

        public long Read(ReadOnlySpan<byte> bytes) => BitConverter.ToInt64(bytes);
    }
}

/// <summary>
/// Timers that entries in the form of release 0.3.0 have set. That release has written one archive, and 0.13.0 the
/// other, in a cluster that was created with AllowDowngrade. See each archive's README.txt.
/// </summary>
[Category("Threads")]
[TestFixture($"timers-{Released.V030}")]
[TestFixture("downgrade-98704dbc")]
public sealed class EarlyTimerTests(string archive) : StoredRelease(archive)
{
    [Test]
    public async Task ACluster_OpensWithItsOldResults_AndFiresItsTimers()
    {
        Diary[] diaries = new Diary[3];
        await using RaftTestCluster<int> cluster = await OpenAsync("diary", 23981, node => diaries[node] = new());
        await TestCluster.UntilAsync(() => Array.TrueForAll(diaries, diary => diary.Notes.Length == 4));
        foreach (Diary diary in diaries)
        {
            // The count includes the two refused commands, which those releases did not undo.
            Assert.That(await diary.ReadAsync(page => page.Commands), Is.EqualTo(72));
            Assert.That(diary.Notes, Is.EqualTo(["early-now/0", "late-now/0", "early-due/7", "late-due/7"]));
            Assert.That(await diary.ProposeAsync(new("early-due", 120), Token(1)), Is.EqualTo(1));
            Assert.That(await diary.ProposeAsync(new("late-due", 120), Token(2)), Is.EqualTo(66));
        }

        await cluster[0].TakeSnapshotAsync();
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        foreach (string timer in (string[])["early-far", "late-far"])
            Assert.That(await diaries[0].ProposeAsync(new($"cancel {timer}", null)), Is.EqualTo(1));
    }

    private sealed record Note(string Text, int? Seconds)
    {
        public int Secret { get; private set; }

        public Note WithSecret() => this with { Secret = 7 };
    }

    private sealed record Page(int Commands, string[] Notes);

    private sealed class Diary() : RaftStateMachine<Page, Note, int>(new(0, []), JsonSerializerOptions.Default)
    {
        public string[] Notes => State.Notes;

        protected override bool IsStateImmutable => true;

        protected override int Apply(Note command)
        {
            State = State with { Commands = State.Commands + 1 };
            if (command.Seconds is { } seconds)
                SetTimer(command.Text, TimeSpan.FromSeconds(seconds), new Note(command.Text, null).WithSecret());
            else if (command.Text.StartsWith("cancel ", StringComparison.Ordinal))
                return CancelTimer(command.Text[7..]) ? 1 : 0;
            else if (command.Text.Length > 0)
                State = State with { Notes = [.. State.Notes, $"{command.Text}/{command.Secret}"] };

            return State.Commands;
        }
    }
}
