using System.Diagnostics;
using System.Net;
using System.Net.Http.Json;
using System.Net.WebSockets;
using NUnit.Framework;

namespace Embedding;

/// <summary>Runs three processes of the example SharedPortService, and kills and restarts a leader.</summary>
public sealed class SharedPortProcesses : IDisposable
{
    private static readonly string[] Groups = ["orders", "customers"];

    private readonly string[] _addresses;
    private readonly ProcessStartInfo[] _starts;
    private readonly Process?[] _nodes;
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false });
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromSeconds(120));

    private SharedPortProcesses(string[] arguments, string[] addresses, string directory)
    {
        _addresses = addresses;
        _nodes = new Process?[addresses.Length];
        _starts = [.. addresses.Select((address, node) => new ProcessStartInfo("dotnet", [
            .. arguments, $"--urls=http://{address}", $"--Raft:Address={address}", $"--Raft:Directory=node{node}",
            .. addresses.Select((member, number) => $"--Raft:Members:{number}={member}"),
            "--Secret=test", "--Raft:SnapshotInterval=1000", "--Logging:LogLevel:Default=None"])
        {
            WorkingDirectory = directory,
        })];
    }

    /// <param name="arguments">The arguments of dotnet that start the service.</param>
    /// <param name="addresses">Three free addresses, one for each process.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static async Task CheckAsync(string[] arguments, string[] addresses, string directory)
    {
        using SharedPortProcesses service = new(arguments, addresses, directory);
        for (int node = 0; node < addresses.Length; node++)
            service.Start(node);

        for (int node = 0; node < addresses.Length; node++)
            await service.AddAsync(node, 10 * node, 10);

        await service.AssertRefusesAWrongSecretAsync();
        int leader = await service.FindLeaderAsync();
        service.Kill(leader);
        await service.AddAsync((leader + 1) % addresses.Length, 30, 50);
        service.Start(leader);
        foreach (string group in Groups)
        {
            Assert.That((await service.ReadAsync(leader, group)).Names,
                Is.EquivalentTo(Enumerable.Range(0, 80).Select(number => $"{group}-{number}")));
        }
    }

    public void Dispose()
    {
        for (int node = 0; node < _nodes.Length; node++)
            Kill(node);

        _client.Dispose();
        _limit.Dispose();
    }

    private void Start(int node) => _nodes[node] = ExternalProcess.Start(_starts[node]);

    private void Kill(int node)
    {
        _nodes[node]?.Dispose();
        _nodes[node] = null;
    }

    private async Task AddAsync(int node, int first, int count)
    {
        foreach (string group in Groups)
        {
            for (int number = first; number < first + count; number++)
                (await SendUntilSuccessAsync(HttpMethod.Put, node, $"{group}/{group}-{number}")).Dispose();
        }
    }

    private async Task AssertRefusesAWrongSecretAsync()
    {
        using ClientWebSocket socket = new() { Options = { Proxy = null, CollectHttpResponseDetails = true } };
        socket.Options.SetRequestHeader("Raft-Secret", "wrong");
        await socket.ConnectAsync(new Uri($"ws://{_addresses[0]}/raft/orders"), _limit.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.That(socket.HttpStatusCode, Is.EqualTo(HttpStatusCode.Forbidden));
    }

    private async Task<int> FindLeaderAsync()
    {
        int node = 0;
        while (!(await ReadAsync(node, Groups[0])).IsLeader)
            node = (node + 1) % _nodes.Length;

        return node;
    }

    private async Task<GroupState> ReadAsync(int node, string group)
    {
        using HttpResponseMessage response = await SendUntilSuccessAsync(HttpMethod.Get, node, group);
        return (await response.Content.ReadFromJsonAsync<GroupState>(_limit.Token))!;
    }

    private async Task<HttpResponseMessage> SendUntilSuccessAsync(HttpMethod method, int node, string path)
    {
        while (true)
        {
            try
            {
                using HttpRequestMessage request = new(method, $"http://{_addresses[node]}/{path}");
                return (await _client.SendAsync(request, _limit.Token)).EnsureSuccessStatusCode();
            }
            catch (HttpRequestException)
            {
                await Task.Delay(100, _limit.Token); // the process is starting, or its group has no leader yet
            }
        }
    }

    private sealed record GroupState(bool IsLeader, string[] Names);
}
