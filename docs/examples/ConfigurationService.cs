using System.Collections.Immutable;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Core;
using Raft.Storage;

namespace Embedding;

/// <summary>A setting after its last change; a null value means deleted. Versions only increase.</summary>
public sealed record Setting(string Key, string? Value, long Version);

/// <summary>The command: sets a value, optionally only at the given version (0: the key must not exist).</summary>
public sealed record Change(string Key, string? Value, long? Version);

/// <summary>The state machine: the settings, and recent changes for watchers that reconnect.</summary>
public sealed class Settings : IStateMachine<Setting?>
{
    private sealed record State(
        ImmutableDictionary<string, Setting> All, ImmutableList<Setting> Changes, long Forgotten);

    private State _state = new(ImmutableDictionary<string, Setting>.Empty, [], 0);

    public Setting? this[string key] => _state.All.GetValueOrDefault(key);

    /// <summary>All changes after a version; null if some are no longer kept.</summary>
    public IEnumerable<Setting>? After(long version) =>
        version < _state.Forgotten ? null : _state.Changes.Where(change => change.Version > version);

    /// <summary>Returns the new setting, or null if the version did not match.</summary>
    public Setting? Apply(in LogEntry entry)
    {
        Change change = JsonSerializer.Deserialize<Change>(entry.Payload.Span)!;
        if (change.Version is { } expected && expected != (this[change.Key]?.Version ?? 0))
            return null;

        Setting setting = new(change.Key, change.Value, entry.Index);
        (ImmutableDictionary<string, Setting> all, ImmutableList<Setting> changes, long forgotten) = _state;
        if (changes.Count == 10_000)
            (changes, forgotten) = (changes.RemoveAt(0), changes[0].Version);

        all = change.Value is null ? all.Remove(change.Key) : all.SetItem(change.Key, setting);
        _state = new State(all, changes.Add(setting), forgotten);
        return setting;
    }

    /// <summary>The state is immutable, so it can be saved while further entries are applied.</summary>
    public Action<Stream> Capture()
    {
        State now = _state;
        return snapshot => JsonSerializer.Serialize(snapshot, now);
    }

    public void Save(Stream snapshot) => Capture()(snapshot);

    public void Restore(Stream snapshot) => _state = JsonSerializer.Deserialize<State>(snapshot)!;
}

/// <summary>A configuration service: any node serves reads, writes and a stream of all changes.</summary>
public static class ConfigurationService
{
    public static async Task Main(string[] arguments)
    {
        WebApplicationBuilder builder = WebApplication.CreateBuilder(arguments);
        builder.Services.AddRaftNode<Settings, Setting?>().BindConfiguration("Raft");
        builder.Services.AddHealthChecks().AddCheck<RaftHealthCheck<Setting?>>("ready");
        builder.Services.AddProblemDetails();
        WebApplication app = builder.Build();
        app.UseExceptionHandler(new ExceptionHandlerOptions
        {
            // Unavailable: nothing was done, so a retry is safe. Otherwise the outcome is unknown.
            StatusCodeSelector = exception => exception is RaftUnavailableException ? 503 : 500,
        });
        app.MapHealthChecks("/ready");
        app.MapGet("/settings/{key}", async (string key, IRaftNode<Setting?> node, Settings settings) =>
            await node.ReadAsync(() => settings[key]) is { } setting ? Results.Ok(setting) : Results.NotFound());
        app.MapPut("/settings/{key}", async (string key, long? version, HttpRequest put, IRaftNode<Setting?> node) =>
            await ProposeAsync(node, new Change(key, await new StreamReader(put.Body).ReadToEndAsync(), version)));
        app.MapDelete("/settings/{key}", (string key, long? version, IRaftNode<Setting?> node) =>
            ProposeAsync(node, new Change(key, null, version)));
        app.MapGet("/changes", WatchAsync);
        await app.RunAsync();
    }

    private static async Task<IResult> ProposeAsync(IRaftNode<Setting?> node, Change change) =>
        await node.ProposeAsync(JsonSerializer.SerializeToUtf8Bytes(change)) is { } setting
            ? Results.Ok(setting) : Results.Conflict();

    /// <summary>Server-sent events: a client reconnects automatically and sends the last version that it saw.</summary>
    private static async Task WatchAsync(
        [FromHeader(Name = "Last-Event-ID")] long? last, long? after, IRaftNode<Setting?> node, Settings settings,
        IHostApplicationLifetime host, HttpResponse response, CancellationToken gone)
    {
        long version = last ?? after ?? 0;
        using var end = CancellationTokenSource.CreateLinkedTokenSource(gone, host.ApplicationStopping);
        try
        {
            // Nothing is applied while the function runs, so there is no gap between missed and live changes.
            var (missed, coming) = await node.ReadLocalAsync(
                () => settings.After(version) is { } changes ? (changes, node.Watch(end.Token)) : default, end.Token);
            if (missed is null)
            {
                response.StatusCode = StatusCodes.Status410Gone;
                return;
            }

            response.ContentType = "text/event-stream";
            await response.Body.FlushAsync(end.Token);
            foreach (Setting setting in missed)
                await TellAsync(setting);

            await foreach (AppliedEntry<Setting?> entry in coming)
            {
                if (entry.Result is { } setting && setting.Version > version)
                    await TellAsync(setting);
            }
        }
        catch (Exception exception) when (exception is OperationCanceledException or RaftWatchEndedException)
        {
            // The client has disconnected, or will reconnect.
        }

        Task TellAsync(Setting change)
        {
            string data = JsonSerializer.Serialize(change, JsonSerializerOptions.Web);
            return response.WriteAsync($"id: {change.Version}\ndata: {data}\n\n", end.Token);
        }
    }
}
