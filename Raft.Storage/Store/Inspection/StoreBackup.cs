using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Loads the state of a store or a dictionary from a backup, without a node.</summary>
internal static class StoreBackup
{
    /// <summary>Returns the state as of the backup's last entry.</summary>
    /// <exception cref="StorageException">The backup is damaged, or is not that of a store.</exception>
    public static StoreState Load(Stream backup)
    {
        RaftSnapshot snapshot = NodeSnapshot.Read(
            backup, "the backup", clusterId: null, out Stream content, out NodeSnapshotContent layout);
        int applicationVersion = NodeSnapshot.ReadVersion(content, layout);
        StreamSlice state = StateMachineSnapshots<long>.ReadTables(
            content, layout, new AppliedProposals(), new TokenResults<long>(format: null));
        try
        {
            ReplicatedStore store = StoreSnapshot.Read(state);
            store.AdvanceTime(snapshot.Time);
            store.State.ApplicationVersion = applicationVersion;
            return store.State;
        }
        catch (Exception exception) when (
            exception is InvalidDataException or EndOfStreamException or ArgumentException or FormatException)
        {
            // The checksum was right, so these bytes are another state machine's.
            throw new StorageException("The backup is not that of a store, or comes from a later release.", exception);
        }
    }
}
