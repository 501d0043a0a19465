using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Log;

namespace Raft.Storage.Node;

/// <summary>Rebuilds a metadata file that is missing, damaged or another node's from the remaining files.</summary>
internal static class MetadataRepair
{
    /// <returns>A description of the loss; null if the file was left as it is.</returns>
    public static string? Run(DataDirectory directory, RaftNodeOptions options)
    {
        IDisk disk = directory.Disk;
        string path = directory.PathOf(MetadataFile.FileName);
        string[] segments = SegmentFile.NamesIn(directory, RaftNodeOptions.LogName);
        if (LogOwner.FindUnlessSaved(disk, directory.Path, segments, ReadSaved(directory)) is not { } owner)
            return null;

        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(directory, owner.ClusterId);
        LogRecovery? log = InspectLog(directory);
        DurableNote note = DurableNote.Read(disk, directory.PathOf(DurableNote.FileName), 0) ?? default;
        ClusterConfiguration? members =
            log?.LatestConfigurationAfter(snapshot.Last.Index) ?? snapshot.Intact?.Configuration;

        // The checkpoint of a database is valid only with the former store id.
        long[] storeIds = [members?.Find(owner.NodeId)?.StoreId ?? 0, note.StoreId];
        long term = Math.Max(note.Term, Math.Max(snapshot.Last.Term, log?.Entries.Last.Term ?? 0));
        if (disk.Exists(path))
            disk.Rename(path, $"{path}.{SurvivorRepair.AsideSuffix}");

        using MetadataFile file = MetadataFile.Open(directory);
        file.Save(owner with
        {
            Term = term,
            VotedFor = note.Term == term ? note.VotedFor : 0,
            StoreId = storeIds.FirstOrDefault(id => id != 0, file.Current.StoreId),
            RequiredProtocol = options.MaxProtocol, // a sole member would soon require it anyway
        });
        return $"'{path}' was missing, damaged or another node's, so the node's latest vote may be lost.";
    }

    /// <summary>Null unless the file is readable and has an identity.</summary>
    public static Metadata? ReadSaved(DataDirectory directory)
    {
        IDisk disk = directory.Disk;
        string path = directory.PathOf(MetadataFile.FileName);
        try
        {
            Metadata? saved = disk.Exists(path) ? MetadataFile.Inspect(disk, path).Current : null;
            return saved is { ClusterId.Length: > 0 } ? saved : null;
        }
        catch (LogDamagedException)
        {
            return null;
        }
    }

    public static LogRecovery? InspectLog(DataDirectory directory)
    {
        try
        {
            return LogRecovery.Inspect(directory.Disk, directory.Path, RaftNodeOptions.LogName);
        }
        catch (StorageException damage) when (damage is LogDamagedException or ForeignFileException)
        {
            return null;
        }
    }
}
