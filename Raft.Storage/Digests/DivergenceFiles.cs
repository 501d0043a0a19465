namespace Raft.Storage.LowLevel;

/// <summary>
/// The files that a member writes when its state differs from the majority's: an empty marker file, so that a restart
/// does not put the wrong state back into service, and copies of its files for diagnosis. There is one set of copies,
/// so repeated divergence cannot fill the disk.
/// </summary>
internal sealed class DivergenceFiles(RaftReplica replica)
{
    private const string FolderName = "diverged";
    private const string StateName = "state-in-memory";
    private const int ChunkSize = 1024 * 1024;
    private const int SnapshotTimeoutMilliseconds = 60_000;
    private const int PollMilliseconds = 10;

    // Copying needs this many times the size of the snapshot and the log as free space: the copies, the saved state
    // and the leader's snapshot must all fit, and the log must still be able to grow.
    private const int SpaceFactor = 5;

    public string Folder => Files.Directory.PathOf(FolderName);

    public bool IsMarked => Disk.Exists(Marker);

    private ReplicaFiles Files => replica.Files!;

    private IDisk Disk => Files.Directory.Disk;

    private string Marker => Files.Directory.PathOf(StateDigests.MarkerFileName);

    public void Mark()
    {
        if (!IsMarked)
            Disk.Open(Marker, DiskOpen.Create).Dispose();

        Disk.SyncDirectory(Files.Path);
    }

    public void Unmark()
    {
        if (IsMarked)
            Disk.Delete(Marker);

        Disk.SyncDirectory(Files.Path);
    }

    /// <summary>
    /// Copies the snapshot and the log. Then saves the state in memory beside the copies, because the fault may exist
    /// only there; a forced recovery needs the node's own snapshot and log unchanged. Blocks the calling thread.
    /// </summary>
    /// <exception cref="IOException">The copies are incomplete.</exception>
    public void Preserve()
    {
        Disk.CreateDirectory(Folder);
        foreach (string name in Disk.List(Folder))
            Disk.Delete(Path.Combine(Folder, name));

        if (Files.FreeBytes / SpaceFactor < Files.Snapshots.Size + Files.Log!.FileSize)
            throw new IOException("the disk has too little free space");

        foreach (string name in Files.DataFileNames())
        {
            using Stream file = new DiskFileStream(Disk.Open(Files.Directory.PathOf(name), DiskOpen.Read));
            Copy(file, name);
        }

        long deadline = Platform.TickCount + SnapshotTimeoutMilliseconds;
        WaitUntil(() => !replica.Snapshots.IsInProgress, deadline);
        Task<string?> taking = replica.Snapshots.ExportAsync(Path.Combine(Folder, StateName));
        WaitUntil(() => taking.IsCompleted, deadline);
        if (taking.Result is { } failure)
            throw new IOException($"no snapshot was taken: {failure}");

        Disk.SyncDirectory(Folder);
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

    private void Copy(Stream from, string name)
    {
        using IDiskFile to = Disk.Open(Path.Combine(Folder, name), DiskOpen.Create);
        byte[] chunk = new byte[Math.Clamp(from.Length, 1, ChunkSize)];
        long offset = 0;
        for (int count; (count = from.Read(chunk)) > 0; offset += count)
        {
            if (!replica.IsStarted)
                throw new IOException("the node has stopped");

            to.Write(chunk.AsSpan(0, count), offset);
        }

        to.Sync();
    }
}
