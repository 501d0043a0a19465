using System.Runtime.InteropServices;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// A file on a <see cref="FaultyDisk"/>: its visible content, its durable content, and the unsynced changes.
/// </summary>
internal sealed class FaultyFile
{
    private const int Sector = 512;

    private readonly List<(long Offset, byte[] Bytes)> _dirty = [];

    // Lists have spare capacity, so that an append does not copy the whole file.
    private List<byte> _durable = [];
    private List<byte> _seen = [];

    public long Length => _seen.Count;

    /// <summary>The length after a power cut that loses all unsynced changes.</summary>
    public long DurableLength => _durable.Count;

    /// <summary>The content after such a power cut.</summary>
    public ReadOnlySpan<byte> DurableContent => CollectionsMarshal.AsSpan(_durable);

    public bool HasUnsyncedWrites => _dirty.Count > 0;

    public FaultyFile Clone() => new() { _durable = [.. _durable], _seen = [.. _seen] };

    public int Read(Span<byte> buffer, long offset)
    {
        if (offset >= _seen.Count)
            return 0;

        ReadOnlySpan<byte> rest = CollectionsMarshal.AsSpan(_seen)[(int)offset..];
        int count = Math.Min(rest.Length, buffer.Length);
        rest[..count].CopyTo(buffer);
        return count;
    }

    public void Write(ReadOnlySpan<byte> bytes, long offset)
    {
        _dirty.Add((offset, bytes.ToArray()));
        Put(_seen, bytes, offset);
    }

    public void Sync()
    {
        _dirty.ForEach(write => Put(_durable, write.Bytes, write.Offset));
        _dirty.Clear();
    }

    /// <summary>
    /// Models a failed writeback on Linux: the pages are marked clean, so the next sync succeeds without storing them.
    /// </summary>
    public void FailSync() => _dirty.Clear();

    /// <summary>Corrupts the file in a way that no crash could.</summary>
    public void Corrupt(long offset, int mask = 0x55)
    {
        _durable[(int)offset] ^= (byte)mask;
        _seen[(int)offset] ^= (byte)mask;
    }

    public void Replace(byte[] content)
    {
        _dirty.Clear();
        _seen = [.. content];
        _durable = [.. content];
    }

    public byte[] Content() => [.. _seen];

    public void Crash(CrashKind kind, Random random)
    {
        List<byte> left = [.. _durable];
        if (kind is CrashKind.Kept or CrashKind.DataOnly)
        {
            _dirty.ForEach(write => Put(left, write.Bytes, write.Offset));
            Extend(left, _seen.Count);
        }
        else if (kind == CrashKind.Torn)
        {
            foreach ((long offset, byte[] bytes) in _dirty)
            {
                Tear(left, bytes, offset, random);
            }
        }

        _seen = left;
        _durable = [.. left];
        _dirty.Clear();
    }

    private static void Tear(List<byte> left, byte[] bytes, long offset, Random random)
    {
        int keep = random.Next(4); // a quarter of the writes are lost entirely, a quarter kept
        for (long at = offset; keep != 0 && at < offset + bytes.Length;)
        {
            long end = Math.Min((at / Sector * Sector) + Sector, offset + bytes.Length);
            if (keep == 1 || random.Next(2) == 0)
                Put(left, bytes.AsSpan((int)(at - offset), (int)(end - at)), at);

            at = end;
        }
    }

    private static void Put(List<byte> content, ReadOnlySpan<byte> bytes, long offset)
    {
        Extend(content, (int)offset + bytes.Length);
        bytes.CopyTo(CollectionsMarshal.AsSpan(content)[(int)offset..]);
    }

    private static void Extend(List<byte> content, int length)
    {
        int end = content.Count;
        CollectionsMarshal.SetCount(content, Math.Max(end, length));
        CollectionsMarshal.AsSpan(content)[end..].Clear();
    }
}
