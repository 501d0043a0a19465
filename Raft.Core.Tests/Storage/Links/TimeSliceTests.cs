using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>How long one connection is served before others.</summary>
[TestFixture]
[Category("Threads")]
internal sealed class TimeSliceTests
{
    [Test]
    public async Task ABusyConnection_YieldsAndResumes()
    {
        TimeSlice slice = default;
        Assert.That(slice.YieldIfExpiredAsync(10, now: 1000).AsTask().IsCompleted);
        Assert.That(await slice.Track(new ValueTask<int>(10)), Is.EqualTo(10));
        Assert.That(slice.YieldIfExpiredAsync(10, now: 1004).AsTask().IsCompleted);
        Task gaveWay = slice.YieldIfExpiredAsync(10, now: 1005).AsTask();
        Assert.That(slice.YieldIfExpiredAsync(10, now: 1006).AsTask().IsCompleted, "a new slice");
        await gaveWay;
    }

    [Test]
    public async Task ASlice_StartsWithTheFirstBytes_RegardlessOfEarlierDelays()
    {
        TimeSlice slice = default;
        await slice.YieldIfExpiredAsync(0); // a connection has been made
        Assert.That(await slice.Track(new ValueTask<int>(10)), Is.EqualTo(10));
        Assert.That(slice.YieldIfExpiredAsync(10, now: long.MaxValue).AsTask().IsCompleted,
            "otherwise a later request overtakes it");
    }
}
