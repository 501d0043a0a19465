using System.Text;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Whether this node is ready: it is a voter or a learner, has loaded its data, and has applied what its leader had
/// committed a moment ago. Load balancers and rolling updates wait for that.
/// </summary>
internal sealed class NodeHealth : IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan PauseWhenReady = TimeSpan.FromSeconds(1);

    // What takes longer to apply than this was a backlog, and there may be more of it by then.
    private static readonly TimeSpan Prompt = TimeSpan.FromSeconds(1);

    private readonly Consensus _consensus;
    private readonly Admission _admission;
    private readonly Bootstrapping _bootstrapping;
    private readonly Task _loaded;
    private readonly RaftSection _options;
    private readonly CancellationTokenSource _ended = new();
    private Completion _changed = new();
    private long _readyAt = long.MinValue;
    private long _changes;
    private long _caughtUpAfter = -1;

    public NodeHealth(
        Consensus consensus, Admission admission, Bootstrapping bootstrapping, Task loaded, RaftSection options)
    {
        _consensus = consensus;
        _admission = admission;
        _bootstrapping = bootstrapping;
        _loaded = loaded;
        _options = options;
        consensus.StateChanged += _ =>
        {
            Interlocked.Increment(ref _changes);
            Interlocked.Exchange(ref _changed, new Completion()).SetResult();
        };
    }

    /// <summary>
    /// The role (leader, follower, none), and "ready"; or "unready" or "starting", with what it lacks. Any thread,
    /// without waiting for anything.
    /// </summary>
    public string Words
    {
        get
        {
            string role = _admission.State is NodeState.Uninitialized or NodeState.Joining ? "none"
                : _consensus.State.Role == RaftRole.Leader ? "leader"
                : "follower";
            string lack = CheckReadiness();
            return lack.Length == 0 ? $"{role} ready" : $"{role} {(IsInGracePeriod ? "unready" : "starting")} {lack}";
        }
    }

    /// <summary>The same as a reply.</summary>
    public byte[] Reply => Encoding.ASCII.GetBytes($"+{Words}\r\n");

    /// <summary>
    /// Whether it was ready so recently that its clients' requests still wait for a leader. A balancer keeps such a
    /// node through an election, and drops one that is cut off.
    /// </summary>
    private bool IsInGracePeriod => Volatile.Read(ref _readyAt)
        > Platform.TickCount - (long)(PauseWhenReady + _options.ProxyResponseTimeout).TotalMilliseconds;

    private string Lack => _admission.State switch
    {
        NodeState.Uninitialized => _bootstrapping.WasRemoved ? "removed" : "uninitialized",
        NodeState.Joining => "joining",
        // Swarm kills a task that says "starting loading" after a good check, so only the first load says that.
        NodeState.Loading => _loaded.IsCompleted && !IsInGracePeriod ? "behind" : "loading",
        _ when _consensus.State.Leader == 0 => "electing",
        _ when !_bootstrapping.HasEnded => "joining",
        _ when !_consensus.ReachesLeader => "disconnected",
        _ => Volatile.Read(ref _caughtUpAfter) == Setbacks ? "" : "behind",
    };

    /// <summary>Counts what requires catching up anew: changes of leader, and requests that timed out.</summary>
    private long Setbacks => Volatile.Read(ref _changes) + _consensus.Timeouts;

    public void Start() => _ = RunAsync(_ended.Token);

    public void Dispose()
    {
        _ended.Cancel();
        _ended.Dispose();
    }

    /// <summary>Returns <see cref="Lack"/>. Whoever has seen the node ready can rely on the grace period.</summary>
    private string CheckReadiness()
    {
        string lack = Lack;
        if (lack.Length == 0)
            Volatile.Write(ref _readyAt, Platform.TickCount);

        return lack;
    }

    /// <summary>Catches up anew after each of the <see cref="Setbacks"/>: this node may have missed much.</summary>
    private async Task RunAsync(CancellationToken ended)
    {
        try
        {
            while (true)
            {
                Completion changed = Volatile.Read(ref _changed);
                long changes = Setbacks;
                if (_admission.State != NodeState.Up)
                    Volatile.Write(ref _caughtUpAfter, -1); // a snapshot is loaded, and there is more behind it
                else if (_caughtUpAfter != changes && HasRole && await IsPromptAsync(ended).ConfigureAwait(false))
                    Volatile.Write(ref _caughtUpAfter, changes);

                bool isReady = CheckReadiness().Length == 0;
                await Task.WhenAny(changed.Task, Platform.Delay(isReady ? PauseWhenReady : Pause, ended))
                    .ConfigureAwait(false);
                ended.ThrowIfCancellationRequested();
            }
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
    }

    private bool HasRole => _consensus.Read(
        (server, _) => server.Configuration.Find(server.NodeId) is { IsVoter: true } or { Role: MemberRole.Learner },
        false);

    private async Task<bool> IsPromptAsync(CancellationToken ended)
    {
        Completion<bool> reached = new();
        if (!_consensus.CatchUp(reached.SetResult))
            return false;

        long asked = Platform.TickCount;
        return await reached.Task.WaitAsync(ended).ConfigureAwait(false)
            && Platform.TickCount - asked < Prompt.TotalMilliseconds;
    }
}
