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
    public static readonly RaftQueue<Receipt> Unsent = new("receipts") { LeaseTime = TimeSpan.FromSeconds(10) };

    private static readonly RaftTable<Account> Accounts = new("accounts");

    private readonly decimal _fee = configuration.GetValue("Fee", 1m);
    private readonly TimeSpan _sendTime = configuration.GetValue("SendTime", TimeSpan.Zero);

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
        tx.Enqueue(Unsent, receipt);
        return receipt;
    });

    /// <summary>Sends a receipt again if a node fails before recording that, but counts it only once.</summary>
    public async Task SendAsync(RaftJob<Receipt> job, CancellationToken cancellation)
    {
        Console.WriteLine($"sending receipt {job.Id}");
        await Task.Delay(_sendTime, cancellation); // stands for a call of a mail server
        await job.CompleteAsync(tx =>
        {
            Account payer = tx.GetValueOrDefault(Accounts, job.Value.Transfer.From)!;
            tx.Set(Accounts, job.Value.Transfer.From, payer with { Receipts = payer.Receipts + 1 });
        }, CancellationToken.None);
    }

    public Task<List<RaftDeadJob<Receipt>>> ListFailedAsync() =>
        store.ReadAsync(tx => tx.ScanDeadJobs(Unsent).Take(100).ToList());

    private static void Add(RaftTransaction tx, string name, decimal amount)
    {
        Account account = tx.GetValueOrDefault(Accounts, name) ?? new Account(Balance: 0);
        if (account.Balance + amount < 0)
            throw new RefusedException($"{name} has too little money.");

        tx.Set(Accounts, name, account with { Balance = account.Balance + amount });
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
        builder.Services.AddSingleton<Ledger>().AddRaftWorker(Ledger.Unsent, (job, services, cancellation) =>
            services.GetRequiredService<Ledger>().SendAsync(job, cancellation));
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
                RaftDuplicateException => 409,                         // a unique index has the key already
                BadHttpRequestException bad => bad.StatusCode,
                _ => 500,
            },
        });
        app.MapHealthChecks("/ready");
        app.MapGet("/leads", (IRaftNode<long> node) => node.IsLeader);
        app.MapGet("/accounts", (Ledger ledger) => ledger.ListAsync());
        app.MapGet("/failed-receipts", (Ledger ledger) => ledger.ListFailedAsync());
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
