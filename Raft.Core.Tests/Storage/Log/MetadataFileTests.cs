using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>Tests term and vote without a log, whose syncs of the same directory would mask a missing one.</summary>
[TestFixture]
internal sealed class MetadataFileTests
{
    [Test]
    public void A_vote_in_a_new_file_survives_a_power_cut()
    {
        FaultyDisk disk = new();
        Metadata voted;
        using (DataDirectory directory = DataDirectory.Open("/data", disk))
        {
            using MetadataFile file = MetadataFile.Open(directory);
            voted = file.Current with { Term = 3, VotedFor = 2 };
            file.Save(voted);
        }

        disk.Crash(CrashKind.Lost, new Random(1));
        using DataDirectory again = DataDirectory.Open("/data", disk);
        using MetadataFile found = MetadataFile.Open(again);
        Assert.That(found.Current, Is.EqualTo(voted));
    }
}
