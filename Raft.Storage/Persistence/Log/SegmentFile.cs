using System.Buffers.Binary;
using System.Text;
using Raft.Storage.Disk;

namespace Raft.Storage.Log;

/// <summary>
/// One file of the log: a header page with the cluster id, node id and sequence number, then records.
/// </summary>
/// <remarks>
/// A segment is created under a temporary name and synced before it is renamed.
/// <para>
/// If a file already has its full size, writing records changes neither its length nor its blocks. Then fdatasync needs
/// no journal commit and takes half the time. Obsolete segments are therefore recycled.
/// </para>
/// <para>
/// A recycled file still contains old records. Each record stores its own position in the log, so readers recognize
/// and ignore the old ones. A client could also have written a value that imitates a record of the new segment. To
/// defeat that, the checksums in a recycled file are seeded with a random salt.
/// </para>
/// <para>
/// If there is no file to recycle, a new one is filled with zeros. Filling doubles the bytes written. So at high write
/// rates the log skips the filling, and lets each new file grow as records are appended.
/// </para>
/// </remarks>
internal sealed class SegmentFile : IDisposable
{
    public const int HeaderSize = 4096;

    /// <summary>The zeros that are written and synced at once.</summary>
    public const int FillChunk = 256 * 1024;

    /// <summary>File name suffix of a segment that is being created.</summary>
    public const string UnfinishedSuffix = ".tmp";

    /// <summary>File name suffix of an obsolete segment that is kept for recycling.</summary>
    public const string SpareSuffix = ".spare";

    // The offsets of the header's little-endian fields, which follow the magic number.
    private const int VersionAt = 8;
    private const int SequenceAt = 12;
    private const int NodeIdAt = 16;
    private const int ClusterIdAt = 20;
    private const int SaltAt = 52;
    private const int CrcAt = 60; // the CRC-32C of the preceding bytes
    private const int UsedHeaderSize = 64;

    private const ulong Magic = 0x0047_4F4C_5446_4152; // "RAFTLOG"
    private const uint UnsaltedVersion = 1;
    private const uint SaltedVersion = 2;

    private static readonly byte[] Zeros = new byte[FillChunk];

    private SegmentFile(uint sequence, uint salt, IDiskFile file)
    {
        Sequence = sequence;
        Salt = salt;
        File = file;
        Length = file.Length;
    }

    public uint Sequence { get; }

    /// <summary>The seed of the records' checksums. It is 0 in a new file, whose unwritten part is all zeros.</summary>
    public uint Salt { get; }

    public IDiskFile File { get; }

    /// <summary>
    /// The file's length, which <c>LogSyncer</c> raises as it extends the file. Writes below it need no more
    /// disk space, except on a copy-on-write file system.
    /// </summary>
    public long Length { get; set; }

    /// <summary>Set once the file is known to be damaged (<see cref="SegmentSet.ReportDamage"/>).</summary>
    public FileDamage? Damage { get; set; }

    public static string NameOf(string logName, uint sequence) => $"{logName}.{sequence:D10}";

    /// <summary>Parses the sequence number from a segment's file name; false for any other name.</summary>
    public static bool TryParseName(string logName, string name, out uint sequence)
    {
        sequence = 0;

        // The log's name is followed by a dot and 10 digits.
        return name.Length == logName.Length + 11
            && name.StartsWith(logName, StringComparison.Ordinal)
            && name[logName.Length] == '.'
            && uint.TryParse(name.AsSpan(logName.Length + 1), System.Globalization.NumberStyles.None, null,
                out sequence)
            && sequence > 0;
    }

    public static string[] NamesIn(DataDirectory directory, string logName) =>
    [
        .. directory.Disk.List(directory.Path).Where(name => TryParseName(logName, name, out _))
            .Order(StringComparer.Ordinal),
    ];

    /// <summary>Creates a segment file durably, filled with zeros to its full size.</summary>
    public static SegmentFile Create(DataDirectory directory, RaftLogOptions options, uint sequence)
    {
        using Unfinished file = new(directory, options, sequence);
        file.FillTo(options.BytesOf(sequence));
        return file.Finish();
    }

    /// <summary>
    /// Recycles an obsolete segment as a new one. Its earlier rename to <see cref="SpareSuffix"/> must already be
    /// durable.
    /// </summary>
    public static SegmentFile Recycle(DataDirectory directory, RaftLogOptions options, uint sequence, string spare)
    {
        Invariant.Check(spare.EndsWith(SpareSuffix, StringComparison.Ordinal), "only a spare file is overwritten");
        uint salt = (uint)Platform.RandomInt32(1, int.MaxValue);
        using (IDiskFile file = directory.Disk.Open(spare, DiskOpen.ReadWrite))
            WriteHeader(file, options, sequence, salt);

        return RenameAndOpen(directory, spare, directory.PathOf(NameOf(options.FileName, sequence)), sequence, salt);
    }

    /// <summary>Opens a segment and validates its header.</summary>
    /// <param name="disk">The file system.</param>
    /// <param name="path">The segment's path.</param>
    /// <param name="sequence">The sequence number in the file name, which the header must match.</param>
    /// <param name="options">Cluster and node to expect; null to accept any.</param>
    /// <param name="how">Read-only or read-write.</param>
    public static SegmentFile Open(IDisk disk, string path, uint sequence, RaftLogOptions? options, DiskOpen how)
    {
        IDiskFile file = disk.Open(path, how);
        try
        {
            SegmentHeader header = ReadHeader(file);
            if (options is not null && (header.ClusterId != options.ClusterId || header.NodeId != options.NodeId))
            {
                throw new ForeignFileException(
                    path, Owner(header.ClusterId, header.NodeId), Owner(options.ClusterId, options.NodeId));
            }

            if (header.Sequence != sequence)
                throw new LogDamagedException(path, 0, $"its header says that it is segment {header.Sequence}.");

            return new SegmentFile(sequence, header.Salt, file);
        }
        catch
        {
            file.Dispose();
            throw;
        }

        static string Owner(string cluster, int node) => $"node {node} of cluster '{cluster}'";
    }

