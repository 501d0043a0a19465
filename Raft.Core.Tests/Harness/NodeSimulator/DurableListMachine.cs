using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A <see cref="ListMachine"/> whose commits survive the process, though not always a power cut.</summary>
internal sealed class DurableListMachine : ListMachine, IDurableStateMachine<long>
{
    private const string FileName = "values";

    private readonly List<(string Checkpoint, long[] Values)> _commits;

    /// <param name="node">The id of the node.</param>
    /// <param name="ledger">Checks what is applied.</param>
    /// <param name="commits">The database: its latest commits, of which a power cut may undo any number.</param>
    public DurableListMachine(int node, EntryLedger ledger, List<(string Checkpoint, long[] Values)> commits)
        : base(node, ledger)
    {
        _commits = commits;
        Stored.AddRange(commits.Count > 0 ? commits[^1].Values : []);
    }

    public string? ReadCheckpoint() => _commits.Count > 0 ? _commits[^1].Checkpoint : null;

    public void Commit(string checkpoint)
    {
        const int unsynced = 40;
        _commits.Add((checkpoint, [.. Stored]));
        if (_commits.Count > unsynced)
            _commits.RemoveAt(0);
    }

    public void SaveFiles(string directory)
    {
        using FileStream file = File.Create(Path.Combine(directory, FileName));
        Save(file);
    }

    public void RestoreFiles(string directory)
    {
        using FileStream file = File.OpenRead(Path.Combine(directory, FileName));
        Restore(file);
    }
}
