using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>Delegates to another disk. A base class for disks that override a single behaviour.</summary>
internal abstract class DelegatingDisk(IDisk disk) : IDisk
{
    public bool Exists(string path) => disk.Exists(path);

    public void CreateDirectory(string path) => disk.CreateDirectory(path);

    public IReadOnlyList<string> List(string directory) => disk.List(directory);

    public IDiskFile Open(string path, DiskOpen how) => disk.Open(path, how);

    public virtual void Rename(string from, string to) => disk.Rename(from, to);

    public virtual void Delete(string path) => disk.Delete(path);

    public virtual void SyncDirectory(string path) => disk.SyncDirectory(path);

    public virtual long FreeBytes(string directory) => disk.FreeBytes(directory);

    public virtual long TotalBytes(string directory) => disk.TotalBytes(directory);

    public IDisposable? Lock(string path) => disk.Lock(path);
}
