using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Membership;

/// <summary>Starts a leadership transfer (thesis, section 3.10), and waits for the result of the election.</summary>
internal sealed class LeadershipTransfer(MembershipContext context)
{
    public const string InProgress = "transfer already in progress";
    public const string NoSuccessor = "the node is no voter or does not answer";

    private const int AnyVoter = 0;
    private const string TimedOut = "transfer timed out";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// Transfers leadership to <paramref name="target"/>, or to the most up-to-date voter if it is 0. Returns null once
    /// the successor leads; otherwise the reason for the failure.
    /// </summary>
    /// <param name="target">The successor.</param>
    /// <param name="catchUpTimeout">How long it may take to catch up, if longer than Raft's transfer timeout.</param>
    public Task<string?> TransferAsync(int target, TimeSpan catchUpTimeout = default)
    {
        string? refusal = context.Read(server => CheckTarget(server, target), otherwise: "not leader");

        // Over a slow link, a successor that is receiving a backlog looks stalled. So a caller that allows extra time
        // skips the check of the disks.
        if (refusal is null && catchUpTimeout == TimeSpan.Zero)
            refusal = context.Read(server => CheckDisks(server, target), otherwise: null);

        if (refusal is not null)
            return Task.FromResult<string?>(refusal);

        if (context.LeaderWork is { } work)
            return PauseAndRunAsync(work, target, catchUpTimeout);

        return RunAsync(target, catchUpTimeout);
    }

    /// <summary>Before a shutdown, transfers leadership if this node leads and another voter is reachable.</summary>
    public async Task ResignAsync(TimeSpan timeout)
    {
        // If the chosen successor disconnects, try another one. When a whole cluster shuts down, no successor remains,
        // and the loop ends before the timeout.
        long deadline = Platform.TickCount + (long)timeout.TotalMilliseconds;
        for (int successor = BestSuccessor(); successor > 0; successor = BestSuccessor())
        {
            Task transfer = RunAsync(successor);
            while (!transfer.IsCompleted && Platform.TickCount < deadline && context.Mesh.IsConnected(successor))
                await Task.WhenAny(transfer, Platform.Delay(PollInterval)).ConfigureAwait(false);

            if (transfer.IsCompleted || Platform.TickCount >= deadline)
                return;
        }
    }

    private static string? CheckTarget(RaftServer server, int target)
    {
        if (server.Role != RaftRole.Leader)
            return "not leader";

        if (target != AnyVoter && server.Configuration.Find(target) is not { IsVoter: true })
            return "invalid node id";

        if (server.Status().IsTransferring)
            return InProgress;

        return target == server.NodeId ? "invalid node id" : null;
    }

    /// <summary>
    /// Returns why no successor could be elected now, or null. A member with a stalled disk answers heartbeats, but
    /// cannot save a vote. A futile transfer would pause writes, or depose a leader that still serves reads.
    /// </summary>
    private string? CheckDisks(RaftServer server, int target)
    {
        Acknowledgers acknowledgers = context.Replica.Acknowledgers;
        if (target != AnyVoter && acknowledgers.StateOf(server, target) == DiskState.Stalled)
            return $"node {target} acknowledges no entries: its disk may have stalled";

        if (!acknowledgers.Successors(server).Any())
            return NoSuccessor;

        return acknowledgers.CanElect(server) ? null : "no majority acknowledges entries: a disk may have stalled";
    }

    /// <summary>Stops the program's leader-only work first, so that it ends before the successor's begins.</summary>
    private async Task<string?> PauseAndRunAsync(LeaderWork work, int target, TimeSpan catchUpTimeout)
    {
        // Do not interrupt the work for a transfer that cannot begin.
        if (work.IsRunning && BestSuccessor(target) == 0)
            return NoSuccessor;

        try
        {
            await work.PauseAsync().ConfigureAwait(false);
            return await RunAsync(target, catchUpTimeout).ConfigureAwait(false);
        }
        finally
        {
            work.Resume();
        }
    }

    /// <summary>
    /// Starts the transfer and waits for a new leader. Returns null on success; otherwise the reason.
    /// </summary>
    private async Task<string?> RunAsync(int target, TimeSpan catchUpTimeout = default)
    {
        Completion<int> elected = new();
        context.Replica.StateChanged += OnStateChanged;
        try
        {
            bool leads = false;
            bool hasStarted = false;
            TimeSpan timeout = TimeSpan.Zero;
            context.Step(server =>
            {
                leads = server.Role == RaftRole.Leader;
                hasStarted = TryStart(server, target, catchUpTimeout);
                timeout = catchUpTimeout + (server.Options.ElectionTimeout * 2);
            });
            if (!hasStarted)
                return leads ? NoSuccessor : "not leader";

            return await WaitForElectionAsync(elected.Task, target, timeout).ConfigureAwait(false);
        }
        finally
        {
            context.Replica.StateChanged -= OnStateChanged;
        }

        void OnStateChanged(RaftChange change)
        {
            if (change.Role != RaftRole.Leader && change.Leader != 0 && change.Leader != context.NodeId)
                elected.TrySetResult(change.Leader);
        }
    }

    private async Task<string?> WaitForElectionAsync(Task<int> election, int target, TimeSpan timeout)
    {
        long deadline = Platform.TickCount + (long)timeout.TotalMilliseconds;
        while (await Task.WhenAny(election, Platform.Delay(PollInterval)).ConfigureAwait(false) != election)
        {
            if (Platform.TickCount >= deadline || WasAborted())
                return TimedOut;
        }

        int leader = await election.ConfigureAwait(false);
        return target == AnyVoter || leader == target ? null : "different node elected leader";
    }

    private bool TryStart(RaftServer server, int target, TimeSpan catchUpTimeout)
    {
        // Raft reads the timeout only as a transfer begins, so the options can be restored at once.
        RaftOptions options = server.Options;
        if (catchUpTimeout > options.TransferTimeout)
            server.Options = options with { TransferTimeout = catchUpTimeout };

        bool hasStarted = server.TransferLeadership(target == AnyVoter ? BestSuccessor() : target);
        server.Options = options;
        return hasStarted;
    }

    /// <summary>The voter that is best able to take over; 0 if there is none, or this node does not lead.</summary>
    /// <param name="target">The only voter to consider, or AnyVoter.</param>
    private int BestSuccessor(int target = AnyVoter) => context.Read(
        server => context.Replica.Acknowledgers.Successors(server)
            .Where(voter => target == AnyVoter || voter == target)
            .FirstOrDefault(context.Mesh.IsConnected),
        otherwise: 0);

    /// <summary>Whether Raft has abandoned the transfer, so that this node remains the leader.</summary>
    private bool WasAborted() => context.Read(
        static server => server.Role == RaftRole.Leader && !server.Status().IsTransferring, otherwise: false);
}
