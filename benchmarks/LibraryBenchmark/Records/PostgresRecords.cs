using System.Threading.Channels;
using Npgsql;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>
/// The work of <see cref="StoreRecords"/> in PostgreSQL. Each transaction is one prepared statement, and so takes one
/// round trip to the primary.
/// </summary>
internal sealed class PostgresRecords(string port)
{
    private const string Columns = "number, email, team, text";

    private const string Schema = """
        create table accounts (
            id int primary key, balance bigint not null check (balance >= 0), transfers bigint not null,
            text text not null) with (fillfactor = 80);
        create table tickets (
            number bigint primary key, email text not null unique, team int not null, text text not null);
        create index on tickets (team, number);
        create table jobs (
            number bigint primary key, email text not null, team int not null, text text not null,
            due timestamptz not null default now(), attempts int not null default 0);
        create index on jobs (due);
        """;

    private const string Transfer = """
        update accounts set balance = balance + case when id = $1 then -1 else 1 end, transfers = transfers + 1
        where id in ($1, $2)
        """;

    private const string Lease = $"""
        update jobs set due = now() + interval '30 seconds', attempts = attempts + 1
        where number = any (array(
            select number from jobs where due <= now() order by due limit 64 for update skip locked))
        returning {Columns}
        """;

    private const string Page =
        $"select {Columns} from tickets where team = $1 and number >= $2 order by number limit 50";

    private const string Sums = """
        select sum(balance)::bigint, sum(transfers)::bigint, (select count(*) from tickets), (select count(*) from jobs)
        from accounts
        """;

    private readonly Ledger _ledger = new();

    /// <returns>The server's version.</returns>
    public async Task<string> CreateAsync()
    {
        await using NpgsqlDataSource pool = Open(1);
        await ExecuteAsync(pool, Schema); // waits for the first standby
        await ExecuteAsync(pool, "insert into accounts select id, $1, 0, $2 from generate_series(0, $3 - 1) id",
            Of(Ledger.Opening), Of(Ticket.Filler), Of(IPeer.Accounts.Length));
        string[] emails = [.. Enumerable.Range(0, Ticket.Initial).Select(number => Ticket.EmailOf(number))];
        int[] teams = [.. Enumerable.Range(0, Ticket.Initial).Select(number => Ticket.TeamOf(number))];
        await ExecuteAsync(pool,
            "insert into tickets select n - 1, email, team, $3 from unnest($1, $2) with ordinality t (email, team, n)",
            Of(emails), Of(teams), Of(Ticket.Filler));
        await ExecuteAsync(pool, "vacuum analyze accounts, tickets");
        if (await ScalarAsync<long>(pool, "select count(*) from pg_stat_replication where sync_state = 'quorum'") != 2)
            throw new InvalidDataException("PostgreSQL does not have two standbys that confirm commits.");

        return await ScalarAsync<string>(pool, "show server_version");
    }

    /// <summary>Opens the connections and prepares their statements before the time starts.</summary>
    public async Task<LoadResult> RunAsync(Load load, int connections, int milliseconds)
    {
        await using NpgsqlDataSource pool = Open(connections);
        NpgsqlConnection[] all = await Task.WhenAll(
            Enumerable.Range(0, connections).Select(_ => pool.OpenConnectionAsync().AsTask()));
        Array.ForEach(all, connection => connection.Dispose());

        // Dead rows of earlier rounds would slow the leases down.
        await ExecuteAsync(pool, "vacuum (truncate false) jobs");
        Channel<bool> wakeUps = Channel.CreateBounded<bool>(1);
        Task worker = WorkAsync(pool, wakeUps.Reader);
        Func<ValueTask> call = CallFor(load.Work, pool, wakeUps.Writer);
        LoadResult warmUp = await load.RunAsync(call, 100 + (3 * connections));
        LoadResult result = warmUp.Failures > 0 ? warmUp : await load.RunAsync(call, milliseconds);
        wakeUps.Writer.Complete();
        await worker;
        if (await ScalarAsync<long>(pool, "select count(*) from pg_prepared_statements") == 0)
            throw new InvalidDataException("Npgsql has prepared no statement.");

        return result;
    }

    /// <inheritdoc cref="Ledger.Compare"/>
    public async Task<string> CheckAsync()
    {
        await using NpgsqlDataSource pool = Open(1);
        await using NpgsqlCommand command = pool.CreateCommand(Sums);
        await using NpgsqlDataReader row = await command.ExecuteReaderAsync();
        await row.ReadAsync();
        return _ledger.Compare(new Totals(row.GetInt64(0), row.GetInt64(1), row.GetInt64(2), row.GetInt64(3)));
    }

    private static NpgsqlParameter<T> Of<T>(T value) => new() { TypedValue = value };

