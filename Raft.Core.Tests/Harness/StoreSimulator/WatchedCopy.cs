using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A client that keeps a copy of some keys by a watch, and resumes it through all faults.</summary>
/// <param name="node">The node that it watches.</param>
/// <param name="table">The table.</param>
/// <param name="prefix">What the keys begin with.</param>
/// <param name="mayJoin">Whether keys expire in the table, so that the watch may join transactions.</param>
internal sealed class WatchedCopy(SimulatedRaftNode<long> node, string table, string prefix, bool mayJoin)
{
    private readonly SortedDictionary<string, long> _items = new(StringComparer.Ordinal);
    private readonly List<string> _seen = [];
    private SimulatedProcess? _watchedProcess;
    private long? _version;
    private string? _violation;

    public SimulatedRaftNode<long> Node => node;

    /// <summary>Begins or resumes the watch, unless it runs. The node must answer.</summary>
    public void KeepWatching()
    {
        if (_watchedProcess == node.Process)
            return;

        SimulatedProcess process = _watchedProcess = node.Process!;
        _ = node.Launch(store => WatchAsync(store, process));
    }

    /// <summary>The copies at the ends of transactions must be states of the model, in order, up to the last.</summary>
    public void Check(List<StoreModel> states)
    {
        string name = $"the watch of '{table}:{prefix}' at n{node.Id}";
        Rule.Holds(_violation is null, $"{name} {_violation}");
        string[] views = [.. states.Select(state => string.Join(' ', state.Scan(table, prefix)))];
        Rule.Holds((_seen.LastOrDefault() ?? "") == views[^1], $"{name} has not reached the last state");
        if (mayJoin)
        {
            int position = 0;
            foreach (string copy in _seen)
                Rule.Holds((position = Array.IndexOf(views, copy, position)) >= 0, $"{name} shows [{copy}] wrongly");
        }
        else
        {
            // The watch may have begun late, but has missed nothing since.
            string[] seen = WithoutRepetitions(_seen);
            Rule.Holds(WithoutRepetitions(views).AsSpan().EndsWith(seen), $"{name} has skipped or invented a state");
        }

        static string[] WithoutRepetitions(IReadOnlyList<string> all) =>
            [.. all.Where((view, index) => index == 0 || view != all[index - 1])];
    }

    private async Task<bool> WatchAsync(RaftStore store, SimulatedProcess process)
    {
        try
        {
            await foreach (RaftItemChange<long> change in store.WatchAsync(new RaftTable<long>(table), prefix, _version)
                .ConfigureAwait(false))
            {
                OnChange(change);
            }
        }
        catch (RaftWatchEndedException ended) when (process.IsAlive)
        {
            _violation ??= ended.ResumeAfterVersion is null ? $"cannot resume: {ended.Message}" : null;
            _version = ended.ResumeAfterVersion;
        }
        catch (Exception exception) when (process.IsAlive)
        {
            _violation ??= exception is RaftUnavailableException or ObjectDisposedException
                ? null : $"throws {exception}";
        }

        _watchedProcess = null;
        return true;
    }

    private void OnChange(RaftItemChange<long> change)
    {
        _violation ??= change.Version <= _version ? $"repeats version {change.Version}" : null;
        _version = change.Version;
        if (change.IsRemoved)
            _items.Remove(change.Key);
        else
            _items[change.Key] = change.Value;

        if (change.EndsTransaction)
            _seen.Add(string.Join(' ', _items.Select(item => (item.Key, item.Value))));
    }
}
