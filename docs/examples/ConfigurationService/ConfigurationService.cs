using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;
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
    public static async Task Main(string[] arguments)
    {
        Settings settings = new(SettingsJson.Default.Options);
        WebApplicationBuilder builder = WebApplication.CreateBuilder(arguments);
        builder.Services.AddSingleton(settings).AddRaftNode<Settings, long>().BindConfiguration("Raft");
        builder.Services.AddHealthChecks().AddCheck<RaftHealthCheck<long>>("ready");
        builder.Services.AddProblemDetails();
        WebApplication app = builder.Build();
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            // Unavailable: nothing was done, so a retry is safe. Otherwise the outcome is unknown.
            StatusCodeSelector = exception => exception is RaftUnavailableException ? 503 : 500,
        });
        app.MapHealthChecks("/ready");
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
        app.MapGet("/changes", WatchAsync);
        await app.RunAsync();
    }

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
            response.StatusCode = StatusCodes.Status410Gone; // the client must start again, without a version
        }
        catch (Exception exception) when (exception is OperationCanceledException or RaftWatchEndedException)
        {
            // The client has disconnected, or will reconnect.
        }
    }
}
