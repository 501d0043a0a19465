using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>A salvaged log is one that the member once had. The damaged one begins with three entries.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class LogSalvageTests : IDisposable
{
    private const string Segment = "/data/log.0000000001";

    private readonly FaultyDisk _disk = new();
    private readonly DataDirectory _directory;
    private readonly RaftLog _log;

    public LogSalvageTests()
    {
        _directory = DataDirectory.Open("/data", _disk);
        _log = RaftLog.Open(_directory, StorageNode.Options);
        Append(term: 1, count: 3);
    }

    public void Dispose()
    {
        _log.Dispose();
        _directory.Dispose();
    }

    [Test]
    public void AnEntryAfterAGap_IsNotCopied_EvenIfItsIndexFits()
    {
        WriteUnreadably(() =>
        {
            _log.TruncateFrom(3);
            Append(term: 2, count: 1);
        });
        Append(term: 2, count: 2);
        Assert.That(Salvage(), Is.EqualTo((new EntryId(1, 3), 5L)));
    }

    [Test]
    public void TruncatedEntries_DoNotComeBack()
    {
        _log.TruncateFrom(2);
        Assert.That(Salvage().Last, Is.EqualTo(new EntryId(1, 1)));
    }

    [Test]
    public void ATruncationInAGap_IsRevealedByTheNextEntry()
    {
        WriteUnreadably(() => _log.TruncateFrom(2));
        Append(term: 2, count: 1);
        Assert.That(Salvage().Last, Is.EqualTo(new EntryId(1, 1)));
    }

    [TestCase(1, 7)]
    [TestCase(2, 5)]
    public void AfterAGap_TheCopyResumesAtTheSnapshot_IfItsTermMatches(int term, int last)
    {
        WriteUnreadably(() => Append(term: 1, count: 1));
        Append(term: 1, count: 3);
        Assert.That(Salvage(snapshot: new EntryId(term, 5)).Last, Is.EqualTo(new EntryId(term, last)));
    }

    [Test]
    public void EntriesAfterAReceivedSnapshot_AreCopiedOnlyOntoThatSnapshot()
    {
        EntryId snapshot = new(2, 9);
        _log.ResetTo(snapshot);
        Append(term: 2, count: 1);
        Assert.That(Salvage(snapshot).Last, Is.EqualTo(new EntryId(2, 10)));
        Assert.That(Salvage().Last.Index, Is.AtMost(3));
    }

    private void Append(long term, int count)
    {
        for (int i = 0; i < count; i++)
            _log.Append(StorageNode.Entry(new EntryId(term, _log.Last.Index + 1), 10));

        _log.Syncer.SyncOnce();
    }

    private void WriteUnreadably(Action write)
    {
        long start = _log.Syncer.Durable.Offset;
        write();
        _log.Syncer.SyncOnce();
        for (long offset = start; offset < _log.Syncer.Durable.Offset; offset++)
            _disk[Segment].Corrupt(offset);
    }

    private (EntryId Last, long HighestIndex) Salvage(EntryId? snapshot = null)
    {
        _log.Syncer.SyncOnce();
        using DataDirectory directory = DataDirectory.Open("/new", new FaultyDisk());
        using RaftLog target = RaftLog.Open(directory, StorageNode.Options);
        if (snapshot is { } last)
            target.ResetTo(last);

        LogSalvage salvage = new(target);
        foreach (string path in _disk.Paths.Where(path => char.IsAsciiDigit(path[^1])))
        {
            Assert.That(SegmentFile.TryReadHeader(_disk, path, out SegmentHeader header));
            using IDiskFile file = _disk.Open(path, DiskOpen.Read);
            salvage.Add(file, header);
        }

        return (target.Last, salvage.HighestIndex);
    }
}
