using Raft.Core;
using Raft.Storage.Disk;
using Raft.Storage.Holds;
using Raft.Storage.Log;

namespace Raft.Storage.Driver;

/// <summary>
/// Finds out whether a member has forgotten entries or a vote, although each of its remaining files is valid. Such a
/// member could help to elect a leader that lacks an acknowledged write, or two leaders in one term.
/// </summary>
/// <remarks>
/// The check changes no file, and uses only evidence that no crash can produce. That rules out the last applied entry,
/// which may not have been synced, and a segment's size, because some segments grow as they are written. The main
/// evidence is the note (DurableNote, kept in two copies), in which the member records what it has synced.
/// <code>
/// what is lost               evidence
/// the whole log              a note shows synced records, or the metadata has a term
/// the newest segment file    a note names it, or another file's name implies it
/// the end of the log         a note shows a synced position beyond the end
/// the latest term or vote    a note or the log's last entry is newer than the metadata
/// </code>
/// The constructor reads the notes and the file names. To check a running member, read its metadata and its log
/// afterwards, so that they are not older than the evidence.
/// </remarks>
internal sealed class LossCheck(IDisk disk, string directory, string logName)
{
    private static readonly LogPosition EmptyLog = new(1, SegmentFile.HeaderSize);

    private readonly IReadOnlyList<string> _names = disk.List(directory);

    private readonly (string File, DurableNote? Note)[] _notes =
    [
        (MetadataFile.FileName,
            DurableNote.Read(disk, Path.Combine(directory, MetadataFile.FileName), MetadataFile.NoteOffset)),
        (DurableNote.FileName, DurableNote.Read(disk, Path.Combine(directory, DurableNote.FileName), 0)),
    ];

    /// <summary>Returns null if nothing is known to be lost.</summary>
    /// <param name="metadata">The member's metadata.</param>
    /// <param name="log">Its replayed log; null if it has no segment.</param>
    /// <param name="hasSnapshot">Whether it has a snapshot file.</param>
    public Loss? Find(Metadata metadata, LogRecovery? log, bool hasSnapshot)
    {
        DurableNote[] notes = NotesOf(metadata);
        if (log is not null)
            return FindMissingSegment(notes, log) ?? FindMissingTail(notes, log) ?? FindOldVote(notes, metadata, log);

        if (!HasHadLog(notes, metadata, hasSnapshot))
            return null;

        string path = Path.Combine(directory, logName);
        return new Loss(path, 0,
            $"The log '{path}.*' is missing, although '{MetadataFile.FileName}' says that this is node "
            + $"{metadata.NodeId} in term {metadata.Term}.");
    }

    /// <summary>Leaves out the note that a former member has left in this directory.</summary>
    public DurableNote[] NotesOf(Metadata metadata) =>
        [.. _notes.Select(copy => copy.Note).OfType<DurableNote>().Where(note => note.StoreId == metadata.StoreId)];

    /// <summary>
    /// The name of another log of this member in the directory, or null. The log's name is a setting, so an apparent
    /// loss may only mean that the name was mistyped.
    /// </summary>
    public string? FindOtherLogName(Metadata metadata) => OtherLogNames(metadata).FirstOrDefault();

    /// <summary>
    /// The name of another log of this member that is more up to date than the configured log's last entry, or null. If
    /// there is one, the member refuses to start, because it would forget the newer entries.
    /// </summary>
    /// <remarks>The notes cannot show that, because their positions do not say which log they belong to.</remarks>
    public string? FindNewerLogName(Metadata metadata, EntryId last) =>
        OtherLogNames(metadata).Distinct().FirstOrDefault(name => LastEntryOf(name) > last);

    private IEnumerable<string> OtherLogNames(Metadata metadata)
    {
        foreach (string name in _names.Order(StringComparer.Ordinal))
        {
            string other = Path.GetFileNameWithoutExtension(name);
            if (other != logName && SegmentFile.TryParseName(other, name, out _)
                && SegmentFile.TryReadHeader(disk, Path.Combine(directory, name), out SegmentHeader header)
                && header.ClusterId == metadata.ClusterId && header.NodeId == metadata.NodeId)
            {
                yield return other;
            }
        }
    }

    private EntryId LastEntryOf(string otherLog)
    {
        try
        {
            return LogRecovery.Inspect(disk, directory, otherLog).Entries.Last;
        }
        catch (Exception exception) when (exception is StorageException or IOException or UnauthorizedAccessException)
        {
            return EntryId.None; // a partial copy must not stop the member
        }
    }

