using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>What came of an import.</summary>
/// <param name="IsImported">The other group has applied it.</param>
/// <param name="IsInDoubt">It may have, or may yet.</param>
/// <param name="Reason">Why it has not arrived: an error reply.</param>
internal readonly record struct ImportOutcome(bool IsImported, bool IsInDoubt, string Reason)
{
    public static ImportOutcome Imported { get; } = new(true, false, "");

    /// <summary>Whether nobody has answered in time: it may go better next time.</summary>
    public bool HasTimedOut { get; init; }

    /// <summary>The other group's reply, unless that was an error.</summary>
    public RespReply? Reply { get; init; }

    public static ImportOutcome Refused(string reason) => new(false, false, reason);
}

/// <summary>The connection to whoever leads the group that keys go to. One import at a time.</summary>
/// <param name="nodeClient">Connects.</param>
/// <param name="login">As whom to import; null: as nodes come.</param>
/// <param name="limit">How long a node may take to be there.</param>
internal sealed class ImportLink(NodeClient nodeClient, (string User, string Password)? login, TimeSpan limit) : IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    private RespClient? _client;
    private string _address = "";

    /// <summary>Checks that a node of the group answers. Null, or the reason why none does.</summary>
    public async Task<string?> ConnectAsync(ShardGroup group)
    {
        string? failure = "no node of the group is known";
        if (_client is not null && group.Nodes.Any(node => node.Address == _address))
            return null;

        Dispose();
        foreach (ShardNode node in group.Nodes)
        {
            failure = await TryConnectAsync(node.Address, limit).ConfigureAwait(false);
            if (failure is null)
                break;
        }

        return failure;
    }

    /// <summary>
    /// Sends an import until somebody has applied it, refuses it, or time is over. To send it twice does no harm: it is
    /// known by its number.
    /// </summary>
    public async Task<ImportOutcome> SendAsync(ShardGroup group, ReadOnlyMemory<byte> request, TimeSpan patience)
    {
        long end = Platform.TickCount + (long)patience.TotalMilliseconds;
        bool isInDoubt = false;
        string reason = "ERR connection dropped importing keys into remote cluster, try again";
        int next = group.Nodes.TakeWhile(node => node.Address != _address).Count();
        while (end - Platform.TickCount is > 0 and long left)
        {
            TimeSpan rest = TimeSpan.FromMilliseconds(left);
            if (_client is null && await TryConnectAsync(group.Nodes[++next % group.Nodes.Count].Address, rest)
                .ConfigureAwait(false) is not null)
            {
                await Platform.Delay(Pause).ConfigureAwait(false);
                continue;
            }

            if (await CallAsync(request, rest).ConfigureAwait(false) is not { } reply)
            {
                isInDoubt = true;
                continue;
            }

            if (!reply.IsError)
                return ImportOutcome.Imported with { Reply = reply };

            // A node that has taken the place of a member may not have joined yet.
            reason = $"ERR RAFT.IMPORT failed: {reply}";
            if (reply.IsInDoubt)
                isInDoubt = true;
            else if (!reply.IsOfNonLeader && !reply.Text.StartsWith("NOCLUSTER", StringComparison.Ordinal))
                return new ImportOutcome(false, isInDoubt, reason);

            Dispose();
            await Platform.Delay(Pause).ConfigureAwait(false);
        }

        return new ImportOutcome(false, isInDoubt, reason) { HasTimedOut = true };
    }

    public void Dispose()
    {
        _client?.Dispose();
        _client = null;
    }

    private async Task<string?> TryConnectAsync(string address, TimeSpan patience)
    {
        using CancellationTokenSource cancellation = Platform.NewTimeout(patience);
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

    /// <summary>Null when the connection ended first.</summary>
    private async Task<RespReply?> CallAsync(ReadOnlyMemory<byte> request, TimeSpan patience)
    {
        using CancellationTokenSource cancellation = Platform.NewTimeout(patience);
        try
        {
            return await _client!.CallAsync(request, cancellation.Token).ConfigureAwait(false);
        }
        catch (IOException)
        {
            Dispose();
            return null;
        }
    }
}
