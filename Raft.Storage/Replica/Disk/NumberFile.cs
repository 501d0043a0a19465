using System.Buffers.Binary;

namespace Raft.Storage.Driver;

/// <summary>
/// A file with one number that a member must still honor after a restart with other options, such as the length of the
/// leases that it has granted. Layout: the store id and the number (8 bytes each), and a CRC-32C of both (4). The
/// number 0 is stored by deleting the file.
/// </summary>
/// <param name="files">The member's files.</param>
/// <param name="name">The name of the file.</param>
/// <param name="subject">What the number is, for messages.</param>
internal sealed class NumberFile(ReplicaFiles files, string name, string subject)
{
    private const int Size = (2 * sizeof(long)) + sizeof(uint);

    public static byte[]? ReadVerified(IDisk disk, string path, string subject)
    {
        if (!disk.Exists(path))
            return null;

        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        byte[] bytes = new byte[Size];
        if (file.Read(bytes, 0) < Size
            || BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(^4)) != Crc32C.Of(bytes.AsSpan(..^4)))
        {
            throw new LogDamagedException(path, 0, $"the record of {subject} cannot be read.");
        }

        return bytes;
    }

    /// <summary>0 if the file is missing, or was left by an earlier member.</summary>
    /// <exception cref="LogDamagedException">The file is damaged.</exception>
    public long Read()
    {
        if (ReadVerified(files.Directory.Disk, files.Directory.PathOf(name), subject) is not { } bytes)
            return 0;

        ByteReader reader = new(bytes.AsSpan(), 0);
        long storeId = reader.Long();
        return storeId == files.Identity.StoreId ? reader.Long() : 0;
    }

    /// <summary>Replaces the record atomically and durably.</summary>
    public void Write(long number)
    {
        if (number == 0)
        {
            files.Directory.Delete(name);
            return;
        }

        byte[] bytes = new byte[Size];
        ByteWriter writer = new ByteWriter(bytes).Put(files.Identity.StoreId).Put(number);
        writer.Put((int)Crc32C.Of(bytes.AsSpan(..^4))).End();
        files.Directory.Replace(name, bytes);
    }
}
