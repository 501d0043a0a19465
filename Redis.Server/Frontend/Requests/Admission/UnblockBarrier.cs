using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps CLIENT UNBLOCK from overtaking the command that it should end. Suppose that client A sends BLPOP to this node,
/// and B then sends CLIENT UNBLOCK for A. Redis would have blocked A already, but here BLPOP can be unblocked only once
/// its log entry is known. So B's request waits for that. Network thread only.
/// </summary>
/// <remarks>
/// Positions count bytes from the start of an input: requestEnd in B's, awaitedEnd and parsedEnd in A's.
/// </remarks>
internal sealed class UnblockBarrier(ServerOptions options, IGroupView group)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(1);

    private ClientConnection? _target;

    // Where the last delayed request ends. A request is checked again after its wait, and must not wait twice.
    private long _delayedRequestEnd;

    public bool HasTarget => _target is not null;

    /// <summary>Whether the request must wait. It does not while a long script blocks the apply thread.</summary>
    public bool IsDue(ClientConnection target, long requestEnd) =>
        requestEnd > _delayedRequestEnd && !group.Is(NodeCondition.Busy)
        && MayYetBlock(target, target.Socket.BytesReceived);

    public void SetTarget(ClientConnection target, long requestEnd)
    {
        _target = target;
        _delayedRequestEnd = requestEnd;
    }

    /// <summary>Completes when what the target has sent so far can be unblocked or has run, or on a timeout.</summary>
    public async Task WaitAsync()
    {
        ClientConnection target = _target!;
        _target = null;
        long awaitedEnd = target.Socket.BytesReceived;
        long deadline = Platform.TickCount + (long)options.Raft.ElectionTimeout.TotalMilliseconds;
        do
            await Platform.Delay(PollInterval).ConfigureAwait(false);
        while (MayYetBlock(target, awaitedEnd) && Platform.TickCount < deadline);
    }

    /// <summary>Whether the input up to awaitedEnd may hold a blocking command that cannot be unblocked yet.</summary>
    private static bool MayYetBlock(ClientConnection target, long awaitedEnd)
    {
        RequestQueue requests = target.Requests;
        bool canBeUnblockedNow = requests.EntryToUnblock is not null || requests.Blocking.Wait is not null;
        if (canBeUnblockedNow)
            return false;

        long parsedEnd = target.Socket.BytesReceived - target.Socket.Length;
        if (requests.Newest is { MayBlock: true } blocking)
        {
            // Parsing stops after a blocking command, so this one ends at parsedEnd.
            bool isAwaited = parsedEnd <= awaitedEnd;
            return blocking.State == RequestState.Proposed && isAwaited;
        }

        bool hasUnparsedAwaitedInput = parsedEnd < awaitedEnd;
        return hasUnparsedAwaitedInput && IsAboutToSubmit(target);
    }

    /// <summary>
    /// Whether the target is parsing its input, or waits only for its earlier replies or for other connections.
    /// </summary>
    private static bool IsAboutToSubmit(ClientConnection target) =>
        (target.WaitsFor is WaitReason.Replies or WaitReason.Turn) || target.Requests.IsSubmitting;
}
