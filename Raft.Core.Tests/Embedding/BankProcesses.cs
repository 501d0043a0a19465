using System.Collections.Concurrent;
using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Embedding;

/// <summary>
/// Runs three processes of the example Bank. Clients transfer money while nodes are killed and get a new fee, and all
/// accounts must then be what the clients' receipts add up to.
/// </summary>
internal sealed class BankProcesses : IDisposable
{
    private const int Nodes = 3;
    private const int Customers = 5;
    private const decimal Deposit = 1_000_000; // so that no transfer of the load is refused
    private const decimal OldFee = 1;
    private const decimal NewFee = 3;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private readonly string _program;
    private readonly string[] _addresses;
    private readonly string _directory;
    private readonly ExampleProcess?[] _nodes = new ExampleProcess?[Nodes];
    private readonly ConcurrentDictionary<string, Receipt> _receipts = new();
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromMinutes(4));
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false });
    private Task[] _load = [];
    private volatile bool _isLoadOver;

    private BankProcesses(string program, string[] addresses, string directory)
    {
        _program = program;
        _addresses = addresses;
        _directory = directory;
    }

    /// <param name="program">The example's assembly.</param>
    /// <param name="addresses">Six free addresses: three for Raft, and three for HTTP.</param>
    /// <param name="directory">Where the nodes keep their files.</param>
    public static async Task CheckAsync(string program, string[] addresses, string directory)
    {
        using BankProcesses bank = new(program, addresses, directory);
        await bank.OpenAsync();
        await bank.KillNodesAsync();
        await bank.DeployNewFeeAsync();
        await bank.EndLoadAsync();
        await bank.CheckAccountsAsync();

        await bank.CrashAllAsync();
        await bank.CheckOldRequestAsync();
        await bank.CheckAccountsAsync();
    }

    public void Dispose()
    {
        _limit.Cancel();
        Array.ForEach(_nodes, node => node?.Dispose());
        _client.Dispose();
        _limit.Dispose();
    }

    private static string Customer(int number) => $"customer{number % Customers}";

    private async Task OpenAsync()
    {
        Start(0, OldFee, sendTime: "01:00:00"); // never finishes its jobs, so that only their lapse frees them
        Start(1, OldFee);
        Start(2, OldFee);
        for (int number = 0; number < Customers; number++)
        {
            Answer answer = await AskAnyAsync(number, HttpMethod.Put, $"accounts/{Customer(number)}?balance={Deposit}");
            Assert.That(answer.Status, Is.AnyOf(HttpStatusCode.Created, HttpStatusCode.Conflict)); // after a retry
        }

        _load = [AuditAsync(), .. Enumerable.Range(0, Nodes).Select(TransferAsync)];
    }

    private async Task KillNodesAsync()
    {
        await Task.Run(() => _nodes[0]!.Expect("sending receipt"));
        await RestartAsync(0, OldFee);
        await RestartAsync(await FindLeaderAsync(), OldFee);
        await RestartAsync((await FindLeaderAsync() + 1) % Nodes, OldFee);
    }

    private async Task DeployNewFeeAsync()
    {
        for (int node = 0; node < Nodes; node++)
            await RestartAsync(node, NewFee, isKilled: node == 1);
    }

    private async Task EndLoadAsync()
    {
        _isLoadOver = true;
        await Task.WhenAll(_load);
        Assert.That(_receipts.Values.Select(receipt => receipt.Fee).Distinct(), Is.EquivalentTo([OldFee, NewFee]));
    }

    /// <summary>All nodes then replay transfers of the old fee, while they know only the new one.</summary>
    private async Task CrashAllAsync()
    {
        Array.ForEach(_nodes, node => node!.Kill());
        for (int node = 0; node < Nodes; node++)
            Start(node, NewFee);

        for (int node = 0; node < Nodes; node++)
            await WaitUntilReadyAsync(node);
    }

    private async Task CheckOldRequestAsync()
    {
        (string id, Receipt first) = _receipts.First(pair => pair.Value.Fee == OldFee);
        Transfer tooMuch = first.Transfer with { Amount = Customers * Deposit };
        for (int node = 0; node < Nodes; node++)
        {
            Assert.That((await PostAsync(node, id, first.Transfer)).Read<Receipt>(), Is.EqualTo(first));
            Assert.That((await PostAsync(node, id, tooMuch)).Status, Is.EqualTo(HttpStatusCode.UnprocessableEntity));
            Assert.That((await PostAsync(node, "refused", tooMuch)).Status, Is.EqualTo(HttpStatusCode.Conflict));
        }
    }

    /// <summary>Each finished job counts in its payer's account, so a job that is finished twice shows there.</summary>
    private async Task CheckAccountsAsync()
    {
        Receipt[] receipts = [.. _receipts.Values];
        List<RaftItem<Account>> expected =
        [
            new("bank", new Account(receipts.Sum(receipt => receipt.Fee), Receipts: 0)),
            .. Enumerable.Range(0, Customers).Select(Customer).Select(name => new RaftItem<Account>(name, Of(name))),
        ];
        while ((await ListAsync(0)).Sum(account => account.Value.Receipts) < receipts.Length)
            await Task.Delay(Pause, _limit.Token);

        for (int node = 0; node < Nodes; node++)
            Assert.That(await ListAsync(node), Is.EqualTo(expected));

        Account Of(string name)
        {
            Receipt[] paid = [.. receipts.Where(receipt => receipt.Transfer.From == name)];
            decimal received = receipts.Where(one => one.Transfer.To == name).Sum(one => one.Transfer.Amount);
            return new Account(Deposit + received - paid.Sum(one => one.Transfer.Amount + one.Fee), paid.Length);
        }
    }

    /// <summary>Sends every transfer twice, to different nodes at once, as an impatient client would.</summary>
    private async Task TransferAsync(int client)
    {
        Random random = new(client);
        for (int number = 0; !_isLoadOver; number++)
        {
            int payer = random.Next(Customers);
            int payee = payer + random.Next(1, Customers);
            Transfer transfer = new(Customer(payer), Customer(payee), Amount: random.Next(1, 100));
            string id = $"{number:D6}-{client}";
            Answer[] answers = await Task.WhenAll(PostAsync(number, id, transfer), PostAsync(number + 1, id, transfer));
            Receipt receipt = answers[0].Read<Receipt>();
            Assert.That(receipt.Transfer, Is.EqualTo(transfer));
            Assert.That(answers[1].Read<Receipt>(), Is.EqualTo(receipt));
            _receipts[id] = receipt;
            await Task.Delay(Pause, _limit.Token);
        }
    }

    private async Task AuditAsync()
    {
        for (int node = 0; !_isLoadOver; node++)
        {
            Assert.That((await ListAsync(node)).Sum(account => account.Value.Balance), Is.EqualTo(Customers * Deposit));
            await Task.Delay(Pause, _limit.Token);
        }
    }

    /// <summary>Transfers go on while the node is down, and after it is back.</summary>
    private async Task RestartAsync(int node, decimal fee, bool isKilled = true)
    {
        await Task.Run(isKilled ? _nodes[node]!.Kill : _nodes[node]!.Terminate);
        await WaitForTransfersAsync();
        Start(node, fee);
        await WaitUntilReadyAsync(node);
        await WaitForTransfersAsync();
    }

    private async Task WaitForTransfersAsync()
    {
        for (int goal = _receipts.Count + 20; _receipts.Count < goal;)
            await await Task.WhenAny([Task.Delay(Pause, _limit.Token), .. _load]); // throws if a client has failed
    }

    private async Task WaitUntilReadyAsync(int node)
    {
        while ((await AskAsync(node, HttpMethod.Get, "ready"))?.Status != HttpStatusCode.OK)
            await Task.Delay(Pause, _limit.Token);
    }

    private async Task<int> FindLeaderAsync()
    {
        for (int node = 0; ; node = (node + 1) % Nodes)
        {
            if ((await AskAsync(node, HttpMethod.Get, "leads"))?.Read<bool>() == true)
                return node;
        }
    }

    private void Start(int node, decimal fee, string sendTime = "00:00:00.01")
    {
        string[] arguments =
        [
            $"--urls=http://{_addresses[Nodes + node]}", $"--Fee={fee}", $"--SendTime={sendTime}",
            $"--Raft:Address={_addresses[node]}", $"--Raft:Directory=bank-{node}",
            .. _addresses[..Nodes].Select((member, number) => $"--Raft:Members:{number}={member}"),
            $"--Raft:SnapshotInterval={(node == 2 ? 20_000 : 64 << 20)}", // one restarts from snapshots
            "--Logging:LogLevel:Default=None",
        ];
        _nodes[node]?.Dispose();
        _nodes[node] = new ExampleProcess(_program, arguments, _directory);
    }

    private async Task<List<RaftItem<Account>>> ListAsync(int node) =>
        (await AskAnyAsync(node, HttpMethod.Get, "accounts")).Read<List<RaftItem<Account>>>();

    private Task<Answer> PostAsync(int node, string id, Transfer transfer) =>
        AskAnyAsync(node, HttpMethod.Post, "transfers", id, transfer);

    /// <summary>Begins at a node, and repeats the request at the next one until its outcome is certain.</summary>
    private async Task<Answer> AskAnyAsync(
        int first, HttpMethod method, string path, string? id = null, Transfer? body = null)
    {
        for (int node = first; ; node++)
        {
            Answer? answer = await AskAsync(node % Nodes, method, path, id, body);
            if (answer is { Status: not (HttpStatusCode.ServiceUnavailable or HttpStatusCode.GatewayTimeout) })
                return answer;

            await Task.Delay(Pause, _limit.Token);
        }
    }

    /// <summary>Returns null if the node is down, or was killed before it answered.</summary>
    private async Task<Answer?> AskAsync(
        int node, HttpMethod method, string path, string? id = null, Transfer? body = null)
    {
        using HttpRequestMessage request = new(method, $"http://{_addresses[Nodes + node]}/{path}");
        if (body is not null)
        {
            request.Headers.Add("Idempotency-Key", id);
            request.Content = JsonContent.Create(body);
        }

        try
        {
            using HttpResponseMessage response = await _client.SendAsync(request, _limit.Token);
            return new Answer(response.StatusCode, await response.Content.ReadAsStringAsync(_limit.Token));
        }
        catch (HttpRequestException)
        {
            return null;
        }
    }

    private sealed record Answer(HttpStatusCode Status, string Body)
    {
        public T Read<T>()
        {
            Assert.That(Status, Is.EqualTo(HttpStatusCode.OK), Body);
            return JsonSerializer.Deserialize<T>(Body, JsonSerializerOptions.Web)!;
        }
    }

    private sealed record Account(decimal Balance, int Receipts);

    private sealed record Transfer(string From, string To, decimal Amount);

    private sealed record Receipt(Transfer Transfer, decimal Fee);
}
