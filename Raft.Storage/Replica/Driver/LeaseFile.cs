using System.Buffers.Binary;

namespace Raft.Storage.Driver;

/// <summary>
/// The longest lease that a member may have granted, which binds it after a restart with other options. Layout: the
/// store id and the lease in ticks (8 bytes each), and a CRC-32C of both (4). Without a lease there is no file.
/// </summary>
internal sealed class LeaseFile(ReplicaFiles files)
{
    public const string FileName = "raft.lease";

    private const int Size = (2 * sizeof(long)) + sizeof(uint);

    private IDisk Disk => files.Directory.Disk;

    private string Path => files.Directory.PathOf(FileName);

    /// <summary>Zero if the file is missing, or was left by an earlier member.</summary>
    /// <exception cref="StorageException">The file is damaged.</exception>
    public TimeSpan Read()
    {
        if (!Disk.Exists(Path))
            return TimeSpan.Zero;

        using IDiskFile file = Disk.Open(Path, DiskOpen.Read);
        byte[] bytes = new byte[Size];
        if (file.Read(bytes, 0) < Size
            || BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(^4)) != Crc32C.Of(bytes.AsSpan(..^4)))
        {
            throw new LogDamagedException(Path, 0, "the record of the granted lease cannot be read");
        }

        ByteReader reader = new(bytes.AsSpan(), 0);
        return reader.Long() == files.Identity.StoreId ? new TimeSpan(reader.Long()) : TimeSpan.Zero;
    }

    /// <summary>Replaces the record atomically and durably.</summary>
    public void Write(TimeSpan lease)
    {
        if (lease == TimeSpan.Zero)
        {
            Disk.Delete(Path);
        }
        else
        {
            byte[] bytes = new byte[Size];
            ByteWriter writer = new ByteWriter(bytes).Put(files.Identity.StoreId).Put(lease.Ticks);
            writer.Put((int)Crc32C.Of(bytes.AsSpan(..^4))).End();
            using (IDiskFile file = Disk.Open(Path + ".tmp", DiskOpen.Create))
            {
                file.Write(bytes, 0);
                file.Sync();
            }

            Disk.Rename(Path + ".tmp", Path);
        }

        Disk.SyncDirectory(files.Path);
    }
}
