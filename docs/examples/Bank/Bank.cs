using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Storage;

namespace Embedding;

/// <summary>An account, with the number of receipts that were sent to its owner.</summary>
public sealed record Account(decimal Balance, int Receipts = 0);

public sealed record Transfer(string From, string To, decimal Amount);

public sealed record Receipt(Transfer Transfer, decimal Fee);

public sealed class RefusedException(string message) : Exception(message);

/// <summary>The rules. They may differ from node to node, as during a deploy, and need no version.</summary>
public sealed class Ledger(RaftStore store, IConfiguration configuration)
{
    private static readonly RaftTable<Account> Accounts = new("accounts");
    private static readonly RaftTable<Receipt> Unsent = new("unsent");
    private static readonly RaftTable<Guid> Leases = new("leases");
    private static readonly RaftTable<string> Cursors = new("cursors");

    private readonly decimal _fee = configuration.GetValue("Fee", 1m);
    private readonly TimeSpan _leaseTime = configuration.GetValue("LeaseTime", TimeSpan.FromMinutes(1));

    public Task<bool> OpenAsync(string name, decimal balance) =>
        store.RunAsync(tx => tx.TryAdd(Accounts, name, new Account(balance)));

    public Task<List<RaftItem<Account>>> ListAsync() => store.ReadAsync(tx => tx.Scan(Accounts).ToList());

    /// <summary>Moves money, and queues its receipt. A retry with the same id gets the first result.</summary>
    public Task<Receipt> TransferAsync(string id, Transfer transfer) => store.RunOnceAsync(id, transfer, tx =>
    {
        if (transfer is not { From: not null, To: not null, Amount: > 0 })
            throw new RefusedException("A transfer needs two accounts and a positive amount.");

        Add(tx, transfer.To, transfer.Amount);
        Add(tx, transfer.From, -transfer.Amount - _fee);   // if this throws, the line above has no effect
        Add(tx, "bank", _fee);
        Receipt receipt = new(transfer, _fee);
        tx.Set(Unsent, id, receipt);
        return receipt;
    });

    /// <summary>Leases the next receipt that no other worker has. Returns null if there is none.</summary>
    /// <remarks>A scan from the beginning would read past every leased receipt each time.</remarks>
    public Task<RaftItem<Receipt>?> LeaseAsync(Guid claim) => store.RunAsync(tx =>
    {
        string last = tx.GetValueOrDefault(Cursors, "unsent") ?? "";
        RaftItem<Receipt>? leased = tx.Scan(Unsent, from: last).Concat(tx.Scan(Unsent, to: last))
            .FirstOrDefault(job => tx.TryAdd(Leases, job.Key, claim, expiresAfter: _leaseTime));
        if (leased is not null)
            tx.Set(Cursors, "unsent", leased.Key);

        return leased;
    });

    /// <summary>Records that a receipt was sent, unless the lease has expired meanwhile.</summary>
    public Task FinishAsync(RaftItem<Receipt> job, Guid claim) => store.RunAsync(tx =>
    {
        if (tx.GetValueOrDefault(Leases, job.Key) != claim)
            return;

        tx.Remove(Leases, job.Key);
        tx.Remove(Unsent, job.Key);
        Account payer = tx.GetValueOrDefault(Accounts, job.Value.Transfer.From)!;
        tx.Set(Accounts, job.Value.Transfer.From, payer with { Receipts = payer.Receipts + 1 });
    });

    private static void Add(RaftTransaction tx, string name, decimal amount)
    {
        Account account = tx.GetValueOrDefault(Accounts, name) ?? new Account(Balance: 0);
        if (account.Balance + amount < 0)
            throw new RefusedException($"{name} has too little money.");

        tx.Set(Accounts, name, account with { Balance = account.Balance + amount });
    }
}

/// <summary>Sends receipts, on every node. One is sent again if its worker fails before recording that.</summary>
public sealed class ReceiptSender(Ledger ledger, IConfiguration configuration) : BackgroundService
{
    private readonly TimeSpan _sendTime = configuration.GetValue("SendTime", TimeSpan.Zero);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            if (!await TrySendAsync(stoppingToken))
                await Task.Delay(TimeSpan.FromMilliseconds(100), stoppingToken);
        }
    }

    private async Task<bool> TrySendAsync(CancellationToken stopping)
    {
        try
        {
            Guid claim = Guid.NewGuid();
            if (await ledger.LeaseAsync(claim) is not { } job)
                return false;

            Console.WriteLine($"sending receipt {job.Key}");
            await Task.Delay(_sendTime, stopping); // stands for a call of a mail server
            await ledger.FinishAsync(job, claim);
            return true;
        }
        catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException)
        {
            return false; // a lease that is left behind expires
        }
    }
}

/// <summary>A bank. Any node serves all requests.</summary>
public static class Bank
{
    /// <summary>Runs one node, with the settings in the section Raft of the configuration.</summary>
    public static async Task<int> Main(string[] args)
    {
        try
        {
            await RunAsync(args);
            return 0;
        }
        catch (Exception e) when (e is SocketException or IOException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // a port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] args)
    {
        WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
        builder.Services.AddRaftStore().BindConfiguration("Raft");
        builder.Services.AddHealthChecks().AddCheck<RaftHealthCheck<long>>("ready");
        builder.Services.AddSingleton<Ledger>().AddHostedService<ReceiptSender>();
        builder.Services.AddProblemDetails();
        WebApplication app = builder.Build();
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            StatusCodeSelector = exception => exception switch
            {
                RaftUnavailableException => 503,                       // nothing was written
                RaftOutcomeUnknownException => 504,                    // retry with the same id
                ArgumentException { ParamName: "requestId" } => 422,   // another request has used the id
                RefusedException => 409,                               // thrown by your own function
                BadHttpRequestException bad => bad.StatusCode,
                _ => 500,
            },
        });
        app.MapHealthChecks("/ready");
        app.MapGet("/leads", (IRaftNode<long> node) => node.IsLeader);
        app.MapGet("/accounts", (Ledger ledger) => ledger.ListAsync());
        app.MapPut("/accounts/{name}", async (Ledger ledger, string name, decimal balance = 100) =>
            await ledger.OpenAsync(name, balance) ? Results.Created() : Results.Conflict());
        app.MapPost("/transfers", (Ledger ledger, [FromHeader(Name = "Idempotency-Key")] string id, Transfer body) =>
            ledger.TransferAsync(id, body));
        app.Lifetime.ApplicationStarted.Register(() => ShowUsage(app.Urls.First()));
        await app.RunAsync();
    }

    private static void ShowUsage(string url) => Console.WriteLine($$"""
        Type 'curl -X PUT {{url}}/accounts/ann', and open {{url}}/accounts. Then transfer some money:
        curl {{url}}/transfers -H 'Idempotency-Key: 1' --json '{"from": "ann", "to": "bob", "amount": 5}'
        """);
}
