namespace Redis.Server.Tools;

/// <summary>
/// Makes a new node a member with RAFT.CLUSTER INIT or JOIN. On an overloaded machine either may time out, and may
/// have taken effect nevertheless. So the node's state decides whether the command is sent again.
/// </summary>
/// <param name="send">Sends the command on a new connection.</param>
/// <param name="query">Returns the node's INFO raft, or null.</param>
/// <param name="pause">Waits for a moment. It throws if the caller stops.</param>
internal sealed class ClusterEntry(Func<RespReply> send, Func<RaftInfo?> query, Action pause)
{
    public const int MaxAttempts = 4;

    private static readonly TimeSpan SettleTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Returns null once the node is a member, or else the last failure.</summary>
    /// <param name="onRetry">Receives each earlier failure.</param>
    public string? Run(Action<string> onRetry)
    {
        for (int attempt = 1; ; attempt++)
        {
            if (TrySend() is not { } failure)
                return null;

            RaftInfo? info = WaitForOutcome();
            if (info is { State: "up" })
                return null;

            if (info is null || attempt == MaxAttempts)
                return failure;

            onRetry(failure);
        }
    }

    private string? TrySend()
    {
        try
        {
            return send() is { IsError: true } refusal ? refusal.Text : null;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }
    }

    /// <summary>
    /// Polls until the node is a member or has abandoned the attempt, which it does soon after its client has
    /// disconnected. Returns the node's INFO raft, or null after a timeout.
    /// </summary>
    private RaftInfo? WaitForOutcome()
    {
        long start = Platform.Timestamp;
        while (Platform.ElapsedSince(start) < SettleTimeout)
        {
            pause();
            if (query() is { State: "up" or "uninitialized" } info)
                return info;
        }

        return null;
    }
}
