using Microsoft.Extensions.Logging;

namespace Raft.Storage.Membership;

/// <summary>
/// Joins an existing cluster: asks its members until the leader assigns this node an id, all of them refuse, or
/// <see cref="MembershipOptions.JoinTimeout"/> has passed. One attempt runs at a time.
/// </summary>
internal sealed class ClusterJoiner(MembershipContext context, CancellationToken stopping)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    private readonly LoggedMessages _logged = new();
    private volatile string? _lastFailure;

    /// <summary>Why the attempt in progress has not succeeded so far; otherwise null. Thread-safe.</summary>
    public string? LastFailure => _lastFailure;

    /// <inheritdoc cref="ClusterMembership.JoinAsync"/>
    public async Task<string?> JoinAsync(IReadOnlyList<string> addresses, CancellationToken cancellationToken)
    {
        MembershipOptions options = context.Options;
        MembershipPhase before = context.Host.Phase;
        context.Host.Phase = MembershipPhase.Joining;

        // The leader may already have added this node when the caller cancels. So a cancellation stops the retries, but
        // a request in flight gets ResponseTimeout to finish.
        using CancellationTokenSource limit = MembershipContext.NewTimeout(options.JoinTimeout, stopping);
        using CancellationTokenRegistration grace =
            cancellationToken.Register(() => Platform.CancelAfter(limit, options.ResponseTimeout));
        (string from, MembershipReply reply) =
            await RequestIdAsync(addresses, cancellationToken, limit.Token).ConfigureAwait(false);
        _lastFailure = null;
        if (reply.Status != MembershipStatus.Done)
        {
            context.Host.Phase = before;
            return $"{from}: {reply.Text}";
        }

        _logged.Clear();
        string clusterId = reply.Text;
        context.Host.EnterCluster(clusterId, reply.NodeId);
        context.Logger.LogInformation(
            "Joined cluster {ClusterId} as node {NodeId} through {Address}", clusterId, reply.NodeId, from);
        await WaitForLeaderAsync(limit.Token).ConfigureAwait(false);
        return null;
    }

    private async Task<(string From, MembershipReply Reply)> RequestIdAsync(
        IReadOnlyList<string> addresses, CancellationToken stopRetrying, CancellationToken limit)
    {
        MembershipRequest request;
        try
        {
            request = new MembershipRequest(MembershipChange.Join, context.Options.NodeId, context.Host.Address)
            {
                Role = context.Options.Role,
                Instance = context.Instance,
                ClusterName = context.Options.ClusterName,
            };
        }
        catch (IOException exception)
        {
            return ("this node", new MembershipReply(MembershipStatus.Refused, exception.Message));
        }

        MembershipClient client = new(context, request) { Failed = LogOnce };
        (string From, MembershipReply Reply) result =
            await client.SendAsync(addresses, stopRetrying, limit).ConfigureAwait(false);
        while (result.Reply.Status == MembershipStatus.Retry && !IsOver())
        {
            _lastFailure = $"cannot join through {result.From}: {result.Reply.Text}";
            await Platform.Delay(MembershipClient.RetryInterval, CancellationToken.None).ConfigureAwait(false);
            if (IsOver())
                break;

            // If the timeout cut this round short, the previous reply is the more informative one.
            (string From, MembershipReply Reply) latest =
                await client.SendAsync(addresses, stopRetrying, limit).ConfigureAwait(false);
            bool wasCutShort = latest.Reply.Status == MembershipStatus.Retry && limit.IsCancellationRequested;
            if (!wasCutShort)
                result = latest;
        }

        return result;

        bool IsOver() => limit.IsCancellationRequested || stopRetrying.IsCancellationRequested;
    }

    /// <summary>
    /// Waits for the leader's first message. Until then this node knows no other member. If it restarted at a new
    /// address during that time, it could not report that address to anyone.
    /// </summary>
    private async Task WaitForLeaderAsync(CancellationToken limit)
    {
        while (context.Replica.State.Leader == 0 && !stopping.IsCancellationRequested)
        {
            if (limit.IsCancellationRequested)
            {
                context.Logger.LogWarning(
                    "The leader has not contacted this node yet. Do not change its address until it has");
                return;
            }

            await Platform.Delay(PollInterval, CancellationToken.None).ConfigureAwait(false);
        }
    }

    private void LogOnce(string address, MembershipReply reply)
    {
        if (_logged.Add($"{address} {reply.Text}"))
            context.Logger.LogInformation("Could not join through {Address}: {Reason}", address, reply.Text);
    }
}
