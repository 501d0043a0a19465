using System.Buffers.Binary;

namespace Raft.Storage.Holds;

/// <summary>A member's promise not to apply an entry until a leader has decided on a skip.</summary>
/// <param name="Index">The entry, or 0 if there is no promise.</param>
/// <param name="Term">The term of the poll that asked for it.</param>
/// <param name="Round">Orders the polls of a term. It grows when the leader starts or stops asking.</param>
internal readonly record struct Promise(long Index, long Term, long Round);

/// <summary>A committed skip.</summary>
/// <param name="Part">The entry or command that is skipped.</param>
/// <param name="LoggedAt">The index of the later entry that records the skip.</param>
internal readonly record struct LoggedSkip(EntryPart Part, long LoggedAt);

/// <summary>
/// What a member must know about skips before it replays its log. The file exists only once there has been a promise, a
/// request or a skip to record, and is replaced atomically.
/// </summary>
/// <remarks>
/// Layout: the format (1 byte), the store id, the promise's index, term and round, the position of the requested skip
/// (8 bytes each), whether that is forced (1), the number of skips (4), the position and <c>LoggedAt</c> of each (8
/// each), and a CRC-32C of all that (4). A position is <c>EntryPart.Position</c>, or 0 for none.
/// </remarks>
internal sealed class HoldFile
{
    public const string FileName = "raft.held";

    private const byte Format = 1;
    private const int FixedSize = 1 + (5 * 8) + 1 + 4 + 4;
    private const int SkipSize = 2 * 8;

    private readonly ReplicaFiles _files;

    /// <exception cref="StorageException">The file is damaged.</exception>
    public HoldFile(ReplicaFiles files)
    {
        _files = files;
        if (ReadVerified(Disk, Path) is not { } bytes)
            return;

        ByteReader reader = new(bytes.AsSpan(), 1);
        if (reader.Long() != files.Identity.StoreId)
            return; // left by an earlier member

        Promise = new Promise(reader.Long(), reader.Long(), reader.Long());
        Requested = EntryPart.At(reader.Long());
        IsForced = reader.Byte() != 0;
        for (int count = reader.Count(SkipSize); count > 0; count--)
            Skips.Add(new LoggedSkip(EntryPart.At(reader.Long())!, reader.Long()));
    }

    public Promise Promise { get; set; }

    /// <summary>A skip that the operator has requested while the member was stopped, and that is not decided.</summary>
    public EntryPart? Requested { get; set; }

    /// <summary>
    /// Whether the requested skip goes ahead even if a member is unreachable, or applied the command before a restart.
    /// </summary>
    public bool IsForced { get; set; }

    public List<LoggedSkip> Skips { get; } = [];

    private IDisk Disk => _files.Directory.Disk;

    private string Path => _files.Directory.PathOf(FileName);

    /// <summary>The file's content; null if it does not exist.</summary>
    /// <exception cref="StorageException">The file is damaged, or of a newer format.</exception>
    public static byte[]? ReadVerified(IDisk disk, string path)
    {
        if (!disk.Exists(path))
            return null;

        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        byte[] bytes = new byte[file.Length];
        if (file.Read(bytes, 0) < FixedSize || bytes[0] < Format
            || BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(^4)) != Crc32C.Of(bytes.AsSpan(..^4)))
        {
            throw new LogDamagedException(path, 0, "the record of skipped entries cannot be read.");
        }

        if (bytes[0] > Format)
            throw new FilesRefusedException($"'{path}' has format {bytes[0]}. Start the newer version that wrote it.");

        return bytes;
    }

    /// <summary>Removes what a stopped member's file says about entries that its log has lost.</summary>
    public static void ForgetAfter(ReplicaFiles files, long lastIndex, long snapshotIndex)
    {
        HoldFile file;
        try
        {
            file = new HoldFile(files);
        }
        catch (StorageException)
        {
            return; // the start reports it
        }

        LoggedSkip[] lost = [.. file.Skips.Where(skip => skip.LoggedAt > lastIndex)];
        if (lost.Length == 0 && Math.Max(file.Promise.Index, file.Requested?.Index ?? 0) <= lastIndex)
            return;

        file.Skips.RemoveAll(lost.Contains);
        if (file.Promise.Index > lastIndex)
            file.Promise = default;

        if (file.Requested?.Index > lastIndex)
            file.Requested = null;

        // A new member learns of a skip only from the log, so one whose command remains is requested again.
        EntryPart? remaining = lost.Select(skip => skip.Part)
            .FirstOrDefault(part => part.Index > snapshotIndex && part.Index <= lastIndex);
        if (file.Requested is null)
        {
            file.Requested = remaining;
            file.IsForced = remaining is not null;
        }

        file.Save();
    }

    /// <summary>Makes the present values durable.</summary>
    public void Save()
    {
        byte[] bytes = new byte[FixedSize + (Skips.Count * SkipSize)];
        ByteWriter writer = new ByteWriter(bytes).Put(Format).Put(_files.Identity.StoreId)
            .Put(Promise.Index).Put(Promise.Term).Put(Promise.Round)
            .Put(Requested?.Position ?? 0).Put((byte)(IsForced ? 1 : 0)).Put(Skips.Count);
        foreach (LoggedSkip skip in Skips)
            writer = writer.Put(skip.Part.Position).Put(skip.LoggedAt);

        writer.Put((int)Crc32C.Of(bytes.AsSpan(..^4))).End();
        _files.Directory.Replace(FileName, bytes);
    }
}
