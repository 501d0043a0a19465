namespace Raft.Storage.Disk;

/// <summary>A read-only, seekable stream over a file. Disposing the stream closes the file.</summary>
internal sealed class DiskFileStream(IDiskFile file) : StreamBase
{
    public override bool CanSeek => true;

    public override long Length => file.Length;

    public override int Read(Span<byte> buffer)
    {
        int count = file.Read(buffer, Position);
        Position += count;
        return count;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            file.Dispose();

        base.Dispose(disposing);
    }
}
