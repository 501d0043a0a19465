using NUnit.Framework;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>A record header is valid only at the position it was written for, even with a correct checksum.</summary>
[TestFixture]
internal sealed class LogRecordTests
{
    [Test]
    public void ARecordHeader_IsValidOnlyAtItsOwnPosition()
    {
        LogPosition place = new(2, 4096);
        LogRecord record = new(place, default, new EntryId(1, 1), 0, RecordKind.Application, 0);
        byte[] head = new byte[LogRecord.HeadSize];
        record.Write(head);
        Assert.That((LogRecord.TryRead(head, place, out LogRecord read), read), Is.EqualTo((true, record)));
        Assert.That(LogRecord.TryRead(head, place with { Segment = 3 }, out _), Is.False);
        Assert.That(LogRecord.TryRead(head, place with { Offset = 4100 }, out _), Is.False);
    }

    [TestCase(-1, 1)]
    [TestCase(1, -1)]
    public void AHeaderWithANegativeTermOrIndex_IsInvalid(int term, int index)
    {
        LogPosition place = new(2, 4096);
        byte[] head = new byte[LogRecord.HeadSize];
        new LogRecord(place, default, new EntryId(term, index), 0, RecordKind.Reset, 0).Write(head);
        Assert.That(LogRecord.TryRead(head, place, out _), Is.False);
    }
}
