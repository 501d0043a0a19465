using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Redis.Server.Replica;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>The note of a clean stop counts only until the node runs again.</summary>
internal sealed class HandoverNoteTests
{
    [Test]
    public void TheNote_LapsesWithTheNextTerm([Values] bool hasExport)
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory.Path, "redisraft.db", "dump.rdb");
        files.SaveIdentity("cluster", 1, isFounding: false);
        HandoverNote note = new(new DateTime(2027, 1, 2, 3, 4, 5, DateTimeKind.Utc), hasExport);

        note.Write(files);
        Assert.That(HandoverNote.Read(files), Is.EqualTo(note));

        files.MetadataFile.Save(files.Identity with { Term = files.Identity.Term + 1 });
        Assert.That(HandoverNote.Read(files), Is.Null);
    }
}