    public static bool TryReadHeader(IDisk disk, string path, out SegmentHeader header)
    {
        try
        {
            using IDiskFile file = disk.Open(path, DiskOpen.Read);
            header = ReadHeader(file);
            return true;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or StorageException)
        {
            header = default;
            return false;
        }
    }

    /// <summary>Whether nothing was written after the header, which may itself be missing.</summary>
    public static bool IsEmpty(IDisk disk, string path, uint sequence)
    {
        uint salt = TryReadHeader(disk, path, out SegmentHeader header) ? header.Salt : 0;
        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        return !new RecordReader(file, sequence, salt).HasContent(HeaderSize);
    }

    public static SegmentHeader ReadHeader(IDiskFile file)
    {
        Span<byte> header = stackalloc byte[UsedHeaderSize];
        if (file.Read(header, 0) < UsedHeaderSize
            || BinaryPrimitives.ReadUInt64LittleEndian(header) != Magic
            || BinaryPrimitives.ReadUInt32LittleEndian(header[CrcAt..]) != Crc32C.Of(header[..CrcAt]))
        {
            throw new LogDamagedException(file.Path, 0, "the header of the file cannot be read.");
        }

        uint version = BinaryPrimitives.ReadUInt32LittleEndian(header[VersionAt..]);
        if (version is not (UnsaltedVersion or SaltedVersion))
        {
            throw new FilesRefusedException(
                $"'{file.Path}' has format {version}; this program reads formats 1 and 2. "
                + "Start the newer version that wrote it.");
        }

        return new SegmentHeader(
            BinaryPrimitives.ReadUInt32LittleEndian(header[SequenceAt..]),
            BinaryPrimitives.ReadInt32LittleEndian(header[NodeIdAt..]),
            Encoding.ASCII.GetString(header[ClusterIdAt..SaltAt].TrimEnd((byte)0)),
            BinaryPrimitives.ReadUInt32LittleEndian(header[SaltAt..]));
    }

    /// <summary>Zeroes the file from an offset to its end, skipping ranges that are already zero.</summary>
    public void Clear(long offset)
    {
        byte[] buffer = new byte[64 * 1024];
        int count;
        for (; (count = File.Read(buffer, offset)) > 0; offset += count)
        {
            if (buffer.AsSpan(0, count).ContainsAnyExcept((byte)0))
            {
                buffer.AsSpan(0, count).Clear();
                File.Write(buffer.AsSpan(0, count), offset);
            }
        }
    }

    public void Dispose() => File.Dispose();

    private static SegmentFile RenameAndOpen(
        DataDirectory directory, string from, string path, uint sequence, uint salt)
    {
        directory.Disk.Rename(from, path);
        directory.Disk.SyncDirectory(directory.Path);
        return new SegmentFile(sequence, salt, directory.Disk.Open(path, DiskOpen.ReadWrite));
    }

    private static void WriteHeader(IDiskFile file, RaftLogOptions options, uint sequence, uint salt)
    {
        Span<byte> header = stackalloc byte[UsedHeaderSize];
        header.Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(header, Magic);
        BinaryPrimitives.WriteUInt32LittleEndian(header[VersionAt..], salt == 0 ? UnsaltedVersion : SaltedVersion);
        BinaryPrimitives.WriteUInt32LittleEndian(header[SequenceAt..], sequence);
        BinaryPrimitives.WriteInt32LittleEndian(header[NodeIdAt..], options.NodeId);
        Encoding.ASCII.GetBytes(options.ClusterId, header[ClusterIdAt..SaltAt]);
        BinaryPrimitives.WriteUInt32LittleEndian(header[SaltAt..], salt);
        BinaryPrimitives.WriteUInt32LittleEndian(header[CrcAt..], Crc32C.Of(header[..CrcAt]));
        file.Write(header, 0);
        file.Sync();
    }

    /// <summary>A segment under its temporary name, which is being filled with zeros.</summary>
    internal sealed class Unfinished(DataDirectory directory, RaftLogOptions options, uint sequence) : IDisposable
    {
        private readonly string _path = directory.PathOf(NameOf(options.FileName, sequence));
        private IDiskFile? _file;
        private long _filled;

        public void FillTo(long length)
        {
            _file ??= directory.Disk.Open(_path + UnfinishedSuffix, DiskOpen.Create);
            while (_filled < length)
            {
                int count = (int)Math.Min(FillChunk, length - _filled);
                _file.Write(Zeros.AsSpan(0, count), _filled);
                _file.Sync(); // in pieces, so that the log's own fdatasync never queues behind the whole file
                _filled += count;
            }
        }

        /// <summary>Makes the file a segment, however far it is filled.</summary>
        public SegmentFile Finish()
        {
            FillTo(HeaderSize);
            WriteHeader(_file!, options, sequence, salt: 0);
            Dispose();
            return RenameAndOpen(directory, _path + UnfinishedSuffix, _path, sequence, salt: 0);
        }

        public void Dispose() => Interlocked.Exchange(ref _file, null)?.Dispose();
    }
}

/// <summary>The fields of a segment's header.</summary>
internal readonly record struct SegmentHeader(uint Sequence, int NodeId, string ClusterId, uint Salt);
