using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Tracking;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// This node's subscribers, client tracking and statistics. Commands see only the base class, whose methods return
/// nothing, so this node-local state cannot influence the replicated data.
/// </summary>
internal sealed class LocalObservers(CommandContext context) : NodeObservers
{
    private readonly SubscriberCounts _counts = SubscriberCounts.Of(context);
    private long _scriptCallStart;
    private long _sourceCallStart; // of a command from an upstream Redis

    public Channels Channels { get; } = new();

    public Invalidations Invalidations { get; } = new(context.Databases);

    /// <summary>The sender of the running request; null if it is connected to another node.</summary>
    public EngineClient? Client { get; set; }

    /// <summary>Counts the commands that scripts call; null without statistics.</summary>
    public ICallMeter? CallMeter { get; set; }

    /// <summary>Shows the running script's calls to MONITOR clients; null if there are none.</summary>
    public IScriptCallObserver? CallObserver { get; set; }

    /// <inheritdoc cref="NodeObservers.OnAllocating"/>
    public Action<long>? Allocating { get; set; }

    /// <inheritdoc cref="NodeObservers.OnScriptAllocating"/>
    public Action<long>? ScriptAllocating { get; set; }

    /// <inheritdoc cref="NodeObservers.OnZerosAllocated"/>
    public Action<Span<byte>>? ZerosAllocated { get; set; }

    /// <inheritdoc cref="NodeObservers.OnEvictionDue"/>
    public Action? EvictionDue { get; set; }

    /// <summary>The microseconds of TIME in a transaction that only reads. No entry uses it.</summary>
    public Func<long>? NodeClock { get; set; }

    // A reply that a script sees, or that is stored for an idempotency token, must be the same on every node.
    private bool IsReplyReplicated => context.Request.RepliesToScript || context.State.Once.IsRecording;

    public override void Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message) =>
        Channels.Publish(channel, message);

    /// <remarks>
    /// The reply is the number of receivers. If it must be the same on every node, it comes from the replicated counts
    /// alone. Before <see cref="GroupVersion.SubscriberCounts"/> those are 0, which is also what a node of any release
    /// finds when it replays the entry after a restart. Only a reply that goes straight to the client uses this node's
    /// own count, which already leaves out the connections that have just closed.
    /// </remarks>
    public override void PublishAndReply(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, bool isSharded)
    {
        SubscriptionKind kind = isSharded ? SubscriptionKind.ShardChannel : SubscriptionKind.Channel;
        int deliveredHere = isSharded ? Channels.PublishToShard(channel, message) : Channels.Publish(channel, message);
        if (IsReplyReplicated)
            context.Reply.Integer(_counts.ReceiversOf(kind, channel));
        else if (!context.Reply.IsMuted)
            context.Reply.Integer(deliveredHere + _counts.ReceiversOf(kind, channel, Channels.NodeId()));
    }

    public override void ReplyRuleError(string error)
    {
        EngineClient? client = IsReplyReplicated ? null : Client;
        string text = client?.DenialObserver.AsTyped(error) ?? error;
        context.Reply.Error($"ERR {text}");
    }

    public override void OnDenied(AclReason reason, AclContext where, string what) =>
        Client?.DenialObserver.OnDenied(reason, where, what);

    // As in Redis, a client that runs FLUSHDB or FLUSHALL gets its invalidation messages before the reply.
    public override void OnFlushed() => Invalidations.FlushOwnChanges(beforeReply: true);

    public override void OnSlotsChanged(Func<int, bool> departs, Func<int, bool> isElsewhere)
    {
        // Invalidate client-side caches, because this node will not see changes to a slot that moves away. Invalidating
        // the slot's keys is not enough: clients also cache that a key does not exist.
        if (Invalidations.IsActive && Enumerable.Range(0, KeySlot.Count).Any(departs))
            Invalidations.InvalidateAll();

        Channels.EndShardChannels(channel => isElsewhere(KeySlot.Of(channel)));
    }

    public override void OnCalling(bool isInScript)
    {
        long now = CallMeter?.Now ?? 0;
        if (isInScript)
            _scriptCallStart = now;
        else
            _sourceCallStart = now;
    }

    public override void OnCalled(Command command, CommandArgs args, ReadOnlySpan<byte> reply, bool isInScript)
    {
        if (Client?.Tracking is { } session && command.Has(CommandFlags.ReadOnly) && !context.Step.WillRunAgain)
            Invalidations.TrackRead(session, command, args);

        CallObserver?.OnCalled(command, args, context.Keyspace.Number);
        CallMeter?.OnExecuted(command, args, isInScript ? _scriptCallStart : _sourceCallStart, reply);
    }

    public override void OnAllocating(long bytes) => Allocating?.Invoke(bytes);

    public override void OnScriptAllocating(long bytes) => ScriptAllocating?.Invoke(bytes);

    public override void OnZerosAllocated(Span<byte> zeros) => ZerosAllocated?.Invoke(zeros);

    public override void OnEvictionDue() => EvictionDue?.Invoke();

    public override void OnCallRejected(Command? command, ReadOnlySpan<byte> error) =>
        CallMeter?.OnRejected(command, error);

    public override void OnBlockedCommandFailed(Command command, bool isRefused) =>
        CallMeter?.OnBlockedCommandFailed(command, isRefused);
}
