using Raft.Storage;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// A node's disk as one process sees it: a power cut kills the process, and a killed one changes nothing.
/// </summary>
internal sealed class ProcessDisk(SimulatedProcess process, FaultyDisk disk) : IDisk
{
    /// <summary>The size that the disk reports, which makes a node keep 1 MB in reserve. It limits nothing.</summary>
    public const long Size = 16 << 20;

    private FaultyDisk Alive => process.IsAlive ? disk : throw new PowerCutException();

    public bool Exists(string path) => Alive.Exists(path);

    public void CreateDirectory(string path) => Alive.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => Alive.List(directory);

    public IDiskFile Open(string path, DiskOpen how)
    {
        IDiskFile? file = null;
        Change(() => file = disk.Open(path, how));
        if (how == DiskOpen.ReadWrite)
            process.Synced.OnOpened(path);

        return new OpenFile(this, process, file!);
    }

    public void Rename(string from, string to)
    {
        Change(() => disk.Rename(from, to));
        process.Synced.OnRenamed(from, to);
    }

    public void Delete(string path)
    {
        Change(() => disk.Delete(path));
        process.Synced.OnDeleted(path);
    }

    public void SyncDirectory(string path)
    {
        Change(() => disk.SyncDirectory(path));
        process.Synced.OnDirectorySynced();
    }

    public long FreeBytes(string directory) => disk.FreeBytes(directory);

    public long TotalBytes(string directory) => Size;

    public IDisposable? Lock(string path) => Alive.Lock(path);

    private void Change(Action change)
    {
        _ = Alive;
        try
        {
            change();
        }
        catch (PowerCutException)
        {
            LosePower();
            throw;
        }
    }

    private void LosePower() => process.Machine.OnPowerCut();

    private sealed class OpenFile(ProcessDisk disk, SimulatedProcess owner, IDiskFile file) : IDiskFile
    {
        private long _unsynced;
        private long _lastOffset;

        public string Path => file.Path;

        public long Length => file.Length;

        public int Read(Span<byte> buffer, long offset)
        {
            owner.OnReading(buffer.Length);
            return file.Read(buffer, offset);
        }

        public void Write(ReadOnlySpan<byte> bytes, long offset)
        {
            _ = disk.Alive;
            try
            {
                file.Write(bytes, offset);
                _unsynced += bytes.Length;
                _lastOffset = offset;
            }
            catch (PowerCutException)
            {
                disk.LosePower();
                throw;
            }
        }

        public void Sync()
        {
            owner.OnSyncing(_lastOffset);
            owner.WaitForDisk(_unsynced);
            _unsynced = 0;
            disk.Change(file.Sync);
            owner.Synced.OnSynced(Path);
        }

        public void Dispose() => file.Dispose();
    }
}
