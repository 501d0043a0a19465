// A shop whose instances share one cluster. No request fails, and no cached price goes stale, when a node fails.
//   dotnet run --project Redis.Server -- local-cluster
//   dotnet run --project docs/examples/clients/Shop -- --urls http://127.0.0.1:7001
//   curl -X PUT '127.0.0.1:7001/items/tea?price=4&stock=100'
//   curl 127.0.0.1:7001/items/tea/price
//   curl -X POST 127.0.0.1:7001/items/tea/orders
using Microsoft.AspNetCore.SignalR;
using OpenTelemetry;
using OpenTelemetry.Metrics;
using StackExchange.Redis;
using ZiggyCreatures.Caching.Fusion;
using ZiggyCreatures.Caching.Fusion.Backplane.StackExchangeRedis;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);

// Everything below uses this one multiplexer. A framework that got a connection string would bypass the package.
builder.Services.AddSingleton<IConnectionMultiplexer>(services => ConnectionMultiplexer.Connect(
    ConfigurationOptions.Parse(builder.Configuration.GetConnectionString("Redis")!)
        .UseRedisOnRaft(services.GetRequiredService<ILoggerFactory>())));

builder.Services.AddFusionCache()
    .WithDefaultEntryOptions(entry => entry.SetDuration(TimeSpan.FromHours(1)).SetSkipBackplaneNotifications(true))
    .WithBackplane(services => new RedisBackplane(new RedisBackplaneOptions
    {
        ConnectionMultiplexerFactory = () => Task.FromResult(services.GetRequiredService<IConnectionMultiplexer>()),
    }));

builder.Services.AddSignalR().AddStackExchangeRedis();
builder.Services.AddOptions<Microsoft.AspNetCore.SignalR.StackExchangeRedis.RedisOptions>()
    .Configure<IConnectionMultiplexer>((options, redis) => options.ConnectionFactory = _ => Task.FromResult(redis));

builder.Services.AddHealthChecks().AddRedis(services => services.GetRequiredService<IConnectionMultiplexer>());

OpenTelemetryBuilder telemetry = builder.Services.AddOpenTelemetry()
    .WithMetrics(metrics => metrics.AddMeter("RedisOnRaft.ClientProxy"));
if (builder.Configuration["OTEL_EXPORTER_OTLP_ENDPOINT"] is not null)
    telemetry.UseOtlpExporter();

WebApplication app = builder.Build();
IDatabase database = app.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();
IFusionCache cache = app.Services.GetRequiredService<IFusionCache>();

app.MapHealthChecks("/health");
app.MapHub<OrdersHub>("/orders");

app.MapPut("/items/{item}", async (string item, long price, long stock) =>
{
    await database.HashSetAsync($"item:{item}", [new("price", price), new("stock", stock)]);
    await cache.RemoveAsync($"price:{item}", entry => entry.SetSkipBackplaneNotifications(false)); // on all instances
});

app.MapGet("/items/{item}/price", (string item) => cache.GetOrSetAsync<long?>(
    $"price:{item}", async _ => (long?)await database.HashGetAsync($"item:{item}", "price")));

app.MapPost("/items/{item}/orders", async (string item, IHubContext<OrdersHub> hub) =>
{
    long stock = (long)await database.HashGetAsync($"item:{item}", "stock");
    if (stock == 0)
        return Results.Conflict("Sold out.");

    ITransaction sale = database.CreateTransaction();
    sale.AddCondition(Condition.HashEqual($"item:{item}", "stock", stock));
    _ = sale.HashDecrementAsync($"item:{item}", "stock");
    Task<long> order = sale.HashIncrementAsync($"item:{item}", "orders");
    if (!await sale.ExecuteAsync())
        return Results.Conflict("Another customer was quicker. Try again.");

    await hub.Clients.All.SendAsync("ordered", item, await order);
    return Results.Ok(await order);
});

app.Run();

internal sealed class OrdersHub : Hub;
