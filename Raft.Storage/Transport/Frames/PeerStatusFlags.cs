namespace Raft.Storage.Links;

/// <summary>
/// The status that a follower reports with each append reply. The values are part of the wire format.
/// </summary>
[Flags]
internal enum PeerStatusFlags : long
{
    None = 0,

    DiskIsFull = 1,

    /// <summary>The node is saving a snapshot, or asks for permission to.</summary>
    WantsToSave = 2,
}
