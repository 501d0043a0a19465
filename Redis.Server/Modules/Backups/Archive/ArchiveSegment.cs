using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// One file of the log archive, which serves point-in-time recovery: consecutive committed entries of one Raft group.
/// </summary>
/// <remarks>
/// Layout: "RAFTARCH", the format (1 byte), the group's id (length-prefixed), and the term, index and timestamp of the
/// preceding entry (8 bytes each, little-endian). Then, for each entry: its type (1 byte); the term delta, the
/// timestamp delta and the payload length (each 7-bit encoded); and the payload. The file ends with the SHA-256 of all
/// bytes before it.
/// </remarks>
internal sealed class ArchiveSegment : IDisposable
{
    private const byte Format = 1;

    private readonly MemoryStream _bytes = new();
    private readonly BinaryWriter _writer;
    private long _firstTime;

    /// <summary>Begins an empty segment that continues after an entry.</summary>
    public ArchiveSegment(string groupId, LogPoint previous)
    {
        GroupId = groupId;
        Previous = previous;
        Last = previous;
        _writer = new BinaryWriter(_bytes);
        _writer.Write(Magic);
        _writer.Write(Format);
        _writer.Write(groupId);
        _writer.Write(previous.Id.Term);
        _writer.Write(previous.Index);
        _writer.Write(previous.Time);
    }

    public string GroupId { get; }

    /// <summary>The id and timestamp of the entry before the segment's first.</summary>
    public LogPoint Previous { get; }

    /// <summary>The last entry added; equal to <see cref="Previous"/> while the segment is empty.</summary>
    public LogPoint Last { get; private set; }

    public long Length => _bytes.Length;

    private static ReadOnlySpan<byte> Magic => "RAFTARCH"u8;

    /// <summary>Reads a whole segment. Nothing is decoded before the checksum has been verified.</summary>
    /// <exception cref="InvalidDataException">It is truncated, corrupt, or of a later format.</exception>
    public static LogExcerpt Read(Stream input)
    {
        using MemoryStream file = new();
        input.CopyTo(file);
        byte[] bytes = file.GetBuffer();
        int length = (int)file.Length - SHA256.HashSizeInBytes;
        if (length <= Magic.Length || !bytes.AsSpan().StartsWith(Magic) || !IsFollowedByHash(bytes, length))
            throw new InvalidDataException("it is damaged: its checksum does not match");

        if (bytes[Magic.Length] != Format)
            throw new InvalidDataException("a later version wrote it");

        using BinaryReader reader = new(file, Encoding.UTF8);
        file.SetLength(length);
        file.Position = Magic.Length + 1;
        string groupId = reader.ReadString();
        LogPoint previous = new(new EntryId(reader.ReadInt64(), reader.ReadInt64()), reader.ReadInt64());
        return new LogExcerpt(groupId, previous.Id, previous.Time, Decode(bytes, (int)file.Position, length, previous))
        {
            Size = bytes.Length,
        };
    }

    /// <summary>
    /// Whether a log that begins with these entries may lack imported data. Early releases imported data only into the
    /// first snapshot, and yet kept the entries before it. The log does not show such an import, so this checks the
    /// log's first group version, which is the second byte of its first version entry.
    /// </summary>
    public static bool MayLackImport(IEnumerable<LogEntry> entries) =>
        FirstVersionEntryOrDefault(entries).Payload.Span is [_, < GroupVersion.ArchivedImports];

    /// <summary>Appends a copy of the log's next entry.</summary>
    public void Add(in LogEntry entry)
    {
        Trace.Assert(entry.Index == Last.Index + 1, "a segment has no holes");
        if (Last == Previous)
            _firstTime = entry.Time;
        _writer.Write((byte)entry.Type);
        _writer.Write7BitEncodedInt64(entry.Term - Last.Id.Term);
        _writer.Write7BitEncodedInt64(entry.Time - Last.Time);
        _writer.Write7BitEncodedInt(entry.Payload.Length);
        _writer.Write(entry.Payload.Span);
        Last = LogPoint.Of(entry);
    }

    /// <summary>
    /// The file name for the entries added so far. It includes the uploading leader's term, so that a deposed leader
    /// cannot overwrite its successor's file.
    /// </summary>
    public ArchiveName FileNameForTerm(long term) => new(
        BackupName.ShortId(GroupId), Previous.Index + 1, Last.Index, _firstTime, Last.Time, term, IsBase: false);

    public void WriteTo(Stream output)
    {
        ReadOnlySpan<byte> bytes = _bytes.GetBuffer().AsSpan(0, (int)_bytes.Length);
        output.Write(bytes);
        output.Write(SHA256.HashData(bytes));
    }

    public void Dispose()
    {
        _writer.Dispose();
        _bytes.Dispose();
    }

    private static LogEntry FirstVersionEntryOrDefault(IEnumerable<LogEntry> entries) => entries
        .FirstOrDefault(entry => entry is { Type: EntryType.Application, Payload.Span: [EntryPayload.Version, ..] });

    private static bool IsFollowedByHash(byte[] bytes, int length) =>
        SHA256.HashData(bytes.AsSpan(0, length)).AsSpan().SequenceEqual(bytes.AsSpan(length, SHA256.HashSizeInBytes));

    private static IEnumerable<LogEntry> Decode(byte[] bytes, int start, int end, LogPoint last)
    {
        using MemoryStream body = new(bytes, 0, end) { Position = start };
        using BinaryReader reader = new(body);
        while (body.Position < end)
        {
            EntryType type = (EntryType)reader.ReadByte();
            last = new LogPoint(new EntryId(last.Id.Term + reader.Read7BitEncodedInt64(), last.Index + 1),
                last.Time + reader.Read7BitEncodedInt64());
            int length = reader.Read7BitEncodedInt();
            yield return new LogEntry(last.Id, type, last.Time, bytes.AsMemory((int)body.Position, length));
            body.Position += length;
        }
    }
}

/// <summary>Consecutive entries of a group's log.</summary>
/// <param name="GroupId">The group's full id.</param>
/// <param name="Previous">The entry before the first.</param>
/// <param name="PreviousTime">
/// The timestamp of the entry before the first; null if the entries come from a node's own Raft log, which does not
/// record it.
/// </param>
/// <param name="Entries">The entries, decoded on demand.</param>
internal sealed record LogExcerpt(string GroupId, EntryId Previous, long? PreviousTime, IEnumerable<LogEntry> Entries)
{
    /// <summary>The bytes of memory that the entries occupy.</summary>
    public long Size { get; init; }
}
