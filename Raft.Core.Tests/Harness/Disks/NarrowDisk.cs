using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A disk that says that it has only so many bytes, of which one directory uses some.</summary>
internal sealed class NarrowDisk(long size) : DiskBeneath(new PosixDisk())
{
    private long _size = size;
    private long _used;

    public void Resize(long bytes) => Volatile.Write(ref _size, bytes);

    public override long TotalBytes(string directory) => Volatile.Read(ref _size);

    public override long FreeBytes(string directory)
    {
        try
        {
            Volatile.Write(ref _used, new DirectoryInfo(directory).EnumerateFiles().Sum(file => file.Length));
        }
        catch (FileNotFoundException)
        {
            // One was just removed: as of the last look, then.
        }

        return Math.Max(0, TotalBytes(directory) - Volatile.Read(ref _used));
    }
}
