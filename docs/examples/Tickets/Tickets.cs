// A replicated ticket service without a database, a cache server or a job server. Any node serves all requests.
using System.Net.Sockets;
using System.Security.Claims;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Raft.Storage;

RaftIndex<Ticket> byCustomer = new("customer", ticket => RaftKey.Of(ticket.Customer, ticket.Opened));
RaftIndex<Ticket> open = new("open", ticket => ticket.IsClosed ? null : RaftKey.Of(ticket.Opened));
RaftIndex<Ticket> byTitle =
    new("title", ticket => ticket.IsClosed ? null : RaftKey.Of(ticket.Customer, ticket.Title), unique: true);
RaftTable<Ticket> tickets = new("tickets", byCustomer, open, byTitle);
RaftQueue<string> mails = new("mails");
RaftQueue<DateTimeOffset> sweeps = new("sweeps");

try
{
    await (args is ["show", string file] ? ShowBackupAsync(file) : ServeAsync());
    return 0;
}
catch (Exception e) when (e is SocketException or IOException or StorageException or ArgumentException)
{
    Console.Error.WriteLine(e.Message); // a port or the directory is in use, or a setting is wrong
    return 1;
}

async Task ServeAsync()
{
    WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
    string secret = builder.Configuration["Secret"] ?? throw new ArgumentException("Pass a password: --Secret=TEXT");
    TimeSpan maxAge = TimeSpan.Parse(builder.Configuration["MaxAge"] ?? "30.00:00:00", null);
    builder.Services.AddRaftStore().BindConfiguration("Raft");
    builder.Services.AddRaftCache();
    builder.Services.AddDataProtection().SetApplicationName("tickets").PersistKeysToRaftStore();
    builder.Services.AddRaftWorker(mails, ConfirmAsync).AddRaftWorker(sweeps, CloseOldAsync);
    builder.Services.AddRaftSchedule("sweep", builder.Configuration["Sweep"] ?? "0 3 * * *", sweeps);
    builder.Services.AddAuthentication().AddCookie(cookie => cookie.LoginPath = "/login");
    builder.Services.AddAuthorizationBuilder().AddPolicy("operators", policy => policy.RequireRole("operator"));
    builder.Services.AddProblemDetails();

    WebApplication app = builder.Build();
    app.UseExceptionHandler(new ExceptionHandlerOptions { StatusCodeSelector = StatusOf });
    app.MapRaftStore("/store", allowWrites: true).RequireAuthorization("operators");
    app.MapGet("/events", (RaftStore store) => store.WatchAsEvents(tickets));
    app.MapPut("/tickets/{id}", OpenAsync);
    app.MapGet("/tickets", ListAsync);
    app.MapGet("/backlog", BacklogAsync);
    app.MapGet("/indexes", ListIndexesAsync).RequireAuthorization("operators");
    app.MapPost("/backups", BackUpAsync).RequireAuthorization("operators");
    app.MapGet("/login", () => Results.Content(
        """<form method="post"><label>Secret <input type="password" name="secret"></label></form>""", "text/html"));
    app.MapPost("/login", (HttpContext context, [FromForm(Name = "secret")] string typed) =>
        LogInAsync(context, typed, secret));
    app.Lifetime.ApplicationStarted.Register(() => ShowUsage(app.Urls.First()));
    await app.RunAsync();

    // Each night's job closes a batch, and enqueues another job if more may be left.
    Task CloseOldAsync(RaftJob<DateTimeOffset> job, CancellationToken cancellation) => job.CompleteAsync(tx =>
    {
        List<RaftItem<Ticket>> old = [.. tx.Scan(open, to: RaftKey.Of(job.Value - maxAge)).Take(500)];
        old.ForEach(item => tx.Set(tickets, item.Key, item.Value with { IsClosed = true }));
        if (old.Count == 500)
            tx.Enqueue(sweeps, job.Value);
    }, cancellation);
}

// The ticket and its mail are committed together. A retry with the same id adds neither again.
Task<IResult> OpenAsync(RaftStore store, string id, string customer, string title) => store.RunAsync(tx =>
{
    if (!tx.TryAdd(tickets, id, new Ticket(customer, title, tx.Now)))
        return Results.Conflict();

    tx.Enqueue(mails, id);
    return Results.Created();
});

