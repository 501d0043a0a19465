using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Http.Json;
using System.Net.ServerSentEvents;
using System.Text.Json;

namespace Embedding;

/// <summary>
/// Tests the example ConfigurationService end to end: one client increments a setting and another watches it, while
/// one of three processes is killed and restarted.
/// </summary>
public sealed class ConfigurationProcesses : IDisposable
{
    private const int Last = 150;

    private readonly ProcessStartInfo[] _starts;
    private readonly Process?[] _nodes;
    private readonly HttpClient[] _clients;
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromSeconds(90));

    private ConfigurationProcesses(string program, string[] arguments, string[] addresses, string directory)
    {
        string[] members = addresses[..(addresses.Length / 2)];
        string[] urls = [.. addresses[members.Length..].Select(address => $"http://{address}")];
        _nodes = new Process?[members.Length];
        _clients = [.. urls.Select(
            url => new HttpClient { BaseAddress = new Uri(url), Timeout = TimeSpan.FromSeconds(15) })];
        _starts = [.. members.Select((address, node) => new ProcessStartInfo(program, [
            .. arguments, $"--urls={urls[node]}", $"--Raft:Address={address}", $"--Raft:Directory=configuration-{node}",
            .. members.Select((member, number) => $"--Raft:Members:{number}={member}"),
            "--Raft:SnapshotInterval=4000", "--Logging:LogLevel:Default=None"])
        {
            WorkingDirectory = directory,
        })];
    }

    /// <param name="program">The program that starts a node.</param>
    /// <param name="arguments">Its arguments before the settings.</param>
    /// <param name="addresses">Six free addresses, in order.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static async Task CheckAsync(string program, string[] arguments, string[] addresses, string directory)
    {
        using ConfigurationProcesses service = new(program, arguments, addresses, directory);
        for (int node = 0; node < service._nodes.Length; node++)
            service.Start(node);

        await service.ReadyAsync(0);
        Task<List<int>> watching = service.WatchAsync();
        Found? found = null;
        for (int value = 1; value <= Last; value++)
        {
            found = await service.SetAsync(value, found?.Version ?? 0);
            if (value == Last / 3)
                service.Kill(0); // the bootstrap node, which leads and is being watched

            if (value == 2 * Last / 3)
                service.Start(0);
        }

        List<int> seen = await watching;
        if (!seen.SequenceEqual(Enumerable.Range(1, Last)))
            throw new InvalidOperationException($"Who watched saw {string.Join(' ', seen)}.");

        await service.ReadyAsync(0);
        Found there = await service.FindAsync(0);
        if (there != found)
            throw new InvalidOperationException($"The node that came back has {there} instead of {found}.");
    }

    public void Dispose()
    {
        for (int node = 0; node < _nodes.Length; node++)
            Kill(node);

        Array.ForEach(_clients, client => client.Dispose());
        _limit.Dispose();
    }

    private void Start(int node) => _nodes[node] = ExternalProcess.Start(_starts[node]);

    private void Kill(int node)
    {
        _nodes[node]?.Dispose();
        _nodes[node] = null;
    }

    private async Task ReadyAsync(int node)
    {
        while ((await AnswerAsync(node, client => client.GetAsync("ready", _limit.Token)))?.IsSuccessStatusCode != true)
            await Task.Delay(100, _limit.Token);
    }

    /// <summary>Tries each node in turn. The version shows whether an unanswered attempt took effect.</summary>
    private async Task<Found> SetAsync(int value, long version)
    {
        string text = value.ToString(CultureInfo.InvariantCulture);
        for (int node = value; ; node++)
        {
            using HttpResponseMessage? answer = await AnswerAsync(node % _nodes.Length, client => client.PutAsync(
                $"settings/step?version={version}", new StringContent(text), _limit.Token));
            if (answer?.StatusCode == HttpStatusCode.OK)
                return (await answer.Content.ReadFromJsonAsync<Found>(_limit.Token))!;

            if (answer?.StatusCode == HttpStatusCode.Conflict)
            {
                Found there = await FindAsync(node % _nodes.Length);
                return there.Value == text
                    ? there : throw new InvalidOperationException($"{there} is there before {value}.");
            }
        }
    }

    private async Task<Found> FindAsync(int node) =>
        (await _clients[node].GetFromJsonAsync<Found>("settings/step", _limit.Token))!;

    /// <summary>Collects the setting's values in order, moving to the next node when one stops answering.</summary>
    private async Task<List<int>> WatchAsync()
    {
        List<int> seen = [];
        string last = "0";
        for (int node = 0; ; node = (node + 1) % _nodes.Length)
        {
            try
            {
                using HttpRequestMessage request = new(HttpMethod.Get, "changes");
                request.Headers.Add("Last-Event-ID", last);
                using HttpResponseMessage response = await _clients[node].SendAsync(
                    request, HttpCompletionOption.ResponseHeadersRead, _limit.Token);
                response.EnsureSuccessStatusCode();
                using Stream changes = await response.Content.ReadAsStreamAsync(_limit.Token);
                await foreach (SseItem<string> change in SseParser.Create(changes).EnumerateAsync(_limit.Token))
                {
                    last = change.EventId!;
                    Found found = JsonSerializer.Deserialize<Found>(change.Data, JsonSerializerOptions.Web)!;
                    seen.Add(int.Parse(found.Value, CultureInfo.InvariantCulture));
                    if (seen[^1] == Last)
                        return seen;
                }
            }
            catch (Exception exception) when (exception is HttpRequestException or IOException)
            {
                // The node is gone.
            }
        }
    }

    /// <summary>Returns null if the node is down or was killed before it answered.</summary>
    private async Task<HttpResponseMessage?> AnswerAsync(int node, Func<HttpClient, Task<HttpResponseMessage>> ask)
    {
        try
        {
            return await ask(_clients[node]);
        }
        catch (Exception exception) when (exception is HttpRequestException
            || (exception is OperationCanceledException && !_limit.IsCancellationRequested))
        {
            return null;
        }
    }

    /// <summary>A setting as clients see it.</summary>
    private sealed record Found(string Value, long Version);
}
