using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Packages;

/// <summary>What the compiler, the trimmer and Native AOT make of programs that use a store.</summary>
[Category("Long")]
public sealed class StoreProgramTests
{
    private const string Shop = """
        using System.Text.Json.Serialization;
        using Raft.Storage;

        RaftTable<Order> orders = new("orders");
        RaftTable<long> counters = new("counters"); // the context lacks this type, and those of requests and results
        RaftStore store = new(ShopJson.Default.Options);
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { Directory = "data", Address = args[0], Timeout = TimeSpan.FromMinutes(1) }, store);

        Console.WriteLine(await OrderAsync("first", "bolt", 2));
        Console.WriteLine(await OrderAsync(args[1], "nut", 3));
        await ShowRefusalAsync(() => OrderAsync("first", "bolt", 4));
        await ShowRefusalAsync(() => store.RunAsync(tx => tx.Set(new RaftTable<Ticket>("tickets"), "a", new(1))));
        foreach ((string key, Order order) in await store.ReadAsync(tx => tx.Scan(orders, descending: true).ToList()))
            Console.WriteLine($"{key}: {order.Count} {order.Item} {order.Tags[0]}");

        RaftQueue<DateTimeOffset> ticks = new("ticks"); // the context lacks this type too
        TaskCompletionSource ticked = new(TaskCreationOptions.RunContinuationsAsynchronously);
        await using (RaftLock held = await store.LockAsync("shop"))
        {
            using CancellationTokenSource stop = new();
            Task schedule = store.RunScheduleAsync("tick", "* * * * * *", ticks, cancellationToken: stop.Token);
            Task worker = store.RunWorkerAsync(ticks, async (job, lost) =>
            {
                await job.CompleteAsync(tx => tx.Set(counters, "tick", job.Value.ToUnixTimeSeconds()), lost);
                ticked.TrySetResult();
            }, concurrency: 1, stop.Token);
            await await Task.WhenAny(ticked.Task, schedule, worker);
            stop.Cancel();
            await Task.WhenAll(schedule, worker);
            Console.WriteLine($"a job has run: {await store.ReadAsync(tx => tx.ContainsKey(counters, "tick"))}");
        }

        await node.TakeSnapshotAsync();

        Task<Ticket> OrderAsync(string id, string item, int count) => store.RunOnceAsync(id, new { item, count }, tx =>
        {
            long number = tx.GetValueOrDefault(counters, "orders") + 1;
            tx.Set(counters, "orders", number);
            tx.Set(orders, $"{number}", new Order(item, count, [id]), expiresAfter: TimeSpan.FromDays(1));
            return new Ticket(number);
        });

        static async Task ShowRefusalAsync(Func<Task> call)
        {
            try
            {
                await call();
            }
            catch (ArgumentException refusal)
            {
                Console.WriteLine(refusal.Message.Split('.')[0]);
            }
        }

        record Order(string Item, int Count, List<string> Tags);

        record Ticket(long Number);

        [JsonSerializable(typeof(Order))]
        partial class ShopJson : JsonSerializerContext;
        """;

