using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Enforces maxmemory before a request runs: evicts keys for it, and refuses it with OOM if the data still exceeds the
/// limit. It uses only replicated state, so all nodes decide alike. A request without a Command is a transaction.
/// </summary>
internal sealed class RequestMemoryCheck(CommandContext context, PayloadCommands commands, LocalObservers observers)
{
    private readonly Predicate<Command> _isRefusedWhenFull =
        command => command.DeniesOom(context.Version) && command is not ScriptCommand;

    /// <summary>Whether the data exceeded maxmemory at the last <see cref="UpdateIsFull"/>.</summary>
    public bool IsFull { get; private set; }

    // Without "-" and CRLF.
    public ReadOnlySpan<byte> OutOfMemoryError => OutOfMemoryReply.Build(context.Databases).AsSpan()[1..^2];

    /// <summary>Evicts keys if the request needs the space.</summary>
    public void EvictFor(in PreparedRequest request, ReadOnlySpan<byte> watchedKeys, out bool hasEvictedWatchedKey)
    {
        hasEvictedWatchedKey = false;
        if (!context.Budget.EvictsForWrites)
            return;

        ReadOnlySpan<byte> payload = request.Payload.Span;
        long maxUsed = context.Budget.MaxUsedFor(RequestSize.Of(payload, payload.Length));
        if (context.Budget.UsedBytes <= maxUsed
            || !commands.Any(payload, static command => command.MayAddData || command is ScriptCommand))
        {
            return;
        }

        // Watch the transaction's keys during the eviction, to learn whether it removes one of them.
        WatchSet watches = new(onChange: static () => { }); // belongs to no client
        watches.AddEncodedKeys(watchedKeys, context.Databases);
        EvictionPayload.EvictDownTo(maxUsed, context);
        hasEvictedWatchedKey = watches.IsDirty;
        context.Databases.Unwatch(watches);
    }

    /// <summary>
    /// Notes whether the data exceeds maxmemory. As in Redis, this is checked once for each request, so a transaction
    /// or script that has begun may exceed the limit.
    /// </summary>
    public void UpdateIsFull()
    {
        IsFull = context.Budget.IsFull;
        if (IsFull)
            context.Request.Flags = context.Request.Flags with { IsOutOfMemory = true };
    }

    /// <summary>
    /// Whether the request has a command that is refused above maxmemory. Scripts do not count: they check
    /// <see cref="RequestFlags.IsOutOfMemory"/> themselves when they run.
    /// </summary>
    public bool IsRefusedWhenFull(in PreparedRequest request) => request.Command is { } command
        ? _isRefusedWhenFull(command)
        : commands.Any(request.Payload.Span, _isRefusedWhenFull);

    public void Refuse(in PreparedRequest request, EngineClient? client)
    {
        ReadOnlySpan<byte> prefix = request.Command is null ? TransactionRunner.AbortPrefix : [];
        context.Reply.Error([.. prefix, .. OutOfMemoryError]);

        // Nothing has blocked here. With isRefused, this callback just counts the command as rejected.
        if (client is not null && request.Command is { } command)
            observers.OnBlockedCommandFailed(command, isRefused: true);
    }

    /// <summary>Whether to refuse a request with an idempotency token that has not run before.</summary>
    public bool LacksMemoryWithToken(in PreparedRequest request)
    {
        // A node above maxmemory cannot refuse such a request on arrival, because it may be a retry that only needs
        // its stored reply. So it sets the flag in the entry. UpdateIsFull sets it if the data exceeds maxmemory now.
        bool isOrWasFull = context.Request.Flags.IsOutOfMemory;
        if (isOrWasFull && IsRefusedWhenFull(request))
            return true;

        return !context.Budget.HasSpaceForWrite && !MayRunAtHardLimit(request);
    }

    /// <summary>A request whose token is not recorded would run again at its retry.</summary>
    private bool MayRunAtHardLimit(in PreparedRequest request)
    {
        if (context.Version < GroupVersion.RecordedTokens)
            return context.Version >= GroupVersion.TokensAtHardLimit;

        long bytes = StoredReplies.CountedSizeOf(request.Token.Length, OnceExecutor.AdmittedReplyBytes);
        return context.Budget.HasReserveForReply(bytes, context.Request.Flags.ReleasesToken)
            || FreesAtLeast(request, bytes);
    }

    /// <summary>However many tokens fill the reserves, deleting must be able to free the node.</summary>
    private bool FreesAtLeast(in PreparedRequest request, long bytes)
    {
        if (request.Command?.Name is not ("del" or "unlink"))
            return FlushesKeys(request.Command);

        CommandArgs args = request.Args;
        for (int i = 1; i < args.Count && bytes > 0; i++)
        {
            if (context.Keyspace.Peek(args[i]) is { IsNone: false } value)
                bytes -= CountedSize.OfKey(args[i].Length, value.CountedBytes);
        }

        return bytes <= 0;
    }

    private bool FlushesKeys(Command? command) => command?.Name switch
    {
        "flushall" => context.Databases.Count > 0,
        "flushdb" => context.Keyspace.Count > 0,
        _ => false,
    };
}
