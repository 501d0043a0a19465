using Raft.Core;
using Raft.Storage.Disk;

namespace Raft.Storage.Node;

/// <summary>
/// The length and the checksum of the file that has the whole state of the last clean stop. It is apart from
/// <see cref="StoppedState"/>, which is read into one array.
/// </summary>
internal readonly record struct LastStateFile(long Length, uint Crc)
{
    private const int BufferSize = 64 * 1024;

    // The file stays until the next snapshot, so it leaves twice its size for that snapshot and for the log.
    private const int SharesOfFreeSpace = 3;

    /// <summary>Streams a state to the file. After a failure, the file is deleted.</summary>
    /// <exception cref="IOException">The disk has too little space, or has failed.</exception>
    public static LastStateFile Write(ReplicaFiles files, Action<Stream> writeState)
    {
        try
        {
            using IDiskFile file = files.Directory.Disk.Open(PathIn(files), DiskOpen.Create);
            using Sink sink = new(file, limit: files.FreeBytes / SharesOfFreeSpace);
            using (BufferedStream buffered = new(sink, BufferSize))
                writeState(buffered);

            return sink.Written;
        }
        catch
        {
            Delete(files);
            throw;
        }
    }

    public static void Delete(ReplicaFiles files)
    {
        if (files.Directory.Disk.Exists(PathIn(files)))
            files.Directory.Disk.Delete(PathIn(files));
    }

    /// <summary>Null unless the file has this content.</summary>
    public Stream? Open(ReplicaFiles files)
    {
        if (Length == 0 || !files.Directory.Disk.Exists(PathIn(files)))
            return null;

        using Sink found = new(file: null, limit: long.MaxValue);
        using (Stream content = OpenUnchecked(files))
            content.CopyTo(found);

        return found.Written == this ? OpenUnchecked(files) : null;
    }

    private static string PathIn(ReplicaFiles files) => files.Directory.PathOf(ReplicaFiles.LastStateName);

    private static BufferedStream OpenUnchecked(ReplicaFiles files) =>
        new(new DiskFileStream(files.Directory.Disk.Open(PathIn(files), DiskOpen.Read)), BufferSize);

    /// <summary>Measures what it gets, and appends that to the file if there is one.</summary>
    private sealed class Sink(IDiskFile? file, long limit) : StreamBase
    {
        public LastStateFile Written { get; private set; }

        public override bool CanRead => false;

        public override bool CanWrite => true;

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            if (buffer.Length > limit - Written.Length)
                throw new IOException("It would take over a third of the free disk space.");

            file?.Write(buffer, Written.Length);
            Written = new(Written.Length + buffer.Length, Crc32C.Append(Written.Crc, buffer));
        }
    }
}
