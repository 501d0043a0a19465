using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Raft.Storage;
using Setting = Raft.Storage.RaftDictionaryItem<string>;
using Settings = Raft.Storage.RaftDictionary<string>;

namespace Embedding;

[JsonSerializable(typeof(string))]
internal sealed partial class SettingsJson : JsonSerializerContext;

/// <summary>A configuration service: any node serves reads, conditional writes and a stream of all changes.</summary>
public static class ConfigurationService
{
    // The newest version of the rules that this build knows. The configuration can hold it back, but never raise it.
    private const int Version = 1;

    /// <summary>Runs one node, with the settings in the section Raft of the configuration.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or IOException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // a port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] arguments)
    {
        Settings settings = new(SettingsJson.Default.Options);
        WebApplicationBuilder builder = WebApplication.CreateBuilder(arguments);
        int offered = Math.Min(Version, builder.Configuration.GetValue("HoldVersion", Version));
        builder.Services.AddSingleton(settings).AddRaftNode<Settings, long>().BindConfiguration("Raft")
            .Configure(raft => raft.Adjust(node => node with { ApplicationVersion = offered }));
        builder.Services.AddHealthChecks()
            .AddCheck<RaftHealthCheck<long>>("ready")
            .AddCheck<RaftHealthCheck<long>>("live", failureStatus: HealthStatus.Degraded);
        builder.Services.AddProblemDetails();
        WebApplication app = builder.Build();
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            // Unavailable: nothing was done, so a retry is safe. Otherwise the outcome is unknown.
            StatusCodeSelector = exception => exception is RaftUnavailableException ? 503 : 500,
        });
        app.MapHealthChecks("/ready", new() { Predicate = check => check.Name == "ready" });
        app.MapHealthChecks("/live", new() { Predicate = check => check.Name == "live" });
        app.MapGet("/status", Status);
        app.MapGet("/settings", () => settings.ListAsync());
        app.MapGet("/settings/{key}", async (string key) =>
            await settings.GetAsync(key) is { } setting ? Results.Ok(setting) : Results.NotFound());
        app.MapPut("/settings/{key}", async (string key, long? version, HttpRequest request) =>
        {
            string value = await new StreamReader(request.Body).ReadToEndAsync();
            long? set = version is { } expected
                ? await settings.TrySetAsync(key, value, expected) : await settings.SetAsync(key, value);
            return set is null ? Results.Conflict() : Results.Ok(new Setting(key, value, set.Value));
        });
        app.MapDelete("/settings/{key}", async (string key, long? version) =>
            await settings.RemoveAsync(key, version) ? Results.NoContent() : Results.Conflict());
        app.MapPost("/compare", async (IRaftNode<long> node) =>
        {
            StateComparison comparison = await node.CompareStatesAsync();
            return comparison.Outcome == ComparisonOutcome.Equal ? Results.NoContent() : Results.Conflict(comparison);
        });
        app.MapGet("/view", ViewAsync);
        app.MapGet("/changes", WatchAsync);
        app.Lifetime.ApplicationStarted.Register(() => Console.WriteLine(
            $"Type 'curl -X PUT -d blue {app.Urls.First()}/settings/color', and open {app.Urls.First()}/settings."));
        await app.RunAsync();
    }

    /// <summary>The active version and the members, as this node knows them.</summary>
    private static string Status(IRaftNode<long> node) => $"version {node.ActiveVersion}\n" + string.Concat(
        node.Members.Select(one => $"node {one.Id} {one.Address} {(one.IsVoter ? "votes" : "does not vote")}\n"));

    /// <summary>
    /// All settings, with the version from which a client follows the changes. A local view needs no majority.
    /// </summary>
    private static Task<RaftDictionaryView<string>> ViewAsync(Settings settings, bool local = false) =>
        settings.ViewAsync(local: local);

    /// <summary>Server-sent events: a client reconnects automatically and sends the last version that it saw.</summary>
    private static async Task WatchAsync(
        [FromHeader(Name = "Last-Event-ID")] long? last, Settings settings, IHostApplicationLifetime host,
        HttpResponse response, CancellationToken aborted)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(aborted, host.ApplicationStopping);
        response.ContentType = "text/event-stream";
        try
        {
            await foreach (Setting change in settings.WatchAsync(afterVersion: last, cancellationToken: end.Token))
            {
                string data = JsonSerializer.Serialize(change, JsonSerializerOptions.Web);
                await response.WriteAsync($"id: {change.Version}\ndata: {data}\n\n", end.Token);
            }
        }
        catch (RaftWatchEndedException) when (!response.HasStarted)
        {
            response.StatusCode = StatusCodes.Status410Gone; // the client must start again, with a new view
        }
        catch (Exception exception) when (exception is OperationCanceledException or RaftWatchEndedException)
        {
            // The client has disconnected, or will reconnect.
        }
    }
}
