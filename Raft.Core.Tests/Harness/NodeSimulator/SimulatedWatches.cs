using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Watches the cluster and the applied entries for one incarnation of a process. The streams are read only after they
/// have ended, so that no continuation leaves the simulator's thread.
/// </summary>
internal sealed class SimulatedWatches
{
    private readonly SimulatedProcess _node;
    private readonly EntryLedger _ledger;
    private readonly ClusterEvents _events;
    private readonly Watchers<long> _watchers;
    private readonly IAsyncEnumerator<ClusterEvent> _views;
    private readonly IAsyncEnumerator<AppliedCommand<ListCommand, long>>? _commands;
    private IAsyncEnumerator<AppliedEntry<long>>? _entries;

    // The places of the last values before the watch of entries began, and before a snapshot ended it.
    private int _first;
    private int _last;

    public SimulatedWatches(SimulatedProcess node, EntryLedger ledger, ClusterEvents events, Watchers<long> watchers)
    {
        (_node, _ledger, _events, _watchers) = (node, ledger, events, watchers);
        _views = events.ReadAllAsync(CancellationToken.None).GetAsyncEnumerator();
        Rule.Holds(MoveNext(_views), "the events do not begin with the current view");
        if (node.Machine is TypedListMachine typed)
            _commands = watchers.Add(typed.ToAppliedCommand, CancellationToken.None).GetAsyncEnumerator();
    }

    /// <summary>Checks, between steps, that no change is waiting to be published.</summary>
    public void CheckView(RaftServer server)
    {
        ClusterEvent view = _events.Current;
        Rule.Holds(
            (view.Role, view.Term, view.Leader) == (server.Role, server.Term, server.Leader)
                && view.Members.SequenceEqual(server.Configuration.Members),
            $"n{_node.Id} has published {view}, but is {server.Role} in term {server.Term} under {server.Leader}");
    }

    /// <summary>Called between steps, from the start until a leader's snapshot arrives.</summary>
    public void FollowEntries()
    {
        _last = _node.Machine.Values.Count;
        if (_entries is null && _commands is null)
            (_first, _entries) = (_last, _watchers.Add(CancellationToken.None).GetAsyncEnumerator());
    }

    /// <summary>Ends the streams, and checks what they hold.</summary>
    public void End(int restoresAtStart)
    {
        _events.Close();
        for (ClusterEvent before = _views.Current; MoveNext(_views); before = _views.Current)
        {
            ClusterEvent view = _views.Current;
            Rule.Holds(view.Term >= before.Term, $"n{_node.Id} publishes {view} after {before}");
            Rule.Holds(view.Changes.HasFlag(ClusterChanges.Role) == (view.Role != before.Role)
                && (view.Changes.HasFlag(ClusterChanges.Leader) || view.Leader == before.Leader),
                $"n{_node.Id} publishes {view} after {before}, with the wrong flags");
            if (view.Leader != 0)
                _ledger.Lead(view.Term, view.Leader);
        }

        _watchers.Close("the process has ended");
        if (_commands is not null)
            ((TypedListMachine)_node.Machine).VerifyWatch(ReadAll(_commands), restoresAtStart);
        else if (_entries is not null)
            CheckEntries(ReadAll(_entries));
    }

    /// <summary>A watch has no gap, and neither a refused entry nor a retry.</summary>
    private void CheckEntries(List<AppliedEntry<long>> watched)
    {
        int place = _first;
        foreach ((LogEntry entry, long result) in watched)
        {
            Rule.Holds(result == ++place && _ledger.At(place) == (entry.Id, ListMachine.ValueOf(entry.Payload.Span)),
                $"the watch of n{_node.Id} has {entry.Id} with the result {result} at place {place}");
        }

        Rule.Holds(place >= _last, $"the watch of n{_node.Id} ends at place {place} of {_last}");
    }

    private static List<T> ReadAll<T>(IAsyncEnumerator<T> stream)
    {
        List<T> items = [];
        try
        {
            while (MoveNext(stream))
                items.Add(stream.Current);
        }
        catch (RaftWatchEndedException)
        {
            return items;
        }

        throw new SafetyViolationException("a watch ends without an exception");
    }

    private static bool MoveNext<T>(IAsyncEnumerator<T> stream)
    {
        Task<bool> next = stream.MoveNextAsync().AsTask();
        Rule.Holds(next.IsCompleted, "a stream that has ended keeps its reader waiting");
        return next.GetAwaiter().GetResult();
    }
}
