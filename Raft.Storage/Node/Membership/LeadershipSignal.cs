using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>
/// Signals to a program when its node becomes the leader, and when it stops being the leader. Thread-safe.
/// </summary>
internal sealed class LeadershipSignal(LeaderWork work) : IDisposable
{
    private readonly Lock _lock = new();
    private Completion<RaftLeadership> _next = new();
    // Cancelled when the current leadership ends; null while this node does not lead.
    private CancellationTokenSource? _end;
    private long _term;
    private bool _isDisposed;

    /// <summary>The program's tasks that run only on the leader, which a planned step-down cancels first.</summary>
    public LeaderWork Work => work;

    /// <summary>
    /// Completes when this node becomes the leader. Returns a completed task as long as the node leads.
    /// </summary>
    public Task<RaftLeadership> Leadership
    {
        get
        {
            lock (_lock)
                return _next.Task;
        }
    }

    /// <summary>Records the term in which this node leads; 0 if it does not.</summary>
    public void Update(long term)
    {
        lock (_lock)
        {
            if (term == _term || _isDisposed)
                return;

            _term = term;
            if (_end is { } end)
            {
                _ = Platform.CancelAsync(end); // its callbacks may be slow, and the caller may hold locks
                _end = null;
                _next = new Completion<RaftLeadership>();
            }

            if (term != 0)
            {
                _end = new CancellationTokenSource();
                _next.SetResult(new RaftLeadership(term, _end.Token) { Work = work });
            }
        }
    }

    /// <summary>Ends the leadership and signals no further one, because the node is stopping.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            Update(0);
            _isDisposed = true;
        }
    }
}
