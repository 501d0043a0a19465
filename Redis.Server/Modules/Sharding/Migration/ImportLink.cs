namespace Redis.Server.Modules.Sharding;

/// <summary>The result of an import: a request that sends migrating keys to the target group.</summary>
/// <param name="IsImported">The target group has applied the import.</param>
/// <param name="IsInDoubt">The target group may have applied the import, or may still do so.</param>
/// <param name="Reason">The error reply if the import has failed.</param>
internal readonly record struct ImportOutcome(bool IsImported, bool IsInDoubt, string Reason)
{
    public static ImportOutcome Imported { get; } = new(IsImported: true, IsInDoubt: false, Reason: "");

    /// <summary>Whether no leader answered in time, so that a retry may succeed.</summary>
    public bool HasTimedOut { get; init; }

    /// <summary>The target's reply if it succeeded.</summary>
    public RespReply? Reply { get; init; }

    public static ImportOutcome Refused(string reason) => new(IsImported: false, IsInDoubt: false, reason);
}

/// <summary>A connection to the leader of a migration's target group, for one request at a time.</summary>
/// <param name="nodeClient">Opens connections.</param>
/// <param name="login">The user to log in as; null for the credentials that nodes use among themselves.</param>
/// <param name="connectTimeout">The timeout for connecting to one node.</param>
internal sealed class ImportLink(NodeClient nodeClient, (string User, string Password)? login, TimeSpan connectTimeout)
    : IDisposable
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);

    private RespClient? _client;
    private string _address = "";

    /// <summary>Connects to any node of the group. Returns null, or the reason why none answers.</summary>
    public async Task<string?> ConnectAsync(ShardGroup group)
    {
        string? failure = "no node of the group is known";
        if (_client is not null && group.Nodes.Any(node => node.Address == _address))
            return null;

        Disconnect();
        foreach (ShardNode node in group.Nodes)
        {
            failure = await TryConnectAsync(node.Address, connectTimeout).ConfigureAwait(false);
            if (failure is null)
                break;
        }

        return failure;
    }

    /// <summary>
    /// Sends a request until a leader applies or refuses it, or the timeout ends. Resending is safe, because the target
    /// deduplicates imports by their <see cref="ImportNumber"/>.
    /// </summary>
    public async Task<ImportOutcome> SendAsync(ShardGroup group, ReadOnlyMemory<byte> request, TimeSpan timeout)
    {
        long deadline = Platform.TickCount + (long)timeout.TotalMilliseconds;
        bool isInDoubt = false;
        string reason = "ERR connection dropped importing keys into remote cluster, try again";

        // The position of the current node. Each new connection goes to the next node.
        int nodeIndex = group.Nodes.TakeWhile(node => node.Address != _address).Count();
        while (true)
        {
            long left = deadline - Platform.TickCount;
            if (left <= 0)
                break;

            TimeSpan remaining = TimeSpan.FromMilliseconds(left);
            if (_client is null)
            {
                nodeIndex++;
                string address = group.Nodes[nodeIndex % group.Nodes.Count].Address;
                string? failure = await TryConnectAsync(address, remaining).ConfigureAwait(false);
                if (failure is not null)
                {
                    await Platform.Delay(RetryDelay).ConfigureAwait(false);
                    continue;
                }
            }

            if (await CallAsync(request, remaining).ConfigureAwait(false) is not { } reply)
            {
                isInDoubt = true;
                continue;
            }

            if (!reply.IsError)
                return ImportOutcome.Imported with { Reply = reply };

            reason = $"ERR RAFT.IMPORT failed: {reply}";
            if (reply.IsOutcomeUnknown)
                isInDoubt = true;
            else if (!MayAnotherNodeAccept(reply))
                return new ImportOutcome(IsImported: false, isInDoubt, reason);

            Disconnect();
            await Platform.Delay(RetryDelay).ConfigureAwait(false);
        }

        return new ImportOutcome(IsImported: false, isInDoubt, reason) { HasTimedOut = true };
    }

    public void Dispose() => Disconnect();

    private void Disconnect()
    {
        _client?.Dispose();
        _client = null;
    }

    private static bool MayAnotherNodeAccept(RespReply error) =>
        error.IsFromNonLeader || error.Refusal == Refusal.NoCluster;

    private async Task<string?> TryConnectAsync(string address, TimeSpan timeout)
    {
        using CancellationTokenSource cancellation = Platform.NewTimeout(timeout);
        try
        {
            _client = await nodeClient.ConnectAsync(address, login, cancellation.Token).ConfigureAwait(false);
            _address = address;
            return null;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }
    }

    /// <summary>Returns null if the connection ends or the timeout passes before the reply.</summary>
    private async Task<RespReply?> CallAsync(ReadOnlyMemory<byte> request, TimeSpan timeout)
    {
        using CancellationTokenSource cancellation = Platform.NewTimeout(timeout);
        try
        {
            return await _client!.CallAsync(request, cancellation.Token).ConfigureAwait(false);
        }
        catch (IOException)
        {
            Disconnect();
            return null;
        }
    }
}