    private static async Task<int> ExecuteAsync(NpgsqlDataSource pool, string sql, params NpgsqlParameter[] values)
    {
        await using NpgsqlCommand command = pool.CreateCommand(sql);
        command.Parameters.AddRange(values);
        return await command.ExecuteNonQueryAsync();
    }

    private static async Task<T> ScalarAsync<T>(NpgsqlDataSource pool, string sql)
    {
        await using NpgsqlCommand command = pool.CreateCommand(sql);
        return (T)(await command.ExecuteScalarAsync())!;
    }

    private static async Task<List<Ticket>> QueryAsync(
        NpgsqlDataSource pool, string sql, params NpgsqlParameter[] values)
    {
        await using NpgsqlCommand command = pool.CreateCommand(sql);
        command.Parameters.AddRange(values);
        await using NpgsqlDataReader row = await command.ExecuteReaderAsync();
        List<Ticket> tickets = [];
        while (await row.ReadAsync())
            tickets.Add(new Ticket(row.GetInt64(0), row.GetString(1), row.GetInt32(2), row.GetString(3)));

        return tickets;
    }

    private static Task<int> InsertAsync(NpgsqlDataSource pool, string sql, Ticket ticket) =>
        ExecuteAsync(pool, sql, Of(ticket.Number), Of(ticket.Email), Of(ticket.Team), Of(ticket.Text));

    private static async ValueTask GetAsync(NpgsqlDataSource pool, long number) => Ticket.Check(
        (await QueryAsync(pool, $"select {Columns} from tickets where number = $1", Of(number))).Single(), number);

    private static async ValueTask LookUpAsync(NpgsqlDataSource pool, long number)
    {
        const string sql = $"select {Columns} from tickets where email = $1";
        Ticket.Check((await QueryAsync(pool, sql, Of(Ticket.EmailOf(number)))).Single(), number);
    }

    private static async ValueTask ReadPageAsync(NpgsqlDataSource pool, long first) =>
        Ticket.CheckPage(await QueryAsync(pool, Page, Of(Ticket.TeamOf(first)), Of(first)), first);

    // Every statement has one good plan, so none needs to be planned for its values, or by an empty table's statistics.
    private NpgsqlDataSource Open(int connections) => NpgsqlDataSource.Create(
        $"Host=127.0.0.1;Port={port};Username={PostgresCluster.User};Database=postgres;Maximum Pool Size={connections};"
        + "Max Auto Prepare=16;Auto Prepare Min Usages=2;No Reset On Close=true;Enlist=false;SSL Mode=Disable;"
        + "GSS Encryption Mode=Disable;Read Buffer Size=16384;"
        + "Options=-c plan_cache_mode=force_generic_plan -c enable_seqscan=off -c enable_bitmapscan=off");

    private Func<ValueTask> CallFor(Work work, NpgsqlDataSource pool, ChannelWriter<bool> wakeUps) => work switch
    {
        Work.Transfer => () => _ledger.TransferAsync((from, to) => ExecuteAsync(pool, Transfer, Of(from), Of(to))),
        Work.Insert => () => _ledger.InsertAsync(
            ticket => InsertAsync(pool, "insert into tickets values ($1, $2, $3, $4)", ticket)),
        Work.Job => () => _ledger.RunJobAsync(async job =>
        {
            await InsertAsync(pool, "insert into jobs values ($1, $2, $3, $4)", job);
            wakeUps.TryWrite(true);
        }),
        Work.Get => () => GetAsync(pool, Ticket.AnyNumber),
        Work.LookUp => () => LookUpAsync(pool, Ticket.AnyNumber),
        Work.Page => () => ReadPageAsync(pool, Ticket.AnyPageStart),
        _ => throw new ArgumentOutOfRangeException(nameof(work)),
    };

    /// <summary>
    /// Leases in batches, as the store's worker does. The callers wake it within the process, which spares PostgreSQL
    /// both polling and NOTIFY.
    /// </summary>
    private async Task WorkAsync(NpgsqlDataSource pool, ChannelReader<bool> wakeUps)
    {
        List<Task> completions = [];
        await foreach (bool _ in wakeUps.ReadAllAsync())
            completions.AddRange((await QueryAsync(pool, Lease)).Select(job => CompleteAsync(pool, job)));

        await Task.WhenAll(completions);
    }

    private async Task CompleteAsync(NpgsqlDataSource pool, Ticket job)
    {
        if (await ExecuteAsync(pool, "delete from jobs where number = $1 and attempts = 1", Of(job.Number)) != 1)
            throw new InvalidDataException($"Job {job.Number} has lost its lease.");

        _ledger.OnJobCompleted(job);
    }
}
