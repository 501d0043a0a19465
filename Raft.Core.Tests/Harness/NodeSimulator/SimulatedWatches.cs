using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Watches the cluster and the typed commands for one incarnation of a process. The streams are read only after they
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
            ((TypedListMachine)_node.Machine).VerifyWatch(ReadCommands(_commands), restoresAtStart);
    }

    private static List<AppliedCommand<ListCommand, long>> ReadCommands(
        IAsyncEnumerator<AppliedCommand<ListCommand, long>> stream)
    {
        List<AppliedCommand<ListCommand, long>> commands = [];
        try
        {
            while (MoveNext(stream))
                commands.Add(stream.Current);
        }
        catch (RaftWatchEndedException)
        {
            return commands;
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
