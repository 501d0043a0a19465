using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Workers and schedules on real threads.</summary>
[Category("Threads")]
internal sealed class HostedJobTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);
    private static readonly RaftQueue<string> Mails = new("mails");
    private static readonly RaftQueue<DateTimeOffset> Reports = new("reports");
    private static readonly RaftTable<int> Done = new("done");

    [Test]
    public async Task AHostedWorker_GetsAScope_AndReturnsItsJobWhenTheHostStops([Values(null, "named")] string? name)
    {
        using TemporaryDirectory directory = new();
        string address = TestCluster.FreeAddresses(1)[0];
        for (int start = 0; start < 2; start++)
        {
            TaskCompletionSource<(int, MemoryStream)> begun = new(TaskCreationOptions.RunContinuationsAsynchronously);
            HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
            builder.Services.AddScoped(_ => new MemoryStream());
            builder.Services.AddRaftSchedule("yearly", "0 0 1 1 *", Reports, storeName: name);
            builder.Services.AddRaftWorker(Mails, (job, services, cancellation) =>
            {
                begun.SetResult((job.Attempt, services.GetRequiredService<MemoryStream>()));
                return Task.Delay(Timeout.Infinite, cancellation);
            }, storeName: name);
            builder.Services.AddRaftStore(name).Configure(options =>
            {
                options.Directory = directory.Path;
                options.Address = address;
                options.Members = [address];
            });
            using IHost host = builder.Build();
            await host.StartAsync();
            if (start == 0)
                await host.Services.GetRequiredKeyedService<RaftStore>(name).RunAsync(tx => tx.Enqueue(Mails, "a"));

            (int attempt, MemoryStream scoped) = await begun.Task.WaitAsync(Limit);
            await host.StopAsync();

            Assert.That((attempt, scoped.CanRead), Is.EqualTo((1, false)));
        }
    }

    [Test]
    public void AWrongRegistration_NamesItsCause()
    {
        IServiceCollection services = new ServiceCollection().AddRaftSchedule("report", "0 3 * * *", Reports);
        using ServiceProvider provider = services.BuildServiceProvider();

        Assert.That(() => services.AddRaftSchedule("report", "0 4 * * *", Reports),
            Throws.InvalidOperationException.With.Message.Contains("a name of its own"));
        Assert.That(provider.GetServices<IHostedService>,
            Throws.InvalidOperationException.With.Message.Contains("AddRaftStore"));
    }

    /// <summary>Whether the loops wait already when the clock advances makes no difference.</summary>
    [Test]
    public async Task InATestCluster_AFakeClockMakesJobsAndOccurrencesDue()
    {
        ManualTime time = new();
        RaftStore store = null!;
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            1, _ => store = new RaftStore(), options => options with { TimeProvider = time });
        using CancellationTokenSource stop = new();
        using CancellationTokenSource limit = new(Limit);
        await using (await store.LockAsync("door", limit.Token))
            await store.RunAsync(tx => tx.Enqueue(Mails, "delayed", TimeSpan.FromSeconds(61)));

        Task loops = Task.WhenAll(
            store.RunScheduleAsync("minutely", "* * * * *", Mails, _ => "scheduled", null, stop.Token),
            store.RunWorkerAsync(
                Mails, (job, lost) => job.CompleteAsync(tx => tx.Increment(Done, job.Value), lost), 2, stop.Token));
        await store.RunAsync(tx => tx.Enqueue(Mails, "at once"));
        await WaitForAsync(1);
        time.Advance(TimeSpan.FromSeconds(61));
        await WaitForAsync(3);
        await stop.CancelAsync();
        await loops.WaitAsync(Limit);

        Assert.That(await store.ReadAsync(tx => tx.Scan(Done).Select(row => $"{row.Key} {row.Value}").ToList()),
            Is.EqualTo(["at once 1", "delayed 1", "scheduled 1"]));

        async Task WaitForAsync(int jobs) =>
            await store.WatchAsync(Done, cancellationToken: limit.Token).Take(jobs).CountAsync();
    }

    [Test]
    public async Task InATestCluster_ThreeWorkersCompleteEachJobOnce_AndALockExcludes()
    {
        const int jobs = 300;
        RaftStore[] stores = new RaftStore[3];
        await using RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(3, node => stores[node] = new RaftStore());
        using CancellationTokenSource stop = new(Limit);
        Task[] workers = [.. stores.Select(store => store.RunWorkerAsync(
            Mails, (job, lost) => job.CompleteAsync(tx => tx.Increment(Done, job.Value), lost), 8, stop.Token))];
        int guarded = 0;

        await Task.WhenAll(
            Enumerable.Range(0, jobs).Select(job => stores[job % 3].RunAsync(tx => tx.Enqueue(Mails, $"{job}"))));
        await Task.WhenAll(Enumerable.Range(0, 12).Select(async caller =>
        {
            await using RaftLock held = await stores[caller % 3].LockAsync("door", stop.Token);
            guarded = await stores[0].ReadAsync(_ => guarded) + 1;
        }));
        await stores[0].WatchAsync(Done, cancellationToken: stop.Token).Take(jobs).CountAsync();
        await stop.CancelAsync();
        await Task.WhenAll(workers);

        Assert.That(await stores[0].ReadAsync(tx => (tx.Count(Done), tx.Scan(Done).Sum(row => row.Value), guarded)),
            Is.EqualTo((jobs, jobs, 12)));
    }
}