// The newest tickets come first. Pass a page's Next as "after" to get the following page.
Task<Page> ListAsync(RaftStore store, string customer, string? after) => store.ReadAsync(tx =>
{
    List<RaftItem<Ticket>> page =
        [.. tx.Scan(byCustomer, prefix: RaftKey.Of(customer), descending: true, after: after).Take(20)];
    return new Page(page, Next: page.Count == 20 ? byCustomer.CursorAfter(page[^1]) : null);
});

// The mail may be sent again after a crash, but the completion commits only once.
Task ConfirmAsync(RaftJob<string> job, CancellationToken cancellation)
{
    Console.WriteLine($"mail for ticket {job.Value}");
    return job.CompleteAsync(tx =>
    {
        if (tx.TryGet(tickets, job.Value, out Ticket? ticket))
            tx.Set(tickets, job.Value, ticket with { IsConfirmed = true });
    }, cancellation);
}

// Counting reads all open tickets, so the nodes share the result for a minute.
async Task<string> BacklogAsync(RaftStore store, IDistributedCache cache)
{
    if (await cache.GetStringAsync("backlog") is { } cached)
        return cached;

    string backlog = await store.ReadAsync(tx => $"{tx.Scan(open).Count()} of {tx.Count(tickets)} tickets are open");
    DistributedCacheEntryOptions options = new() { AbsoluteExpirationRelativeToNow = TimeSpan.FromMinutes(1) };
    await cache.SetStringAsync("backlog", backlog, options);
    return backlog;
}

// After a deploy that adds an index, a script can follow its fill here.
static async Task<List<RaftIndexInfo>> ListIndexesAsync(RaftStore store)
{
    IReadOnlyList<RaftTableInfo> tables = await store.ReadAsync(tx => tx.GetTables());
    return [.. tables.SelectMany(table => table.Indexes)];
}

// Only one node at a time writes a backup. The fence gives a later backup a higher number.
static async Task<string> BackUpAsync(RaftStore store, IRaftNode<long> node, CancellationToken cancellation)
{
    await using RaftLock held = await store.LockAsync("backup", cancellation);
    await using FileStream file = File.Create($"tickets-{held.Fence}.backup");
    await node.BackupAsync(file, held.Lost);
    return file.Name;
}

static async Task ShowBackupAsync(string file)
{
    await using FileStream backup = File.OpenRead(file);
    List<RaftRow> rows = await new RaftStore().ReadBackupAsync(backup, tx => tx.ScanRows("tickets").ToList());
    rows.ForEach(row => Console.WriteLine($"{row.Key} {row.Json}"));
}

// A real service would have its own login. The cookie holds at every node, because they share the key ring.
static async Task<IResult> LogInAsync(HttpContext context, string typed, string secret)
{
    if (!CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(typed), Encoding.UTF8.GetBytes(secret)))
        return Results.Unauthorized();

    ClaimsIdentity user = new([new(ClaimTypes.Name, "operator"), new(ClaimTypes.Role, "operator")], "secret");
    await context.SignInAsync(new ClaimsPrincipal(user));
    return Results.LocalRedirect("~/store");
}

static void ShowUsage(string url) =>
    Console.WriteLine($"Type 'curl -X PUT \"{url}/tickets/1?customer=ann&title=Help\"', and open {url}/store");

static int StatusOf(Exception exception) => exception switch
{
    RaftDuplicateException => 409,        // the customer has an open ticket with this title
    RaftUnavailableException => 503,      // nothing was written
    RaftOutcomeUnknownException => 504,   // retry with the same id
    ArgumentException => 400,             // such as a cursor that no page has given
    BadHttpRequestException bad => bad.StatusCode,
    _ => 500,
};

internal sealed record Ticket(string Customer, string Title, DateTimeOffset Opened)
{
    public bool IsConfirmed { get; init; }

    public bool IsClosed { get; init; }
}

internal sealed record Page(List<RaftItem<Ticket>> Tickets, string? Next);
