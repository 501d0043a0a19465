using Raft.Storage.Disk;

namespace Raft.Storage.Digests;

/// <summary>
/// The files that a member writes when it finds that its state differs from the majority's. An empty marker file keeps
/// a restart from putting the wrong state back into service. Copies of the snapshot and the log are kept for diagnosis.
/// The first copies are never replaced: if the majority was wrong, they are all that is left of the data. Later ones
/// go to a second folder and replace each other, so repeated divergence cannot fill the disk.
/// </summary>
internal sealed class DivergenceFiles(RaftReplica replica)
{
    public const string FolderName = "diverged";

    private const string LaterFolderName = "diverged-again";
    private const string StateName = "state-in-memory";
    private const int ChunkSize = 1024 * 1024;
    private const int SnapshotTimeoutMilliseconds = 60_000;

    // The timeout grows with the data, so that it suffices at this speed.
    private const int SlowestBytesPerMillisecond = 10_000;
    private const int PollMilliseconds = 10;

    // Copying requires free space of this many times the combined size of the snapshot and the log. The copies, the
    // exported in-memory state and the leader's snapshot must all fit, and the log must still be able to grow.
    private const int SpaceFactor = 5;

    public string Folder => Files.Directory.PathOf(FolderName);

    /// <summary>The folder for the next copies.</summary>
    public string NextFolder => IsIncomplete ? Folder : Files.Directory.PathOf(LaterFolderName);

    /// <summary>Whether <see cref="Folder"/> lacks copies. The metadata file is copied last.</summary>
    public bool IsIncomplete => !Disk.Exists(Path.Combine(Folder, MetadataFile.FileName));

    public bool IsMarked => Disk.Exists(Files.Directory.PathOf(StateDigests.MarkerFileName));

    private ReplicaFiles Files => replica.Files!;

    private IDisk Disk => Files.Directory.Disk;

    public void Mark() => Files.Directory.CreateMarker(StateDigests.MarkerFileName);

    public void Unmark() => Files.Directory.Delete(StateDigests.MarkerFileName);

    /// <summary>
    /// Copies the snapshot and the log into a folder. Then exports the in-memory state too, because the
    /// fault may exist only in memory. The export also goes into that folder, because a forced recovery needs the
    /// node's own snapshot and log unchanged. Blocks the calling thread.
    /// </summary>
    /// <exception cref="IOException">The copies are incomplete.</exception>
    public void Preserve(string folder)
    {
        if (Files.FreeBytes / SpaceFactor < Files.Snapshots.Size + Files.Log!.FileSize)
            throw new IOException("the disk has too little free space");

        Disk.CreateDirectory(folder);
        foreach (string name in Disk.List(folder))
            Disk.Delete(Path.Combine(folder, name));

        // The metadata file sorts last, so that its presence shows that the others have been copied.
        foreach (string name in Files.DataFileNames().OrderBy(name => name == MetadataFile.FileName))
        {
            using Stream file = new DiskFileStream(Disk.Open(Files.Directory.PathOf(name), DiskOpen.Read));
            Copy(file, Path.Combine(folder, name));
        }

        Disk.SyncDirectory(folder);
        long deadline = Platform.TickCount + SnapshotTimeoutMilliseconds
            + ((Files.Snapshots.Size + Files.Log.FileSize) / SlowestBytesPerMillisecond);
        WaitUntil(() => !replica.Snapshots.IsInProgress, deadline);
        Task<string?> export = replica.Snapshots.ExportAsync(Path.Combine(folder, StateName));
        WaitUntil(() => export.IsCompleted, deadline);
        if (export.Result is { } failure)
            throw new IOException($"no snapshot was taken: {failure}");

        Disk.SyncDirectory(folder);
    }

    private void WaitUntil(Func<bool> condition, long deadline)
    {
        while (!condition())
        {
            if (!replica.IsStarted || Platform.TickCount > deadline)
                throw new IOException("no snapshot was taken in time");

            Platform.Sleep(PollMilliseconds);
        }
    }

    private void Copy(Stream from, string path)
    {
        using IDiskFile to = Disk.Open(path, DiskOpen.Create);
        byte[] chunk = new byte[Math.Clamp(from.Length, 1, ChunkSize)];
        long offset = 0;
        for (int count = from.Read(chunk); count > 0; count = from.Read(chunk))
        {
            if (!replica.IsStarted)
                throw new IOException("the node has stopped");

            to.Write(chunk.AsSpan(0, count), offset);
            offset += count;
        }

        to.Sync();
    }
}
