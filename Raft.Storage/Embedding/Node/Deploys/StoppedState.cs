using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The state that a node had at its last clean stop. It is only compared, and never served, so the file is not synced,
/// and counts as missing if it is damaged.
/// </summary>
/// <param name="Last">The last entry in the state.</param>
/// <param name="Build">Identifies the program's code (<see cref="ProgramBuild"/>).</param>
/// <param name="Skipped">The entries that the operator had skipped.</param>
/// <param name="State">What <see cref="IReplayJudge.TrySave"/> wrote.</param>
internal sealed record StoppedState(EntryId Last, long Build, long[] Skipped, ArraySegment<byte> State)
{
    private const byte Format = 1;
    private const int ChecksumSize = sizeof(uint);

    // Checksum, format, store id, term, index, build, and the number of skipped entries.
    private const int HeaderSize = ChecksumSize + 1 + (4 * sizeof(long)) + sizeof(int);

    public static string PathIn(ReplicaFiles files) => files.Directory.PathOf(ReplicaFiles.StoppedName);

    /// <summary>Null if the file is missing or damaged, or comes from another directory or a later release.</summary>
    public static StoppedState? Read(ReplicaFiles files)
    {
        if (!files.Directory.Disk.Exists(PathIn(files)))
            return null;

        using IDiskFile file = files.Directory.Disk.Open(PathIn(files), DiskOpen.Read);
        byte[] bytes = new byte[file.Length];
        bool isIntact = file.Read(bytes, 0) >= HeaderSize
            && BinaryPrimitives.ReadUInt32LittleEndian(bytes) == Crc32C.Of(bytes.AsSpan(ChecksumSize));
        if (!isIntact)
            return null;

        ByteReader reader = new(bytes, ChecksumSize);
        if (reader.Byte() != Format || reader.Long() != files.Identity.StoreId)
            return null;

        EntryId last = new(reader.Long(), reader.Long());
        long build = reader.Long();
        long[] skipped = new long[reader.Count(sizeof(long))];
        for (int i = 0; i < skipped.Length; i++)
            skipped[i] = reader.Long();

        int stateAt = HeaderSize + (skipped.Length * sizeof(long));
        return new StoppedState(last, build, skipped, new ArraySegment<byte>(bytes)[stateAt..]);
    }

    public void Write(ReplicaFiles files)
    {
        byte[] bytes = new byte[HeaderSize + (Skipped.Length * sizeof(long)) + State.Count];
        ByteWriter writer = new ByteWriter(bytes.AsSpan(ChecksumSize))
            .Put(Format).Put(files.Identity.StoreId).Put(Last).Put(Build).Put(Skipped.Length);
        foreach (long index in Skipped)
            writer = writer.Put(index);

        writer.Put(State.AsSpan()).End();
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes.AsSpan(ChecksumSize)));
        using IDiskFile file = files.Directory.Disk.Open(PathIn(files), DiskOpen.Create);
        file.Write(bytes, 0);
    }
}
