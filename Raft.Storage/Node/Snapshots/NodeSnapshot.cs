using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The file format of a <see cref="RaftNode{TResult}"/>'s snapshots. Raft's metadata, the state and a checksum share
/// one file, so that no crash can separate them.
/// </summary>
/// <remarks>
/// The file holds, in this order and little-endian:
/// <list type="number">
/// <item>A magic number (8 bytes). Its first digit says which <see cref="NodeSnapshotContent"/> the file has.</item>
/// <item>The cluster id (32 bytes).</item>
/// <item>The last entry's term, index and time (8 bytes each).</item>
/// <item>The length of the membership configuration (4 bytes), and the configuration.</item>
/// <item>The content: application version and deduplication tables, if any, and the state machine's bytes.</item>
/// <item>The first 8 bytes of the SHA-256 of everything before.</item>
/// </list>
/// </remarks>
internal static class NodeSnapshot
{
    private const ulong BaseMagic = 0x3130_504E_5354_4652; // "RFTSNP01"; the NodeSnapshotContent is added to the "0"
    private const int DigitShift = 48; // the "0" is the seventh byte
    private const int MagicSize = 8;
    private const int HeaderSize = MagicSize + Metadata.MaxClusterIdLength + (3 * 8) + 4;
    private const int ChecksumSize = 8;
    private const int BufferSize = 64 * 1024;

    /// <summary>Writes a snapshot, and returns its checksum.</summary>
    public static ulong Write(Stream file, string clusterId, StateCopy copy)
    {
        byte[] members = copy.Members.Encode();
        byte[] head = new byte[HeaderSize];
        ulong magic = BaseMagic + ((ulong)copy.Content << DigitShift);
        byte[] paddedId = Encoding.ASCII.GetBytes(clusterId.PadRight(Metadata.MaxClusterIdLength));
        new ByteWriter(head).Put((long)magic).Put(paddedId).Put(copy.Last).Put(copy.Time).Put(members.Length).End();

        using SHA256 hash = SHA256.Create();
        using (CryptoStream hashed = new(file, hash, CryptoStreamMode.Write, leaveOpen: true))
        {
            hashed.Write(head);
            hashed.Write(members);
            copy.Write(hashed);
        }

        byte[] checksum = hash.Hash![..ChecksumSize];
        file.Write(checksum);
        return BinaryPrimitives.ReadUInt64LittleEndian(checksum);
    }

    /// <summary>Verifies a snapshot's checksum, and reads its metadata.</summary>
    /// <param name="file">The file.</param>
    /// <param name="path">Its name, for messages.</param>
    /// <param name="clusterId">The cluster that it must belong to; null for any.</param>
    /// <param name="state">A stream over the content, which follows the metadata.</param>
    /// <param name="content">Which tables precede the state machine's bytes in that stream.</param>
    /// <exception cref="StorageException">The file is damaged, or belongs to another cluster.</exception>
    public static RaftSnapshot Read(
        Stream file, string path, string? clusterId, out Stream state, out NodeSnapshotContent content)
    {
        if (file.Length < HeaderSize + ChecksumSize)
            throw new SnapshotDamagedException(path, "is too short");

        byte[] head = new byte[HeaderSize];
        file.Position = 0;
        file.ReadExactly(head);

        // A valid magic number differs from BaseMagic only in the digit that encodes the content.
        ulong magicDifference = BinaryPrimitives.ReadUInt64LittleEndian(head) - BaseMagic;
        content = (NodeSnapshotContent)(magicDifference >> DigitShift);
        bool isKnown = magicDifference == (ulong)content << DigitShift && Enum.IsDefined(content);
        bool hasValidChecksum = MatchesChecksum(file, out byte[] stored);
        if (!isKnown && hasValidChecksum)
            throw new FilesRefusedException($"'{path}' has an unknown format. Start the newer version that wrote it.");

        if (!isKnown)
            throw new SnapshotDamagedException(path, "is not a snapshot of a RaftNode, or comes from a newer version");

        if (!hasValidChecksum)
            throw new SnapshotDamagedException(path, "does not have the content that was written");

        string? found = ReadClusterId(file);
        if (clusterId is not null && found != clusterId)
            throw new ForeignFileException(path, $"cluster '{found}'", $"a node of cluster '{clusterId}'");

        ReadOnlySpan<byte> fields = head.AsSpan(MagicSize + Metadata.MaxClusterIdLength);
        EntryId last = new(
            BinaryPrimitives.ReadInt64LittleEndian(fields), BinaryPrimitives.ReadInt64LittleEndian(fields[8..]));
        long time = BinaryPrimitives.ReadInt64LittleEndian(fields[16..]);
        byte[] members = new byte[BinaryPrimitives.ReadInt32LittleEndian(fields[24..])];
        file.Position = HeaderSize;
        file.ReadExactly(members);
        long start = HeaderSize + members.Length;
        state = ReadFrom(file, start);
        SnapshotId id = new(last, file.Length, BinaryPrimitives.ReadUInt64LittleEndian(stored));
        return new RaftSnapshot(id, time, ClusterConfiguration.Decode(members));
    }

    /// <summary>Null if the snapshot was written outside a cluster.</summary>
    public static string? ReadClusterId(Stream file)
    {
        Span<byte> padded = stackalloc byte[Metadata.MaxClusterIdLength];
        file.Position = MagicSize;
        file.ReadExactly(padded);
        return Encoding.ASCII.GetString(padded).TrimEnd() is { Length: > 0 } id ? id : null;
    }

    /// <summary>Reads the application version from the start of the content.</summary>
    public static int ReadVersion(Stream state, NodeSnapshotContent content) =>
        content >= NodeSnapshotContent.VersionProposalsResultsAndState ? ReadNumber(state) : 0;

    public static int ReadNumber(Stream from)
    {
        Span<byte> bytes = stackalloc byte[sizeof(int)];
        from.ReadExactly(bytes);
        return BinaryPrimitives.ReadInt32LittleEndian(bytes);
    }

    public static void WriteNumber(Stream to, int number)
    {
        Span<byte> bytes = stackalloc byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, number);
        to.Write(bytes);
    }

    private static bool MatchesChecksum(Stream file, out byte[] stored)
    {
        stored = new byte[ChecksumSize];
        file.Position = file.Length - ChecksumSize;
        file.ReadExactly(stored);
        return SHA256.HashData(ReadFrom(file, 0)).AsSpan(0, ChecksumSize).SequenceEqual(stored);
    }

    /// <summary>The bytes up to the checksum. They are buffered, because state machines read field by field.</summary>
    private static BufferedStream ReadFrom(Stream file, long start) =>
        new(new StreamSlice(file, start, file.Length - ChecksumSize - start), BufferSize);
}