    private const string WebShop = """
        using System.Text.Json.Serialization;
        using Microsoft.AspNetCore.Builder;
        using Microsoft.AspNetCore.DataProtection;
        using Microsoft.Extensions.Caching.Distributed;
        using Microsoft.Extensions.DependencyInjection;
        using Microsoft.Extensions.Logging;
        using Raft.Storage;

        RaftTable<Order> orders = new("orders", new RaftIndex<Order>("item", order => order.Item));
        RaftStore store = new(ShopJson.Default.Options);
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder(args);
        builder.Logging.ClearProviders();
        builder.Services.AddKeyedSingleton("shop", store).AddRaftStore("shop").BindConfiguration("Raft");
        builder.Services.AddRaftCache("shop").AddDataProtection().PersistKeysToRaftStore("shop");
        builder.Services.ConfigureHttpJsonOptions(json => json.SerializerOptions.TypeInfoResolver = ShopJson.Default);
        WebApplication app = builder.Build();
        app.MapRaftStore("/store", "shop", allowWrites: true).AllowAnonymous();
        app.MapGet("/events", context => store.WatchAsEvents(orders).ExecuteAsync(context));
        await app.StartAsync();

        await store.RunAsync(tx => tx.Set(orders, "1", new Order("bolt", 2)));
        await store.RunAsync(tx => tx.TrySetRow(
            "orders", "1", "{\"Item\":\"nut\",\"Count\":3}", tx.GetRow("orders", "1")!.Version));
        IDistributedCache cache = app.Services.GetRequiredService<IDistributedCache>();
        IDataProtector protector = app.Services.GetDataProtector("shop");
        await cache.SetStringAsync("key", protector.Protect("secret"));
        Console.WriteLine(protector.Unprotect((await cache.GetStringAsync("key"))!));

        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false });
        string url = app.Urls.First();
        Console.WriteLine((await client.GetStringAsync($"{url}/store")).Contains("?table=orders"));
        Console.WriteLine((await client.GetStringAsync($"{url}/store?table=orders&key=1")).Contains("nut"));
        using StreamReader events = new(await client.GetStreamAsync($"{url}/events"));
        string? line;
        while ((line = await events.ReadLineAsync()) is not null && !line.Contains("key"))
            continue;

        Console.WriteLine(line);
        using MemoryStream backup = new();
        await app.Services.GetRequiredKeyedService<IRaftNode<long>>("shop").BackupAsync(backup);
        await app.StopAsync();
        Console.WriteLine(await store.ReadBackupAsync(backup, tx => tx.GetValueOrDefault(orders, "1")));

        record Order(string Item, int Count);

        [JsonSerializable(typeof(Order))]
        partial class ShopJson : JsonSerializerContext;
        """;

    private static readonly string[] Asynchronous =
    [
        "await store.RunAsync(async tx => await Task.Yield());",
        "await store.RunAsync(async tx => { await Task.Yield(); return 1; });",
        "await store.RunAsync(async tx => await Task.Yield(), CancellationToken.None);",
        "await store.RunAsync(async tx => await Task.Yield(), cancellationToken: CancellationToken.None);",
        "await store.RunAsync(tx => Task.FromResult(1));",
        "await store.RunOnceAsync(\"id\", null, async tx => await Task.Yield());",
        "await store.RunOnceAsync(\"id\", null, async tx => await Task.FromResult(1), CancellationToken.None);",
        "await store.ReadAsync(async tx => await Task.Yield());",
        "await store.ReadAsync(async tx => await Task.FromResult(1), CancellationToken.None);",
    ];

    private static readonly string[] Synchronous =
    [
        "await store.RunAsync(tx => { });",
        "await store.RunAsync(tx => throw new InvalidOperationException());",
        "await store.RunAsync(tx => { throw new InvalidOperationException(); }, CancellationToken.None);",
        "int number = await store.RunAsync<int>(tx => throw new InvalidOperationException());",
        "string? nothing = await store.RunAsync<string?>(tx => null);",
        "await store.RunOnceAsync(\"id\", null, tx => throw new InvalidOperationException());",
        "await store.ReadAsync<int>(tx => throw new InvalidOperationException());",
        "long version = await store.ReadAsync(tx => tx.Version);",
    ];

    [Test]
    public async Task AnAsyncFunction_DoesNotCompile_ButOneThatAlwaysThrowsDoes()
    {
        using TemporaryDirectory directory = new();
        string[] lines = ["Raft.Storage.RaftStore store = new();", .. Asynchronous, .. Synchronous];
        await WriteProjectAsync(directory, string.Join('\n', lines));

        (_, string output) = await ExternalProcess.RunAsync(
            new("dotnet", ["build", directory.Path, "--disable-build-servers"]), TimeSpan.FromMinutes(5));

        Assert.That(LinesWith("error"), Is.EquivalentTo(Asynchronous), output);
        Assert.That(LinesWith("error CS0619: .* cannot be async"), Is.EquivalentTo(Asynchronous), output);

        IEnumerable<string> LinesWith(string message) => Regex.Matches(output, $@"Program\.cs\((\d+),\d+\): {message}")
            .Select(error => lines[int.Parse(error.Groups[1].Value, provider: null) - 1]).Distinct();
    }

