using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A disk that reports a limited size, of which one directory uses a part.</summary>
internal sealed class LimitedSpaceDisk(long size) : DelegatingDisk(new PosixDisk())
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
            // A file was just deleted, so use the previous measurement.
        }

        return Math.Max(0, TotalBytes(directory) - Volatile.Read(ref _used));
    }
}
