using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Watches the cluster and the applied entries for one run of a node. The streams are read only after they have
/// ended, so their reader is as slow as it can be.
/// </summary>
internal sealed class SimulatedWatches
{
    private readonly CheckedNode _node;
    private readonly EntryLedger _ledger;
    private readonly IAsyncEnumerator<ClusterEvent> _views;
    private readonly IAsyncEnumerator<AppliedCommand<ListCommand, long>>? _commands;
    private readonly IAsyncEnumerator<AppliedEntry<long>>? _entries;
    private readonly int _restoresAtStart;

    // The places of the last values before the watch of entries began, and before a snapshot ended it.
    private readonly int _first;
    private int _last;
    private int _commandCount;

    public SimulatedWatches(CheckedNode node, EntryLedger ledger)
    {
        (_node, _ledger, _first, _restoresAtStart) = (node, ledger, node.Machine.Values.Count, node.Machine.Restores);
        _views = node.Node.WatchClusterAsync().GetAsyncEnumerator();
        Rule.Holds(MoveNext(_views), "the events do not begin with the current view");
        if (node.Machine is TypedListMachine typed)
            _commands = typed.WatchAsync().GetAsyncEnumerator();
        else
            _entries = node.Node.Watch().GetAsyncEnumerator();
    }

    /// <summary>Called between the events of a running node. No change may be waiting to be published.</summary>
    public void Follow()
    {
        ClusterEvent view = _node.Node.Member.Events.Current;
        RaftServer server = _node.Node.Member.Replica.Steps.Server!;
        Rule.Holds(
            (view.Role, view.Term, view.Leader) == (server.Role, server.Term, server.Leader)
                && view.Members.SequenceEqual(server.Configuration.Members),
            $"n{_node.Id} has published {view}, but is {server.Role} in term {server.Term} under {server.Leader}");
        _last = _node.HasLoadedSnapshot ? _last : _node.Machine.Values.Count;
        _commandCount = (_node.Machine as TypedListMachine)?.AppliedCount ?? 0;
    }

    /// <summary>Checks what the streams hold, once they have ended.</summary>
    public void End()
    {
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

        if (_commands is not null)
            ((TypedListMachine)_node.Machine).VerifyWatch(ReadAll(_commands), _restoresAtStart, _commandCount);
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
