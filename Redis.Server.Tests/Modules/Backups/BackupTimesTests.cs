using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Which node backs the cluster up, and when.</summary>
[TestFixture]
internal sealed class BackupTimesTests
{
    private const long Day = 86_400_000;

    private readonly CommandContext _context = new() { Table = new CommandTable(Array.Empty<Command>()) };
    private long _now = 1_800_000_000_000;
    private long _index;

    private BackupTimes Times => BackupTimes.Of(_context);

    [Test]
    public void OneNode_DoesItAndAnotherIfThatFallsSilentOrIsLate()
    {
        Assert.That(At(0).TryBegin("a", Day), Is.True, "there is none yet");
        Assert.That(At(10_000).TryBegin("b", Day), Is.False, "the other one is at it");
        Assert.That(At(0).TryBegin("a", Day), Is.True, "it goes on");
        Assert.That(At(14_000).TryBegin("b", Day), Is.False);
        Assert.That(At(2_000).TryBegin("b", Day), Is.True, "the other one has ended");

        At(1_000).Done();
        Assert.That(Times.LastAt, Is.EqualTo(_now));
        Assert.That(At(Day - 1).TryBegin("b", Day), Is.False, "it is not time");
        Assert.That(At(1).TryBegin("a", Day), Is.False, "the node that made the last one is first");
        Reload();
        Assert.That(At((Day / 10) - 1).TryBegin("a", Day), Is.False);
        Assert.That(At(1).TryBegin("a", Day), Is.True);
        Reload();
        Assert.That(At(0).TryBegin("b", Day), Is.False);
    }

    private BackupTimes At(long later)
    {
        _context.Step.BeginApply(new EntryPosition(1, ++_index), _now += later);
        return Times;
    }

    /// <summary>As another node has it from a snapshot.</summary>
    private void Reload()
    {
        RdbExtras extras = [];
        Times.Save(extras);
        Times.Restore([]);
        Assert.That(Times.LastAt, Is.Zero);
        Times.Restore(extras);
    }
}
