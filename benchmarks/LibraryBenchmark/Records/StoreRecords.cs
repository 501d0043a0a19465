using System.Text.Json;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>The work of <see cref="PostgresRecords"/> in a <see cref="RaftStore"/>.</summary>
internal sealed class StoreRecords(RaftStore store) : KeyedPeer(store)
{
    public const string Name = "store-records";

    private static readonly RaftIndex<Ticket> ByEmail = new("email", ticket => ticket.Email, unique: true);
    private static readonly RaftIndex<Ticket> ByTeam = new("team", ticket => RaftKey.Of(ticket.Team, ticket.Number));
    private static readonly RaftTable<Ticket> Tickets = new("tickets", ByEmail, ByTeam);
    private static readonly RaftTable<Account> Accounts = new("accounts");
    private static readonly RaftQueue<Ticket> Jobs = new("jobs");

    private readonly Ledger _ledger = new();
    private Task? _worker;

    public StoreRecords()
        : this(new RaftStore(JsonSerializerOptions.Default))
    {
    }

    /// <summary>Adds the tickets of a range of numbers, a thousand in each transaction.</summary>
    public static async Task AddAsync(RaftStore store, RaftTable<Ticket> table, int from, int to)
    {
        foreach (int[] numbers in Enumerable.Range(from, to - from).Chunk(1000))
        {
            await store.RunAsync(tx =>
                Array.ForEach(numbers, number => tx.Set(table, Ticket.KeyOf(number), Ticket.Of(number))));
        }
    }

    public override ValueTask ProposeAsync(byte[] payload) => _ledger.InsertAsync(
        ticket => store.RunAsync(tx => tx.Set(Tickets, Ticket.KeyOf(ticket.Number), ticket)));

    public override async ValueTask ReadAsync()
    {
        long number = Ticket.AnyNumber;
        Ticket.Check(await store.ReadAsync(tx => tx.GetValueOrDefault(Tickets, Ticket.KeyOf(number))), number);
    }

    public override Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload)
    {
        if (work == Work.Job)
            _worker ??= store.RunWorkerAsync(Jobs, CompleteAsync, concurrency: 64);

        return Task.FromResult<Func<ValueTask>?>(work switch
        {
            Work.Transfer => () => _ledger.TransferAsync(TransferAsync),
            Work.Insert => () => ProposeAsync(payload),
            Work.Job => () => _ledger.RunJobAsync(job => store.RunAsync(tx => tx.Enqueue(Jobs, job))),
            Work.Get => ReadAsync,
            Work.LookUp => LookUpAsync,
            Work.Page => ReadPageAsync,
            _ => null,
        });
    }

    public override async Task<object> ExecuteAsync(string[] command) => command switch
    {
        ["create"] => await CreateAsync(),
        ["check"] => _ledger.Compare(await store.ReadAsync(Sum)),
        _ => await base.ExecuteAsync(command),
    };

    private static void Add(RaftTransaction tx, int number, long amount)
    {
        Account account = tx.GetValueOrDefault(Accounts, IPeer.Accounts[number])!;
        if (account.Balance + amount < 0)
            throw new InvalidOperationException("Not covered.");

        tx.Set(Accounts, IPeer.Accounts[number],
            account with { Balance = account.Balance + amount, Transfers = account.Transfers + 1 });
    }

    private static Totals Sum(RaftTransaction tx) => new(
        tx.Scan(Accounts).Sum(item => item.Value.Balance), tx.Scan(Accounts).Sum(item => item.Value.Transfers),
        tx.Scan(ByEmail).LongCount(), tx.ScanDeadJobs(Jobs).LongCount());

    private async Task<bool> CreateAsync()
    {
        Account opened = new(Ledger.Opening, Transfers: 0, Ticket.Filler);
        await store.RunAsync(tx => Array.ForEach(IPeer.Accounts, key => tx.Set(Accounts, key, opened)));
        await AddAsync(store, Tickets, 0, Ticket.Initial);
        await store.FillIndexesAsync(Tickets);
        return true;
    }

    private Task TransferAsync(int from, int to) => store.RunAsync(tx =>
    {
        Add(tx, from, -1);
        Add(tx, to, 1);
    });

    private async ValueTask LookUpAsync()
    {
        long number = Ticket.AnyNumber;
        Ticket.Check(await store.ReadAsync(tx => tx.Find(ByEmail, Ticket.EmailOf(number))?.Value), number);
    }

    private async ValueTask ReadPageAsync()
    {
        long first = Ticket.AnyPageStart;
        int team = Ticket.TeamOf(first);
        List<Ticket> page = await store.ReadAsync(tx => tx.Scan(ByTeam, RaftKey.Of(team), RaftKey.Of(team, first))
            .Take(Ticket.PageSize).Select(item => item.Value).ToList());
        Ticket.CheckPage(page, first);
    }

    private async Task CompleteAsync(RaftJob<Ticket> job, CancellationToken cancellation)
    {
        await job.CompleteAsync(_ => { });
        _ledger.OnJobCompleted(job.Value);
    }
}
