using System.Text;
using NUnit.Framework;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A backup of several groups is as bad as its worst group, wherever that is.</summary>
internal sealed class BackupCheckTests
{
    // From best to worst.
    private static readonly (string Outcome, byte[] File)[] Files =
    [
        ("Loads", BadSnapshots.Build(_ => { })), ("LaterRelease", With("raft-group-version", "1000")),
        ("BadBookkeeping", With("raft-backup", "x")), ("BadKey", BadSnapshots.Create('a', 1, 1)),
        ("Unloadable", With("raft-once", "x")),
    ];

    [Test]
    public void TheWorstVerdict_CountsInEachPosition([Range(1, 4)] int worst, [Range(0, 2)] int position)
    {
        BackupCheck check = new(SimulatedTools.Context.SnapshotCheck, default);
        foreach ((string outcome, byte[] better) in Files[..worst])
        {
            Read(check, Files[worst].File, position, better);
            Assert.That($"{check.Verdict.Outcome}", Is.EqualTo(Files[worst].Outcome));
            Assert.That(check.Verdict.Reason, Does.StartWith($"in group {"abc"[position]}"));

            Read(check, better, position, better);
            Assert.That($"{check.Verdict.Outcome}", Is.EqualTo(outcome), "the next backup");
        }
    }

    private static byte[] With(string field, string value) =>
        BadSnapshots.Build(_ => { }, extras => extras.Add(field, Encoding.ASCII.GetBytes(value)));

    private static void Read(BackupCheck check, byte[] file, int position, byte[] others)
    {
        MemoryStream[] files = [.. Enumerable.Range(0, 3).Select(i => new MemoryStream(i == position ? file : others))];
        BackupContents contents = new(DateTimeOffset.UnixEpoch,
            [.. files.Select((one, i) => new BackedUpGroup(RestoreInputs.IdOf("abc"[i]), [$"{i}"], one.Length))]);
        using MemoryStream archive = new();
        BackupArchive.Write(archive, contents, files);
        archive.Position = 0;
        check.Read(archive);
    }
}