    /// <summary>The second run reads the snapshot of the first, and recognizes its request.</summary>
    [TestCase("PublishTrimmed")]
    [TestCase("PublishAot")]
    [Category("Nightly")]
    [Platform("Linux", Reason = "Native AOT needs a C linker.")]
    public async Task APublishedProgram_KeepsItsValuesAndRequests(string property)
    {
        using TemporaryDirectory directory = new();
        await WriteProjectAsync(directory, Shop);
        await DotNetCli.RunInSourcesAsync(directory.Path,
            "dotnet", "publish", "-o", "published", "--use-current-runtime", "--self-contained", $"-p:{property}=true");
        string[] command = [Path.Combine(directory["published"], "Shop"), .. TestCluster.FreeAddresses(1)];

        await DotNetCli.RunInSourcesAsync(directory.Path, [.. command, "second"]);
        string output = await DotNetCli.RunInSourcesAsync(directory.Path, [.. command, "third"]);

        Assert.That(output, Is.EqualTo("""
            Ticket { Number = 1 }
            Ticket { Number = 3 }
            Another request has taken effect with the id 'first'
            The context needs [JsonSerializable] for Ticket
            3: 3 nut third
            2: 3 nut second
            1: 2 bolt first
            a job has run: True

            """));
    }

    [TestCase("PublishTrimmed")]
    [TestCase("PublishAot")]
    [Category("Nightly")]
    [Platform("Linux", Reason = "Native AOT needs a C linker.")]
    public async Task APublishedWebService_HasItsPageCacheKeyRingAndEvents(string property)
    {
        using TemporaryDirectory directory = new();
        await WriteProjectAsync(directory, WebShop);
        await DotNetCli.RunInSourcesAsync(directory.Path,
            "dotnet", "publish", "-o", "published", "--use-current-runtime", "--self-contained", $"-p:{property}=true",
            "-p:EnableConfigurationBindingGenerator=true");
        string[] at = TestCluster.FreeAddresses(2);

        string output = await DotNetCli.RunInSourcesAsync(directory.Path, Path.Combine(directory["published"], "Shop"),
            $"--urls=http://{at[0]}", $"--Raft:Address={at[1]}", $"--Raft:Members:0={at[1]}", "--Raft:Directory=data");

        Assert.That(output, Is.EqualTo("""
            secret
            True
            True
            data: {"key":"1","value":{"item":"nut","count":3},"endsTransaction":true}
            Order { Item = nut, Count = 3 }

            """));
    }

    /// <summary>The project gets what the package would give it. Warnings of the trimmer are errors.</summary>
    internal static async Task WriteProjectAsync(TemporaryDirectory directory, string program)
    {
        await File.WriteAllTextAsync(directory["Program.cs"], program);
        await File.WriteAllTextAsync(directory["Shop.csproj"], $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <Import Project="{Path.Combine(SourceTree.Root, "Raft.Storage", "Raft.Storage.props")}" />
              <PropertyGroup>
                <OutputType>Exe</OutputType>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <InvariantGlobalization>true</InvariantGlobalization>
                <TreatWarningsAsErrors>true</TreatWarningsAsErrors>
                <NuGetAudit>false</NuGetAudit>
              </PropertyGroup>
              <ItemGroup>
                <FrameworkReference Include="Microsoft.AspNetCore.App" />
                <Reference Include="{typeof(RaftServer).Assembly.Location}" />
                <Reference Include="{typeof(RaftStore).Assembly.Location}" />
                <Reference Include="{typeof(RaftWebExtensions).Assembly.Location}" />
              </ItemGroup>
            </Project>
            """);
    }
}
