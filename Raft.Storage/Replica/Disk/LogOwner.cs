using Raft.Storage.Log;

namespace Raft.Storage.Driver;

/// <summary>Identifies a member by its log, for a recovery without its own metadata file.</summary>
internal static class LogOwner
{
    /// <summary>Returns null if the saved identity is right, or no header can be read.</summary>
    public static Metadata? FindUnlessSaved(IDisk disk, string directory, IEnumerable<string> segments, Metadata? saved)
    {
        // If the metadata and the log disagree, the note decides which of them came from another node.
        DurableNote? note = DurableNote.Read(disk, Path.Combine(directory, DurableNote.FileName), 0);
        if (saved is not null && note?.StoreId == saved.StoreId)
            return null;

        Metadata? owner = null;
        foreach (string name in segments)
        {
            if (!SegmentFile.TryReadHeader(disk, Path.Combine(directory, name), out SegmentHeader header))
                continue;

            if (header.ClusterId == saved?.ClusterId && header.NodeId == saved.NodeId)
                return null;

            owner ??= new Metadata(Term: 0, VotedFor: 0, header.NodeId, header.ClusterId, StoreId: 0);
        }

        return owner;
    }
}
