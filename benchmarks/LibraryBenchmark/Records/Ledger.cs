using System.Collections.Concurrent;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>An account of about 200 bytes. It counts its transfers, so that a lost one shows.</summary>
internal sealed record Account(long Balance, long Transfers, string Text);

/// <summary>What a system holds after its loads.</summary>
internal sealed record Totals(long Balance, long Transfers, long Tickets, long LeftJobs);

/// <summary>Chooses the writes of either system, and counts those that it has acknowledged.</summary>
internal sealed class Ledger
{
    public const long Opening = 1_000_000;

    private readonly ConcurrentDictionary<long, TaskCompletionSource> _jobs = [];
    private long _transfers;
    private long _tickets = Ticket.Initial;
    private long _lastJob;
    private long _completions;

    public async ValueTask TransferAsync(Func<int, int, Task> transfer)
    {
        int accounts = IPeer.Accounts.Length;
        int from = Random.Shared.Next(accounts);
        await transfer(from, (from + Random.Shared.Next(1, accounts)) % accounts);
        Interlocked.Increment(ref _transfers);
    }

    public ValueTask InsertAsync(Func<Ticket, Task> insert) =>
        new(insert(Ticket.Of(Interlocked.Increment(ref _tickets) - 1)));

    /// <summary>Returns when a worker has called <see cref="OnJobCompleted"/>.</summary>
    public async ValueTask RunJobAsync(Func<Ticket, Task> enqueue)
    {
        long number = Interlocked.Increment(ref _lastJob);
        TaskCompletionSource completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _jobs[number] = completion;
        await enqueue(Ticket.Of(number));
        await completion.Task;
    }

    public void OnJobCompleted(Ticket job)
    {
        Interlocked.Increment(ref _completions);
        if (_jobs.TryRemove(job.Number, out TaskCompletionSource? completion))
            completion.SetResult();
    }

    /// <returns>The difference from what was acknowledged; empty if there is none.</returns>
    public string Compare(Totals found)
    {
        if (_completions != _lastJob || !_jobs.IsEmpty)
            return $"{_lastJob} jobs had {_completions} completions, and {_jobs.Count} of them had none.";

        Totals expected = new(Opening * IPeer.Accounts.Length, 2 * _transfers, _tickets, LeftJobs: 0);
        return found == expected ? "" : $"Expected {expected}, but found {found}.";
    }
}
