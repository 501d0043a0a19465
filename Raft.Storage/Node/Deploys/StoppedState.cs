using System.Buffers.Binary;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The state that a node had at its last clean stop. It is only compared, and never served, so the file is not synced,
/// and counts as missing if it is damaged.
/// </summary>
/// <remarks>
/// <code>
/// both formats     checksum, format, store id, Last, Build, the number of skipped entries, and their indexes
/// then format 1    the whole state, as release 0.14.0 wrote it
/// or format 2      LogEnd, the length and checksum of the LastStateFile, and the summary
/// </code>
/// </remarks>
/// <param name="Last">The last entry in the state.</param>
/// <param name="Build">Identifies the program's code (<see cref="ProgramBuild"/>).</param>
/// <param name="Skipped">The entries that the operator had skipped.</param>
/// <param name="Summary">What <see cref="IReplayJudge.Summarize"/> returned; null in format 1.</param>
internal sealed record StoppedState(EntryId Last, long Build, long[] Skipped, byte[]? Summary)
{
    private const byte FormatWithState = 1;
    private const byte FormatWithSummary = 2;
    private const int ChecksumSize = sizeof(uint);
    private const int HeaderSize = ChecksumSize + 1 + (4 * sizeof(long)) + sizeof(int);
    private const int ReferencesSize = (3 * sizeof(long)) + sizeof(uint);

    /// <summary>The last entry of the log at the stop. Format 1 lacks it.</summary>
    public EntryId LogEnd { get; init; }

    /// <summary>Opens what <see cref="IReplayJudge.Save"/> wrote. Returns null if that is missing or damaged.</summary>
    public Func<Stream?> OpenState { get; private init; } = static () => null;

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
        byte format = reader.Byte();
        if (format is not (FormatWithState or FormatWithSummary) || reader.Long() != files.Identity.StoreId)
            return null;

        EntryId last = new(reader.Long(), reader.Long());
        long build = reader.Long();
        long[] skipped = new long[reader.Count(sizeof(long))];
        for (int i = 0; i < skipped.Length; i++)
            skipped[i] = reader.Long();

        if (format == FormatWithState)
        {
            int start = bytes.Length - reader.Remaining;
            return new(last, build, skipped, Summary: null)
            {
                OpenState = () => new MemoryStream(bytes, start, bytes.Length - start, writable: false),
            };
        }

        EntryId logEnd = new(reader.Long(), reader.Long());
        LastStateFile state = new(reader.Long(), (uint)reader.Int());
        return new(last, build, skipped, reader.Take(reader.Remaining).ToArray())
        {
            LogEnd = logEnd,
            OpenState = () => state.Open(files),
        };
    }

    /// <param name="files">The node's files.</param>
    /// <param name="state">The file with the whole state; the default if there is none.</param>
    public void Write(ReplicaFiles files, LastStateFile state = default)
    {
        byte[] bytes = new byte[HeaderSize + (Skipped.Length * sizeof(long)) + ReferencesSize + Summary!.Length];
        ByteWriter writer = new ByteWriter(bytes.AsSpan(ChecksumSize))
            .Put(FormatWithSummary).Put(files.Identity.StoreId).Put(Last).Put(Build).Put(Skipped.Length);
        foreach (long index in Skipped)
            writer = writer.Put(index);

        writer.Put(LogEnd).Put(state.Length).Put((int)state.Crc).Put(Summary).End();
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes.AsSpan(ChecksumSize)));
        using IDiskFile file = files.Directory.Disk.Open(PathIn(files), DiskOpen.Create);
        file.Write(bytes, 0);
    }
}
