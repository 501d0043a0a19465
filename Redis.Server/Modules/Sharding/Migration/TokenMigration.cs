namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Copies the replies that RAFT.ONCE has stored for idempotent retries to the target group of migrating slots. It runs
/// after the last key has moved, when the source stores no new replies for these slots. The source keeps its copies,
/// because clients may still retry there.
/// </summary>
internal sealed class TokenMigration(ServerOptions options, Databases databases, ServerApplyLoop applyLoop,
    NodeClient nodeClient, ShardingService sharding)
{
    private const int MaxBatchBytes = 256 * 1024;

    /// <summary>Returns null once the target has stored the replies, or an error reply.</summary>
    public async Task<string?> RunAsync(ShardGroup target, IReadOnlyList<SlotRange> slots)
    {
        using ImportLink link = new(nodeClient, login: null, options.Raft.ConnectionTimeout);
        using MemoryStream batch = new();
        Queue<FrozenReplies> blocks =
            await applyLoop.RunAsync(() => databases.StoredReplies.Blocks())
                .ConfigureAwait(false);
        while (blocks.TryDequeue(out FrozenReplies block))
        {
            Collect(block.Read().Span, slots, batch);
            bool isDue = batch.Length >= MaxBatchBytes || blocks.Count == 0;
            if (batch.Length == 0 || !isDue)
                continue;

            if (await SendAsync(link, target, batch).ConfigureAwait(false) is { } failure)
                return failure;
        }

        return null;
    }

    private static void Collect(ReadOnlySpan<byte> block, IReadOnlyList<SlotRange> slots, MemoryStream batch)
    {
        while (!block.IsEmpty)
        {
            StoredReply stored = StoredReplies.ReadFirst(block);
            foreach (SlotRange range in slots)
            {
                if (range.Includes(stored.Slot))
                    batch.Write(block[..stored.Length]);
            }

            block = block[stored.Length..];
        }
    }

    private async Task<string?> SendAsync(ImportLink link, ShardGroup target, MemoryStream batch)
    {
        if (await link.ConnectAsync(target).ConfigureAwait(false) is { } reason)
            return $"ERR failed to connect to cluster for migrate: {reason}";

        (TimeShift shift, string? failure) = await sharding.Clocks.CompareAsync(link, target).ConfigureAwait(false);
        if (failure is not null)
            return failure;

        StoredReplies.ChangeExpiry(batch.GetBuffer().AsSpan(0, (int)batch.Length), until => shift.Apply(until));
        using RespWriter request = new();
        request.ArrayHeader(2);
        request.BulkString(ImportRepliesCommand.Row.TopLevelName);
        request.BulkString(batch.GetBuffer().AsSpan(0, (int)batch.Length));
        batch.SetLength(0);
        ImportOutcome outcome =
            await link.SendAsync(target, request.WrittenMemory, options.Raft.ResponseTimeout)
            .ConfigureAwait(false);
        return outcome.IsImported ? null : outcome.Reason;
    }
}
