using System.Net;
using System.Net.Http.Json;
using System.Net.ServerSentEvents;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>Runs three processes of the example Tickets, and kills the one at which the client began.</summary>
internal sealed class TicketProcesses(string program, string[] addresses, string directory) : IDisposable
{
    private const int Nodes = 3;
    private const int Tickets = 45;

    private readonly List<ExampleProcess> _nodes = [];
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromMinutes(3));
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false });

    /// <param name="program">The example's assembly.</param>
    /// <param name="addresses">Six free addresses: three for Raft, and three for HTTP.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static async Task CheckAsync(string program, string[] addresses, string directory)
    {
        using TicketProcesses service = new(program, addresses, directory);
        await service.CheckAsync();
    }

    public void Dispose()
    {
        _nodes.ForEach(node => node.Dispose());
        _client.Dispose();
        _limit.Dispose();
    }

    private async Task CheckAsync()
    {
        _nodes.AddRange(Enumerable.Range(0, Nodes).Select(Start));
        _nodes.ForEach(node => node.Expect("Type 'curl"));
        await LogInAsync();
        await OpenAsync(node: 0, 0, 20);
        Assert.That(await GetAsync(0, "backlog"), Does.EndWith("of 20 tickets are open"));
        HashSet<string> closed = [];
        string? lastId = await FollowAsync(node: 0, lastId: null, closed, count: 1);

        _nodes[0].Kill();
        await OpenAsync(node: 1, 20, Tickets);
        await FollowAsync(node: 2, lastId, closed, Tickets);

        Assert.That(await GetAsync(2, "backlog"), Does.EndWith("of 20 tickets are open"), "the cache is shared");
        Assert.That(await GetAsync(1, "store"), Does.Contain("?table=tickets").And.Contain("filled"));
        Assert.That(await GetAsync(2, "indexes"), Does.Contain("\"name\":\"title\",\"isFilled\":true"));
        await CheckPagesAsync();
        await CheckBackupsAsync();
    }

    private ExampleProcess Start(int node) => new(program,
        [
            $"--urls=http://{addresses[Nodes + node]}", $"--Raft:Address={addresses[node]}",
            $"--Raft:Directory=node-{node}", "--Secret=sesame", "--Sweep=* * * * * *", "--MaxAge=00:00:01",
            "--Logging:LogLevel:Default=Warning",
            .. addresses[..Nodes].Select((address, index) => $"--Raft:Members:{index}={address}"),
        ],
        directory);

    private string UrlOf(int node, string path) => $"http://{addresses[Nodes + node]}/{path}";

    private Task<string> GetAsync(int node, string path) => _client.GetStringAsync(UrlOf(node, path), _limit.Token);

    private async Task LogInAsync()
    {
        foreach ((string secret, HttpStatusCode status) in ((string, HttpStatusCode)[])
            [("wrong", HttpStatusCode.Redirect), ("sesame", HttpStatusCode.OK)])
        {
            using FormUrlEncodedContent form = new([new("secret", secret)]);
            using HttpResponseMessage login = await _client.PostAsync(UrlOf(0, "login"), form, _limit.Token);
            using HttpResponseMessage page = await _client.GetAsync(UrlOf(0, "store"), _limit.Token);
            Assert.That(page.StatusCode, Is.EqualTo(status), _nodes[0].Output);
        }
    }

    /// <summary>After an unknown outcome, the retry finds the ticket.</summary>
    private async Task OpenAsync(int node, int first, int end)
    {
        for (int number = first; number < end;)
        {
            string url = UrlOf(node, $"tickets/{number:00}?customer=ann&title=Help{number}");
            using HttpResponseMessage response = await _client.PutAsync(url, null, _limit.Token);
            Assert.That((int)response.StatusCode, Is.AnyOf(201, 409, 503, 504), _nodes[node].Output);
            number += (int)response.StatusCode < 500 ? 1 : 0;
        }
    }

    /// <summary>Reads events until the worker has confirmed, and the schedule has closed, so many tickets.</summary>
    private async Task<string?> FollowAsync(int node, string? lastId, HashSet<string> closed, int count)
    {
        using HttpRequestMessage request = new(HttpMethod.Get, UrlOf(node, "events"));
        if (lastId is not null)
            request.Headers.Add("Last-Event-ID", lastId);

        using HttpResponseMessage response =
            await _client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, _limit.Token);
        await foreach (SseItem<string> item in SseParser.Create(await response.Content.ReadAsStreamAsync(_limit.Token))
            .EnumerateAsync(_limit.Token))
        {
            Assert.That(lastId is null || item.EventType != "reset", "another node resumes the watch");
            if (item.Data.Contains("\"isConfirmed\":true,\"isClosed\":true", StringComparison.Ordinal))
                closed.Add(item.Data.Split('"')[3]);

            if (closed.Count == count)
                return item.EventId;
        }

        throw new EndOfStreamException($"The events have ended:\n{_nodes[node].Output}");
    }

    private async Task CheckPagesAsync()
    {
        List<string> keys = [];
        for (string? after = ""; after is not null;)
        {
            string url = UrlOf(1 + (keys.Count / 20 % 2), $"tickets?customer=ann&after={Uri.EscapeDataString(after)}");
            Page page = (await _client.GetFromJsonAsync<Page>(url, _limit.Token))!;
            keys.AddRange(page.Tickets.Select(ticket => ticket.Key));
            after = page.Next;
        }

        Assert.That(keys, Is.EqualTo(Enumerable.Range(0, Tickets).Reverse().Select(number => $"{number:00}")));
    }

    private async Task CheckBackupsAsync()
    {
        string[] files = await Task.WhenAll(Enumerable.Range(1, 2).Select(async node =>
        {
            using HttpResponseMessage response = await _client.PostAsync(UrlOf(node, "backups"), null, _limit.Token);
            return await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync(_limit.Token);
        }));

        Assert.That(files, Is.Unique);
        using ExampleProcess show = new(program, ["show", files[0]], directory);
        Assert.That(show.Expect($"{Tickets - 1} "), Does.StartWith("{\"Customer\":\"ann\""));
        Assert.That(show.WaitForExit(), Is.Zero);
    }

    private sealed record Page(List<Row> Tickets, string? Next);

    private sealed record Row(string Key);
}
