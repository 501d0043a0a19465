using NUnit.Framework;
using Raft.Storage;
using Shelf = Raft.Core.Tests.Harness.TypedMachine<
    System.Collections.Generic.List<System.Collections.Generic.List<int>>, System.Collections.Generic.List<int>,
    System.Collections.Generic.List<int>>;

namespace Raft.Core.Tests.Storage.StateMachines;

/// <summary>A typed state machine streams its own commands.</summary>
[CancelAfter(60_000)]
public sealed class TypedWatchTests
{
    [Test]
    [Category("Threads")]
    public async Task AWatch_ContinuesAReadWithProposalsAndTimers_ButNoRefusalsOrRetries(
        CancellationToken limit)
    {
        Shelf[] shelves = new Shelf[3];
        await using RaftTestCluster<List<int>> cluster =
            await RaftTestCluster.StartAsync(3, node => shelves[node] = NewShelf());
        await shelves[0].ProposeAsync([1], limit);
        var (count, watch) = await shelves[1].ReadAsync(state => (state.Count, shelves[1].WatchAsync(limit)), limit);
        Guid token = Guid.NewGuid();
        await shelves[2].ProposeAsync([2], token, limit);
        await shelves[0].ProposeAsync([2], token, limit);
        await Assert.CatchAsync<ArgumentException>(() => shelves[0].ProposeAsync([], limit));
        await shelves[0].ProposeAsync([-3], limit);

        List<AppliedCommand<List<int>, List<int>>> seen = await watch.Take(3).ToListAsync(limit);

        Assert.That(count, Is.EqualTo(1));
        Assert.That(seen.Select(applied => (applied.Command[0], applied.Timer)),
            Is.EqualTo(new (int, string?)[] { (2, null), (-3, null), (3, "soon") }));
        Assert.That(seen[2].Result, Is.EqualTo(new[] { 1, 2, 3 }));
        Assert.That(seen.Select(applied => applied.Id.Index), Is.Ordered.And.Unique);
    }

    [Test]
    [Category("Threads")]
    public async Task AWatcher_GetsNoLiveState(CancellationToken limit)
    {
        Shelf shelf = null!;
        await using RaftTestCluster<List<int>> cluster = await RaftTestCluster.StartAsync(1, _ => shelf = NewShelf());
        IAsyncEnumerable<AppliedCommand<List<int>, List<int>>> watch = shelf.WatchAsync(limit);
        await shelf.ProposeAsync([1], limit);
        await shelf.ProposeAsync([2], limit);

        AppliedCommand<List<int>, List<int>> first = await watch.FirstAsync(limit);
        Assert.That(new[] { first.Command, first.Result }, Is.All.EqualTo(new[] { 1 }));
        first.Command.Clear();
        first.Result.Clear();

        Assert.That(await shelf.ReadAsync(state => state[0].ToArray(), limit), Is.EqualTo(new[] { 1, 2 }));
    }

    /// <summary>
    /// Keeps each command. The first one collects the later ones, and is the result. A negative number sets a timer.
    /// </summary>
    private static Shelf NewShelf() => new([], static (shelf, command) =>
    {
        ArgumentOutOfRangeException.ThrowIfZero(command.Count);
        if (command[0] < 0)
            return shelf.Schedule([-command[0]]);

        shelf.Current.FirstOrDefault()?.AddRange(command);
        shelf.Current.Add(command);
        return shelf.Current[0];
    });
}
