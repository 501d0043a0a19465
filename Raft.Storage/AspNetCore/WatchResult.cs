using System.Buffers;
using System.Globalization;
using System.Net.ServerSentEvents;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using System.Threading.Channels;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace Raft.Storage.AspNetCore;

/// <summary>Sends a watch as server-sent events, whose ids are its versions.</summary>
/// <remarks>
/// A browser reconnects after a response that has ended, but never after an error status. So a node that cannot serve
/// the watch also answers 200, and ends the response.
/// </remarks>
internal sealed class WatchResult<T>(RaftStore store, RaftTable<T> table, string prefix) : IResult
{
    private const int MaxQueuedEvents = 16;

    // Proxies commonly close a response after 30 or 60 seconds of silence.
    private static readonly TimeSpan PingInterval = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan ReconnectionInterval = TimeSpan.FromSeconds(1);

    public async Task ExecuteAsync(HttpContext httpContext)
    {
        IServiceProvider services = httpContext.RequestServices;
        JsonTypeInfo<T> json = services.GetRequiredService<IOptions<JsonOptions>>().Value.SerializerOptions
            .GetTypeInfo<T>();
        TimeProvider time = services.GetService<TimeProvider>() ?? TimeProvider.System;
        long? after = LastVersionOf(httpContext.Request);
        CancellationToken aborted = httpContext.RequestAborted;
        using CancellationTokenSource end = CancellationTokenSource.CreateLinkedTokenSource(
            aborted, services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);

        Channel<SseItem<string>> events = Channel.CreateBounded<SseItem<string>>(MaxQueuedEvents);
        Task watch = WatchAsync(after, json, events.Writer, end.Token);

        // The result passes this token to its writes, so a client that does not read cannot delay the host's stop.
        httpContext.RequestAborted = end.Token;
        try
        {
            await TypedResults.ServerSentEvents(WithPingsAsync(events.Reader, IdOf(after), time))
                .ExecuteAsync(httpContext).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            // The client has left, or the host stops.
        }
        finally
        {
            httpContext.RequestAborted = aborted;
            await end.CancelAsync().ConfigureAwait(false);
            await watch.ConfigureAwait(false);
        }
    }

    private static long? LastVersionOf(HttpRequest request) =>
        long.TryParse(request.Headers["Last-Event-ID"], NumberStyles.None, CultureInfo.InvariantCulture, out long id)
            ? id : null;

    /// <summary>An empty id makes the client forget its last one.</summary>
    private static string IdOf(long? version) => version?.ToString(CultureInfo.InvariantCulture) ?? "";

    private static SseItem<string> Signal(string type, string id) =>
        new("{}", type) { EventId = id, ReconnectionInterval = ReconnectionInterval };

    /// <summary>The first ping sends the headers, even if nothing has changed.</summary>
    private static async IAsyncEnumerable<SseItem<string>> WithPingsAsync(
        ChannelReader<SseItem<string>> events, string id, TimeProvider time)
    {
        yield return Signal("ping", id);
        for (Task<bool>? next = null; ;)
        {
            next ??= events.WaitToReadAsync().AsTask();
            await ((Task)next).WaitAsync(PingInterval, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!next.IsCompleted)
            {
                yield return Signal("ping", id);
                continue;
            }

            if (!await next.ConfigureAwait(false))
                yield break;

            next = null;
            while (events.TryRead(out SseItem<string> item))
            {
                id = item.EventId!;
                yield return item;
            }
        }
    }

    private static SseItem<string> EventOf(RaftItemChange<T> change, JsonTypeInfo<T> json)
    {
        ArrayBufferWriter<byte> bytes = new();
        using (Utf8JsonWriter writer = new(bytes, new JsonWriterOptions { Encoder = json.Options.Encoder }))
        {
            writer.WriteStartObject();
            writer.WriteString("key", change.Key);
            if (!change.IsRemoved)
            {
                writer.WritePropertyName("value");
                JsonSerializer.Serialize(writer, change.Value, json);
            }

            writer.WriteBoolean("endsTransaction", change.EndsTransaction);
            writer.WriteEndObject();
        }

        string type = change.IsRemoved ? "remove" : "set";
        return new SseItem<string>(Encoding.UTF8.GetString(bytes.WrittenSpan), type) { EventId = IdOf(change.Version) };
    }

    private async Task WatchAsync(
        long? after, JsonTypeInfo<T> json, ChannelWriter<SseItem<string>> events, CancellationToken cancellation)
    {
        try
        {
            while (await MustBeginAgainAsync(after, json, events, cancellation).ConfigureAwait(false))
                after = null;
        }
        catch (Exception exception) when (
            exception is OperationCanceledException or RaftUnavailableException or ObjectDisposedException)
        {
            // The client reconnects, and may then reach another node.
        }
        finally
        {
            events.Complete();
        }
    }

    /// <summary>Runs one watch. Returns whether it has ended because the changes that the client lacks are gone.
    /// </summary>
    private async Task<bool> MustBeginAgainAsync(
        long? after, JsonTypeInfo<T> json, ChannelWriter<SseItem<string>> events, CancellationToken cancellation)
    {
        try
        {
            if (after is null)
                await events.WriteAsync(Signal("reset", id: ""), cancellation).ConfigureAwait(false);

            await foreach (RaftItemChange<T> change in store.WatchAsync(table, prefix, after, cancellation)
                .ConfigureAwait(false))
            {
                await events.WriteAsync(EventOf(change, json), cancellation).ConfigureAwait(false);
            }

            return false;
        }
        catch (RaftWatchEndedException ended)
        {
            if (ended.ResumeAfterVersion is { } version)
                await events.WriteAsync(Signal("ping", IdOf(version)), cancellation).ConfigureAwait(false);

            return ended.ResumeAfterVersion is null;
        }
    }
}
