using NUnit.Framework;

namespace Raft.Core.Tests.Core;

public sealed class SnapshotProgressTests
{
    /// <summary>
    /// The link is slow or the receiver paused, so the chunks sent before the probe are late, not lost.
    /// </summary>
    [Test]
    public void OnlyTheReplyToAProbeSetsTheResumeOffset()
    {
        SnapshotProgress progress = new(
            new RaftSnapshot(new SnapshotId(new EntryId(1, 5), 300, 7), 0, ClusterConfiguration.Empty), TimeSpan.Zero);
        progress.Acknowledge(0, 1, TimeSpan.Zero);
        progress.SentChunk(100, 5);
        progress.SentChunk(100, 5);
        progress.PauseUntilOffsetKnown(6);
        progress.Acknowledge(100, 5, TimeSpan.Zero);
        Assert.That((progress.IsOffsetKnown, progress.Received, progress.Sent), Is.EqualTo((false, 100L, 200L)),
            "the second part is still on its way");
        progress.Acknowledge(200, 6, TimeSpan.Zero);
        Assert.That((progress.IsOffsetKnown, progress.Received, progress.Sent), Is.EqualTo((true, 200L, 200L)));
    }
}
