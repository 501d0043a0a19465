using System.Runtime.CompilerServices;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A node keeps no entries for a subscriber that will not read them.</summary>
[Category("Threads")]
public sealed class WatchersTests
{
    private static readonly LogEntry Entry = default(LogEntry) with { Payload = new byte[100] };

    [Test]
    public async Task LeavingTheLoop_EndsTheSubscription()
    {
        Watchers<int> watchers = new();
        IAsyncEnumerable<AppliedEntry<int>> changes = watchers.Add(default);
        watchers.Publish(Entry, 1);
        watchers.Publish(Entry, 2);
        Assert.That((await changes.FirstAsync()).Result, Is.EqualTo(1));
        Assert.That(watchers.Count, Is.Zero);
        await Assert.ThrowsAsync<RaftWatchEndedException>(async () => await changes.FirstAsync());
    }

    [Test]
    public async Task EitherCancellationToken_EndsTheSubscription([Values] bool isOfTheLoop)
    {
        Watchers<int> watchers = new();
        using CancellationTokenSource end = new();
        ValueTask<AppliedEntry<int>> first = watchers.Add(isOfTheLoop ? default : end.Token)
            .FirstAsync(isOfTheLoop ? end.Token : default);
        await end.CancelAsync();
        await Assert.CatchAsync<OperationCanceledException>(first.AsTask);
        Assert.That(watchers.Count, Is.Zero);
    }

    [Test]
    public async Task TheGarbageCollector_EndsADroppedSubscription_ButNotAWaitingOne()
    {
        Watchers<int> watchers = new();
        using CancellationTokenSource never = new();
        TaskCompletionSource<int> seen = new();
        SubscribeTwice(watchers, seen, never.Token);
        GC.Collect();
        watchers.Publish(Entry, 7);
        Assert.That(await seen.Task.WaitAsync(TimeSpan.FromSeconds(20)), Is.EqualTo(7));
        Assert.That(watchers.Count, Is.Zero);
    }

    [Test]
    public async Task SubscriberLag_IsLimitedInBytes()
    {
        Watchers<int> watchers = new(maxPendingBytes: 250);
        await using IAsyncEnumerator<AppliedEntry<int>> changes = watchers.Add(default).GetAsyncEnumerator();
        for (int i = 0; i < 10; i++)
        {
            watchers.Publish(Entry, i);
            Assert.That(await changes.MoveNextAsync());
        }

        for (int i = 0; i < 10; i++)
            watchers.Publish(Entry, i);

        for (int i = 0; i < 3; i++)
            Assert.That(await changes.MoveNextAsync());

        await Assert.ThrowsAsync<RaftWatchEndedException>(async () => await changes.MoveNextAsync());
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void SubscribeTwice(Watchers<int> watchers, TaskCompletionSource<int> seen, CancellationToken never)
    {
        _ = watchers.Add(never);
        _ = ReadAsync();

        async Task ReadAsync() => seen.SetResult((await watchers.Add(default).FirstAsync(default)).Result);
    }
}
