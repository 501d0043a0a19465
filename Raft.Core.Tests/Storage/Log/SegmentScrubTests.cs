using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;
using Raft.Storage.Scrubbing;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>The first of two segments is scrubbed. It takes more than one slice.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class SegmentScrubTests : IDisposable
{
    private const int SegmentBytes = 1_500_000;

    private readonly FaultyDisk _disk = new();
    private readonly DataDirectory _directory;
    private readonly RaftLog _log;
    private readonly SegmentFile _first;

    public SegmentScrubTests()
    {
        _directory = DataDirectory.Open("/data", _disk);
        _log = RaftLog.Open(_directory,
            StorageNode.Options with { SegmentBytes = SegmentBytes, MaxFillRate = 0, Schedule = static _ => { } });
        for (int index = 1; index <= 20; index++)
            _log.Append(new LogEntry(new EntryId(1, index), EntryType.Application, 0, new byte[100_000]));

        _log.Syncer.SyncOnce();
        _first = _log.Segments.All[0];
    }

    public void Dispose()
    {
        _log.Dispose();
        _directory.Dispose();
    }

    [Test]
    public void TheSecondSlice_ContinuesAfterTheFirst([Values] bool isDamaged)
    {
        _disk[_first.File.Path].Corrupt(_log.DurableBytesOf(_first.Sequence) - 1000, mask: isDamaged ? 1 : 0);
        Assert.That((Scrub(_disk), _first.Damage is not null), Is.EqualTo((2, isDamaged)));
    }

    [Test]
    public void TheIntactHeaderOfAnotherSegment_IsDamage()
    {
        byte[] header = _disk[_log.Segments.All[1].File.Path].Content()[..SegmentFile.HeaderSize];
        _disk[_first.File.Path].Write(header, 0);
        Scrub(_disk);
        Assert.That(_first.Damage?.Description, Is.EqualTo("its header cannot be read"));
    }

    [Test]
    public void ASegmentThatIsCompactedWhileItIsRead_IsNotDamaged()
    {
        _disk[_first.File.Path].Corrupt(0);
        Assert.That((Scrub(new CompactingDisk(_disk, _log)), _first.Damage is null), Is.EqualTo((1, true)));
    }

    /// <summary>Returns the number of slices. The limit ends a scrub that makes no progress.</summary>
    private int Scrub(IDisk disk) =>
        new SegmentScrub(_log, _first, disk, new byte[RecordReader.WindowSize]).Run().Take(10).Count();

    private sealed class CompactingDisk(IDisk inner, RaftLog log) : DelegatingDisk(inner), IDisk
    {
        IDiskFile IDisk.Open(string path, DiskOpen how)
        {
            log.CompactThrough(log.Last);
            return Open(path, how);
        }
    }
}
