using System.Net.ServerSentEvents;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>A watch as server-sent events. Each event is described by its type, its id and its data.</summary>
[Category("Threads")]
internal sealed class EventTests() : FreshStores(3)
{
    private static readonly RaftTable<Note> Notes = new("notes");
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(1);

    [Test]
    public async Task AClient_GetsTheItemsAndTheChanges_AndResumesAtAnotherNode()
    {
        await Store.RunAsync(tx => Array.ForEach(["a1", "a2", "b"], key => tx.Set(Notes, key, new Note("x\ny"))));
        await using StoreSite first = await StartAsync(1), second = await StartAsync(2);
        await using IAsyncEnumerator<string> events = await OpenAsync(first, lastId: null);
        Assert.That(await TakeAsync(events, 4), Is.EqualTo([
            "ping  {}", "reset  {}",
            """set 1 {"key":"a1","value":{"text":"x\ny"},"endsTransaction":false}""",
            """set 2 {"key":"a2","value":{"text":"x\ny"},"endsTransaction":true}"""]));

        // The sites' key ring has taken version 4.
        await Store.RunAsync(tx => tx.Remove(Notes, "a1"));
        Assert.That(await TakeAsync(events, 1), Is.EqualTo(["""remove 5 {"key":"a1","endsTransaction":true}"""]));

        await Cluster.StopAsync(1);
        Assert.That(await TakeAsync(events, 9), Is.EqualTo(["ping 5 {}"]), "the response ends with its node");
        await Store.RunAsync(tx => tx.Remove(Notes, "a2"));
        await using IAsyncEnumerator<string> refused = await OpenAsync(first, "5");
        await using IAsyncEnumerator<string> resumed = await OpenAsync(second, "5");
        Assert.That(await TakeAsync(refused, 9), Is.EqualTo(["ping 5 {}"]), "a browser retries only after 200");
        Assert.That(await TakeAsync(resumed, 2),
            Is.EqualTo(["ping 5 {}", """remove 6 {"key":"a2","endsTransaction":true}"""]));
    }

    [Test]
    public async Task AClientThatCannotResume_IsToldToBeginAgain([Values("999", "-1", "x")] string lastId)
    {
        await Store.RunAsync(tx => tx.Set(Notes, "a", new Note("x")));
        await using StoreSite site = await StartAsync(0);
        await using IAsyncEnumerator<string> events = await OpenAsync(site, lastId);

        Assert.That((await TakeAsync(events, 3))[1..], Is.EqualTo(
            ["reset  {}", """set 1 {"key":"a","value":{"text":"x"},"endsTransaction":true}"""]));
    }

    [Test]
    public async Task AQuietWatch_SendsPings_AndEndsWithItsClient()
    {
        await Store.RunAsync(tx => tx.Set(Notes, "a", new Note("x")));
        ManualTime time = new();
        await using StoreSite site = await StartAsync(0, services => services.AddSingleton<TimeProvider>(time));
        await using (IAsyncEnumerator<string> events = await OpenAsync(site, "1"))
        {
            Task<List<string>> pings = TakeAsync(events, 3);
            await TestCluster.UntilAsync(() =>
            {
                time.Advance(TimeSpan.FromSeconds(15));
                return pings.IsCompleted && HasWatches();
            });
            Assert.That(await pings, Is.EqualTo(["ping 1 {}", "ping 1 {}", "ping 1 {}"]));
        }

        await TestCluster.UntilAsync(() => !HasWatches());

        bool HasWatches()
        {
            lock (Store.Engine.Lock)
                return !Store.Engine.Feeds.IsEmpty;
        }
    }

    [Test]
    public async Task TheHostsStop_EndsTheResponse()
    {
        await using StoreSite site = await StartAsync(0);
        await using IAsyncEnumerator<string> events = await OpenAsync(site, lastId: null);
        await TakeAsync(events, 2);

        await site.App.StopAsync().WaitAsync(Limit);

        Assert.That(await TakeAsync(events, 9), Is.Empty);
    }

    /// <summary>The item exceeds the buffers of the sockets.</summary>
    [Test]
    [Category("Long")]
    public async Task TheHostsStop_DoesNotWaitForAClientThatDoesNotRead()
    {
        await Store.RunAsync(tx => tx.Set(Notes, "a", new Note(new string('\u0001', 2_000_000))));
        await using StoreSite site = await StartAsync(0);
        await using Stream body = await site.Client.GetStreamAsync("events");
        await body.ReadExactlyAsync(new byte[1000]);

        Assert.That(await site.App.StopAsync().EndsWithinAsync(Limit));
    }

    private static async Task<IAsyncEnumerator<string>> OpenAsync(StoreSite site, string? lastId)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, "events");
        if (lastId is not null)
            request.Headers.Add("Last-Event-ID", lastId);

        HttpResponseMessage response = await site.Client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        Assert.That(response.EnsureSuccessStatusCode().Content.Headers.ContentType!.MediaType,
            Is.EqualTo("text/event-stream"));
        return ReadAsync().GetAsyncEnumerator();

        async IAsyncEnumerable<string> ReadAsync()
        {
            await using Stream body = await response.Content.ReadAsStreamAsync();
            SseParser<string> parser = SseParser.Create(body);
            await foreach (SseItem<string> item in parser.EnumerateAsync())
                yield return $"{item.EventType} {parser.LastEventId} {item.Data}";
        }
    }

    /// <summary>Returns fewer events if the response ends.</summary>
    private static async Task<List<string>> TakeAsync(IAsyncEnumerator<string> events, int count)
    {
        List<string> taken = [];
        while (taken.Count < count && await events.MoveNextAsync().AsTask().WaitAsync(Limit))
            taken.Add(events.Current);

        return taken;
    }

    /// <summary>Unless the test passes a clock, time stands still, so that there is only the first ping.</summary>
    private Task<StoreSite> StartAsync(int node, Action<IServiceCollection>? add = null) => StoreSite.StartAsync(
        Stores[node], app => app.MapGet("/events", (RaftStore store) => store.WatchAsEvents(Notes, "a")), services =>
        {
            services.Configure<HostOptions>(host => host.ShutdownTimeout = 2 * Limit);
            services.AddSingleton<TimeProvider>(new ManualTime());
            add?.Invoke(services);
        });

    private sealed record Note(string Text);
}
