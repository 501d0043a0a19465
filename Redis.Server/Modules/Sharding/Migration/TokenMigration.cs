namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Tells the group that takes slots over what requests with a token (RAFT.ONCE) were answered there. Once all keys have
/// gone, when this group gives no new answers. It keeps its own: clients may ask it until they know better.
/// </summary>
internal sealed class TokenMigration(
    IApplyLoop application, NodeClient nodeClient, OnceAnswers answers, GroupClocks clocks, ServerOptions options)
{
    private const int MostBytes = 256 * 1024;

    /// <summary>Null when the other group has them; otherwise an error reply.</summary>
    public async Task<string?> RunAsync(ShardGroup target, IReadOnlyList<(int First, int Last)> slots)
    {
        TaskCompletionSource<Queue<ReadOnlyMemory<byte>>> blocks =
            new(TaskCreationOptions.RunContinuationsAsynchronously);
        application.Post(() => blocks.SetResult(answers.Blocks()));
        using ImportLink link = new(nodeClient, login: null, options.Raft.ConnectionTimeout);
        using MemoryStream found = new();
        Queue<ReadOnlyMemory<byte>> left = await blocks.Task.ConfigureAwait(false);
        while (left.TryDequeue(out ReadOnlyMemory<byte> block))
        {
            Find(block.Span, slots, found);
            if (found.Length > 0 && (found.Length >= MostBytes || left.Count == 0)
                && await SendAsync(link, target, found).ConfigureAwait(false) is { } failure)
            {
                return failure;
            }
        }

        return found.Length == 0 ? null : await SendAsync(link, target, found).ConfigureAwait(false);
    }

    private static void Find(ReadOnlySpan<byte> block, IReadOnlyList<(int First, int Last)> slots, MemoryStream found)
    {
        while (!block.IsEmpty)
        {
            OnceAnswer answer = OnceAnswers.First(block);
            foreach ((int first, int last) in slots)
            {
                if (answer.Slot >= first && answer.Slot <= last)
                    found.Write(block[..answer.Length]);
            }

            block = block[answer.Length..];
        }
    }

    private async Task<string?> SendAsync(ImportLink link, ShardGroup target, MemoryStream found)
    {
        if (await link.ConnectAsync(target).ConfigureAwait(false) is { } reason)
            return $"ERR failed to connect to cluster for migrate: {reason}";

        (TimeShift shift, string? failure) = await clocks.CompareAsync(link, target).ConfigureAwait(false);
        if (failure is not null)
            return failure;

        OnceAnswers.ChangeExpiry(found.GetBuffer().AsSpan(0, (int)found.Length), until => shift.Apply(until));
        using RespWriter request = new();
        request.ArrayHeader(2);
        request.BulkString(AnswersCommand.Row.OwnName);
        request.BulkString(found.GetBuffer().AsSpan(0, (int)found.Length));
        found.SetLength(0);
        ImportOutcome outcome = await link.SendAsync(target, request.WrittenMemory, options.Raft.ResponseTimeout)
            .ConfigureAwait(false);
        return outcome.IsImported ? null : outcome.Reason;
    }
}
