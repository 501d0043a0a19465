using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>The page of a store and its events in Chromium. The steps are in browser.js.</summary>
[Category("Long")]
internal sealed class PageBrowserTests() : FreshStores(3)
{
    private const string Markup = "<img src=x onerror=alert(1)>";

    private static readonly RaftTable<User> Users = new(
        "users", new RaftIndex<User>("email", user => user.Email, unique: true));

    private static readonly RaftTable<int> Counters = new("counters");
    private static readonly RaftQueue<string> Mails = new("mails") { MaxAttempts = 1 };

    [Test]
    public async Task AnOperator_FindsAndRepairsRowsAndJobs_AlsoOnAPhone_ButAnotherSiteCannot()
    {
        string? browser = Find("google-chrome") ?? Find("chromium");
        if (browser is null || Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", "require('playwright-core')")).Code != 0)
        {
            Assert.Ignore("Chromium is not on the PATH, or playwright-core is not installed (NODE_PATH).");
        }

        await FillAsync();
        await using StoreSite site = await StoreSite.StartAsync(Store, app =>
        {
            app.MapRaftStore("/store", allowWrites: true).RequireAuthorization(StoreSite.Operators);
            app.MapGet("/events", () => Store.WatchAsEvents(Users, "user-007"));
        });

        // Another port is another origin, but the same site, so the browser sends the operator's cookie.
        long version = await Store.ReadAsync(tx => tx.GetVersion(Users, "user-001"));
        string form = $"""
            <form method="post" action="{site.Origin}/app/store?table=users&key=user-001">
            <input name="version" value="{version}"><button name="action" value="remove">Go</button></form>
            """;
        await using StoreSite other =
            await StoreSite.StartAsync(Store, app => app.MapGet("/", () => Results.Content(form, "text/html")));
        using CancellationTokenSource end = new();
        Task contention = Task.WhenAll(Stores.Concat(Stores).Select(store => ContendAsync(store, end.Token)));
        string script = SourceTree.PathOf("Raft.Core.Tests", "Web", "browser.js");

        (int code, string output) = await ExternalProcess.RunAsync(
            new("node", [script, browser, $"{site.Origin}/app", other.Origin]), TimeSpan.FromMinutes(3));
        await end.CancelAsync();
        await contention;

        Assert.That(code, Is.Zero, output);
        Assert.That(await Store.ReadAsync(tx => tx.GetValueOrDefault(Users, "user-007")!.Name), Is.EqualTo("Zoë\n語"));
        Assert.That(await Store.ReadAsync(tx => tx.ContainsKey(Users, "user-001") && !tx.ContainsKey(Users, Markup)));
    }

    private static string? Find(string program) => (Environment.GetEnvironmentVariable("PATH") ?? "")
        .Split(Path.PathSeparator).Select(folder => Path.Combine(folder, program)).FirstOrDefault(File.Exists);

    /// <summary>Keeps a key hot. The functions are slow, so that this leaves the processors to the browser.</summary>
    private static Task ContendAsync(RaftStore store, CancellationToken end) => Task.Run(async () =>
    {
        while (!end.IsCancellationRequested)
        {
            Task call = store.RunAsync(tx =>
            {
                tx.Increment(Counters, "orders");
                Thread.Sleep(20);
            }, end);
            await call.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }, CancellationToken.None);

    private async Task FillAsync()
    {
        await Store.RunAsync(tx =>
        {
            for (int number = 0; number < 60; number++)
                tx.Set(Users, $"user-{number:000}", new User($"User {number}", $"user{number}@example.org", ["new"]));

            tx.Set(Users, Markup, new User($"</textarea>{Markup}", new string('x', 300), []), TimeSpan.FromDays(1));
            tx.Enqueue(Mails, Markup);
            tx.Enqueue(Mails, "bob@example.org");
        });
        await Store.FillIndexesAsync(Users);

        using CancellationTokenSource end = new(TimeSpan.FromMinutes(1));
        Task worker = Store.RunWorkerAsync(
            Mails, (job, _) => throw new IOException($"No mailbox for {job.Value}"), cancellationToken: end.Token);
        while (await Store.ReadAsync(tx => tx.ScanDeadJobs(Mails).Count(), end.Token) < 2)
            await Task.Delay(10, end.Token);

        await end.CancelAsync();
        await worker;
    }

    private sealed record User(string Name, string Email, List<string> Tags);
}