    /// <summary>For a member without a log: whether it has lost one, or has not created one yet (false).</summary>
    private bool HasHadLog(DurableNote[] notes, Metadata metadata, bool hasSnapshot)
    {
        if (notes.Any(note => note.Synced > EmptyLog))
            return true;

        // A member creates its log before it learns of a term, so a term proves that it had a log, with two exceptions.
        // The first is a restored backup, which has a term and a snapshot, and bootstraps a cluster (IsFounding).
        if (metadata.Term == 0 || (metadata.IsFounding && hasSnapshot))
            return false;

        // The second exception is a program that calls ReplicaFiles.SaveTermAndVote before the first start, which
        // leaves a note without a log position. But ApplyMark's file is created only once Raft runs. If it exists, the
        // member has since had a log, under an earlier release that does not update the note.
        bool wasTermSavedBeforeLog = notes.Length > 0 && notes.All(note => note.Synced == default);
        bool hasRaftRun = _names.Contains(ApplyMark.FileName);
        return hasRaftRun || !wasTermSavedBeforeLog;
    }

    private Loss? FindMissingSegment(DurableNote[] notes, LogRecovery log)
    {
        uint newest = log.Segments[^1].Sequence;
        string? evidence = FilesWith(notes.Where(note => note.Segment > newest));
        if (evidence is null && MayHaveMadeScratchFiles(log))
            evidence = _names.Where(name => SegmentProvenBy(name) > newest).Select(Quote).FirstOrDefault();

        if (evidence is null)
            return null;

        string path = PathOf(newest + 1);
        return new Loss(path, 0,
            $"The log's file '{path}' is missing, according to {evidence}. "
            + $"The others end with entry {log.Entries.Last}.");
    }

    /// <summary>
    /// Whether the names of scratch files count as evidence. These are segments that are being created (.tmp) or kept
    /// for reuse (.spare). A log makes none until its first segment is a quarter full (SegmentMaintenance), so any that
    /// exist earlier may be left over from a log that a recovery has replaced.
    /// </summary>
    private static bool MayHaveMadeScratchFiles(LogRecovery log)
    {
        bool isPastFirstSegment = log.Segments[^1].Sequence != 1;
        bool isQuarterFull = log.End.Offset - SegmentFile.HeaderSize >= log.Segments[0].Length / 4;
        return isPastFirstSegment || isQuarterFull;
    }

    /// <summary>
    /// The number of a segment that must have existed for a file to get this name, or 0. For example, an unfinished
    /// segment 7 proves segment 6, and a spare segment 7 proves segment 8.
    /// </summary>
    private uint SegmentProvenBy(string name)
    {
        if (!SegmentFile.TryParseName(logName, Path.GetFileNameWithoutExtension(name), out uint sequence))
            return 0;

        return Path.GetExtension(name) switch
        {
            SegmentFile.UnfinishedSuffix => sequence - 1, // a segment being prepared follows an existing one
            SegmentFile.SpareSuffix => sequence + 1, // a segment is retired only if it has a successor
            _ => 0,
        };
    }

    private Loss? FindMissingTail(DurableNote[] notes, LogRecovery log)
    {
        LogPosition synced = notes.Select(note => note.Synced).DefaultIfEmpty().Max();
        if (synced <= log.End)
            return null;

        string path = PathOf(synced.Segment);
        uint end = synced.Segment == log.End.Segment ? log.End.Offset : SegmentFile.HeaderSize;
        string? evidence = FilesWith(notes.Where(note => note.Synced > log.End));
        return new Loss(path, end,
            $"The end of the log is missing or damaged: '{path}' was synced up to offset {synced.Offset}, according "
            + $"to {evidence}, but has no valid record at offset {end}. "
            + $"The last readable entry is {log.Entries.Last}.");
    }

    private Loss? FindOldVote(DurableNote[] notes, Metadata metadata, LogRecovery log)
    {
        string path = Path.Combine(directory, MetadataFile.FileName);
        string old = $"'{path}' is older than the node's other files";
        long term = notes.Select(note => note.Term).Append(log.Entries.Last.Term).Max();
        if (term > metadata.Term)
        {
            string evidence = FilesWith(notes.Where(note => note.Term == term)) ?? Quote($"{logName}.*");
            return new Loss(path, 0,
                $"{old}: it has term {metadata.Term}, but the node has been in term {term}, according to {evidence}.");
        }

        string? withVote = FilesWith(notes.Where(note => note.Term == metadata.Term && note.VotedFor != 0));
        if (metadata.VotedFor == 0 && withVote is not null)
            return new Loss(path, 0, $"{old}: the node's vote in term {term} is missing, according to {withVote}.");

        return null;
    }

    private static string Quote(string name) => $"'{name}'";

    private string? FilesWith(IEnumerable<DurableNote> notes)
    {
        string[] files =
            [.. _notes.Where(copy => notes.Any(note => note == copy.Note)).Select(copy => Quote(copy.File))];
        return files.Length == 0 ? null : string.Join(" and ", files);
    }

    private string PathOf(uint segment) => Path.Combine(directory, SegmentFile.NameOf(logName, segment));
}
