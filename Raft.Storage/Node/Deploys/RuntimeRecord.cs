using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Records the major version of .NET on which a node has last applied its log.</summary>
/// <remarks>
/// Release 0.14.0 ran on .NET 10, and neither writes nor deletes the record. While a rollback to it was possible,
/// release 0.15.0 wrote a record that counts only beside a marker, which 0.14.0 deletes at each start.
/// </remarks>
/// <param name="Runtime">The major version.</param>
/// <param name="IsFinal">Whether it counts without the marker.</param>
internal readonly record struct RuntimeRecord(int Runtime, bool IsFinal)
{
    /// <summary>The runtime of the releases that keep no record.</summary>
    public const int Unrecorded = 10;

    private const int FirstRecorded = 11;
    private const int LastProtocolWithoutRecord = 9;

    // The two fields, and a CRC-32C of them.
    private const int Size = sizeof(int) + 1 + sizeof(uint);

    public static int ReadRuntime(ReplicaFiles files)
    {
        RuntimeRecord? saved = Read(files);
        bool isCurrent = saved?.IsFinal == true || ExcludesRollback(files) || HasMarker(files);
        return isCurrent ? saved?.Runtime ?? FirstRecorded : Unrecorded;
    }

    /// <summary>Durably records a runtime. Writes nothing if that is recorded already.</summary>
    public static void WriteRuntime(ReplicaFiles files, int runtime)
    {
        RuntimeRecord record = new(runtime, IsFinal: true);
        if (record != Read(files))
            files.Directory.Replace(ReplicaFiles.RuntimeName, record.Encode());

        if (HasMarker(files))
            files.Directory.Delete(ReplicaFiles.RuntimeMarkerName);
    }

    /// <summary>Null if the file is missing or damaged.</summary>
    public static RuntimeRecord? Read(ReplicaFiles files)
    {
        string path = files.Directory.PathOf(ReplicaFiles.RuntimeName);
        byte[] bytes = new byte[Size];
        try
        {
            if (!files.Directory.Disk.Exists(path))
                return null;

            using IDiskFile file = files.Directory.Disk.Open(path, DiskOpen.Read);
            file.Read(bytes, 0);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }

        ByteReader reader = new(bytes.AsSpan(), 0);
        RuntimeRecord record = new(reader.Int(), reader.Byte() != 0);
        return record.Encode().AsSpan().SequenceEqual(bytes) ? record : null;
    }

    private static bool ExcludesRollback(ReplicaFiles files) =>
        files.Identity.RequiredProtocol > LastProtocolWithoutRecord;

    private static bool HasMarker(ReplicaFiles files) =>
        files.Directory.Disk.Exists(files.Directory.PathOf(ReplicaFiles.RuntimeMarkerName));

    private byte[] Encode()
    {
        byte[] bytes = new byte[Size];
        new ByteWriter(bytes.AsSpan(..^sizeof(uint))).Put(Runtime).Put((byte)(IsFinal ? 1 : 0)).End();
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(^sizeof(uint)), Crc32C.Of(bytes.AsSpan(..^sizeof(uint))));
        return bytes;
    }
}
