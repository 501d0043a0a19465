using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Tracking;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Passes the events of running commands to this node's subscribers, client tracking, statistics and memory management.
/// </summary>
internal sealed class LocalObservers(CommandContext context, Action<Exception> onDefect) : NodeObservers
{
    private readonly SubscriberCounts _counts = SubscriberCounts.Of(context);

    // When the running command began: one that a script calls, and one replicated from an upstream Redis (the source).
    private long _scriptCallStart;
    private long _sourceCallStart;

    public Channels Channels { get; } = new();

    public Invalidations Invalidations { get; } = new(context.Databases);

    /// <summary>The sender of the running request; null if it is connected to another node.</summary>
    public EngineClient? Client { get; set; }

    /// <summary>The command of the running request or transaction; null in an internal entry.</summary>
    public Command? RunningCommand { get; set; }

    /// <summary>Counts the commands that scripts call; null without statistics.</summary>
    public ICallMeter? CallMeter { get; set; }

    /// <summary>Shows the running script's calls to MONITOR clients; null if there are none.</summary>
    public IScriptCallObserver? CallObserver { get; set; }

    /// <summary>Called with a size in bytes before commands allocate, so that the node can free memory.</summary>
    public Action<long>? Allocating { get; set; }

    /// <summary>The same for Lua's memory, which is outside the managed heap. It must not throw.</summary>
    public Action<long>? ScriptAllocating { get; set; }

    /// <summary>Called with new memory that a command may leave unwritten, such as the gap of SETRANGE.</summary>
    public Action<Span<byte>>? ZerosAllocated { get; set; }

    /// <summary>Called after an entry that leaves the data above maxmemory, with keys to evict.</summary>
    public Action? EvictionDue { get; set; }

    /// <summary>The clock, in microseconds, for TIME in a read-only transaction. Log entries never use it.</summary>
    public Func<long>? NodeClock { get; set; }

    // A reply that a script sees, or that is stored for an idempotency token, must be the same on every node.
    private bool IsReplyReplicated => context.Request.RepliesToScript || context.State.Once.IsRecording;

    /// <summary>Called before each request of an entry.</summary>
    public void BeginStep(long index, int ordinal, long time) => Channels.Ring.BeginStep(
        index, ordinal, time, isWanted: context.Databases.Journal.IsRecording || _counts.HasMovableSubscribers);

    public override void Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message) =>
        Channels.Publish(channel, message);

    public override void OnMessagesMissed()
    {
        Channels.Ring.AddGap();
        Channels.DisconnectAll();
    }

    /// <summary>
    /// Delivers a message to this node's subscribers, and replies with the number of receivers in the whole group.
    /// </summary>
    /// <remarks>
    /// A reply that must be the same on every node uses only the replicated counts, which are 0 before
    /// <see cref="GroupVersion.SubscriberCounts"/>. A node of any release also finds 0 when it replays such an entry
    /// after a restart. Any other reply adds the actual deliveries here to the replicated counts of the other nodes,
    /// and so leaves out local connections that have just closed.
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

    /// <summary>
    /// Replies with an error that may quote an ACL rule. Passwords are hashed before a rule enters the log, so only the
    /// client's own node can quote the rule as it was typed.
    /// </summary>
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
        // CLIENT TRACKING covers the keys that a script reads, unless this run will be discarded and repeated.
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

    public override void OnInternalError(Exception exception, string? command = null)
    {
        command ??= RunningCommand?.FullName;
        onDefect(new InternalErrorException(command is null ? "an entry" : $"'{command}'", exception));
    }
}
