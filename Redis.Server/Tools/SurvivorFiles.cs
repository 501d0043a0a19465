using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Log;

namespace Redis.Server.Tools;

/// <summary>
/// The files of the surviving node from which <c>recover</c> rebuilds a cluster that has lost its majority. Their names
/// are options, which the operator may not have given, so they are also inferred from the directory's contents.
/// </summary>
/// <param name="Snapshot">The node's dbfilename.</param>
/// <param name="Log">Its raft.log-filename.</param>
/// <param name="IsSnapshotNameGuessed">Whether the node has no snapshot yet, and its name is not known.</param>
internal sealed record SurvivorFiles(string Snapshot, string Log, bool IsSnapshotNameGuessed)
{
    private const string SnapshotOption = "dbfilename";
    private const string LogOption = "raft.log-filename";

    /// <summary>Returns null, with the reason in <paramref name="doubt"/>, if the files cannot be identified.</summary>
    public static SurvivorFiles? Find(
        string directory, ServerOptions options, string[] arguments, string clusterId, out string doubt)
    {
        NameChooser chooser = new(directory, options, arguments);
        string[] logs = LogTool.LogsIn(directory);

        // If the log is lost, use the name that the node has recorded for it.
        string? lostLog = logs.Length == 0 ? OwnerNote.Read(directory)?.LogName : null;
        string? log = chooser.Choose(LogOption, options.Raft.LogFileName, logs, nameInUse: lostLog);
        Dictionary<string, long> snapshots = FindSnapshots(directory, clusterId);

        string? recordedName = RecordedSnapshotName(directory, snapshots);

        // Without a recorded name, use the configured one if no other snapshot is newer; the others are then copies.
        string? nameInUse = recordedName;
        if (nameInUse is null && IsNewest(options.DbFileName))
            nameInUse = options.DbFileName;

        string? snapshot = chooser.Choose(SnapshotOption, options.DbFileName, [.. snapshots.Keys], nameInUse);
        doubt = "";
        if (log is null || snapshot is null)
        {
            doubt = log is null ? Doubt("log", LogOption, logs) : Doubt("snapshot", SnapshotOption, snapshots.Keys);
            return null;
        }

        // Without a snapshot, a recorded name, a configuration file or the option, the name is merely the default.
        bool hasNoHint = snapshots.Count == 0 && recordedName is null && options.ConfigFile is null;
        return new SurvivorFiles(snapshot, log, IsSnapshotNameGuessed: hasNoHint && !chooser.IsGiven(SnapshotOption));

        bool IsNewest(string name) => snapshots.TryGetValue(name, out long index) && index == snapshots.Values.Max();

        string Doubt(string what, string option, IEnumerable<string> found) =>
            $"It is not clear which {what} in {directory} is the node's ({option}): "
            + $"{string.Join(", ", found.Order(StringComparer.Ordinal))}.";
    }

    /// <summary>Raft's metadata in a snapshot; null for any other file.</summary>
    public static SnapshotFields? ReadFields(Stream file)
    {
        try
        {
            RdbReader reader = new(file, new DataOptions());
            reader.ReadFields();
            return SnapshotFields.Read(reader.Extras);
        }
        catch (Exception exception) when (exception is RdbFormatException or FormatException or EndOfStreamException)
        {
            return null;
        }
    }

    /// <summary>The paths of the node's snapshot, metadata, list of skipped entries and log segments.</summary>
    public string[] In(string directory) =>
    [
        .. Directory.EnumerateFiles(directory).Where(file => IsStateFile(Path.GetFileName(file))),
        .. LogTool.SegmentsIn(directory)
            .Where(name => Path.GetFileNameWithoutExtension(name) == Log)
            .Select(name => Path.Combine(directory, name)),
    ];

    /// <summary>The paths of the log's spare and unfinished segments, which hold no entries.</summary>
    public IEnumerable<string> UnusedSegmentsIn(string directory) => Directory.EnumerateFiles(directory).Where(file =>
        Path.GetExtension(file) is SegmentFile.SpareSuffix or SegmentFile.UnfinishedSuffix
        && SegmentFile.TryParseName(Log, Path.GetFileNameWithoutExtension(file), out _));

    /// <summary>The name that the node has recorded, unless that file is gone while other snapshots exist.</summary>
    private static string? RecordedSnapshotName(string directory, Dictionary<string, long> snapshots)
    {
        if (SnapshotStamp.SnapshotNameIn(directory) is not { } name)
            return null;

        bool isPlausible =
            snapshots.Count == 0 || snapshots.ContainsKey(name) || File.Exists(Path.Combine(directory, name));
        return isPlausible ? name : null;
    }

    // EntryHolds.FileName lists the entries that an operator has skipped. For DisplacedSuffix, see FindSnapshots.
    private bool IsStateFile(string name) => name == Snapshot || name == MetadataFile.FileName
        || name == EntryHolds.FileName || name == Snapshot + SnapshotStore.DisplacedSuffix;

    /// <summary>
    /// The last index of each snapshot of this cluster, by name. Temporary files are left out, and so are those with a
    /// suffix after ".rdb", which are copies.
    /// </summary>
    private static Dictionary<string, long> FindSnapshots(string directory, string clusterId)
    {
        Dictionary<string, long> found = [];
        foreach (FileInfo file in new DirectoryInfo(directory).EnumerateFiles())
        {
            // On Windows, a snapshot has this suffix while a new one replaces it. It counts under its usual name.
            string name = file.Extension == SnapshotStore.DisplacedSuffix
                ? Path.GetFileNameWithoutExtension(file.Name) : file.Name;
            bool isTemporaryOrCopy = file.Extension == ".tmp" || name.Contains(".rdb.", StringComparison.Ordinal);
            if (file.Length == 0 || isTemporaryOrCopy)
                continue;

            if (ReadFields(file) is { } fields && fields.ClusterId == clusterId)
                found[name] = Math.Max(fields.Last.Index, found.GetValueOrDefault(name));
        }

        return found;
    }

    private static SnapshotFields? ReadFields(FileInfo file)
    {
        try
        {
            using FileStream stream = file.OpenRead();
            return ReadFields(stream);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null; // any other file
        }
    }

    /// <summary>Picks a file's name from what the operator has configured and what the directory holds.</summary>
    private sealed class NameChooser(string directory, ServerOptions options, string[] arguments)
    {
        // The arguments are searched too, because the operator may have given the default value explicitly.
        public bool IsGiven(string option) => !options.Table.Find(option)!.IsDefault
            || arguments.Any(argument => argument.Split(' ')[0] == $"--{option}");

        /// <summary>Returns null if the name is ambiguous, or looks mistyped.</summary>
        /// <param name="option">The option that names the file.</param>
        /// <param name="configured">The option's value, which may be its default.</param>
        /// <param name="found">The directory's files of this kind.</param>
        /// <param name="nameInUse">The name that the node is known to use, if any.</param>
        public string? Choose(string option, string configured, string[] found, string? nameInUse)
        {
            // A damaged file may be missing from "found". Accept it anyway, so that loading it reports the damage.
            bool exists = found.Contains(configured) || File.Exists(Path.Combine(directory, configured));
            bool looksMistyped = !exists && found.Length > 0 && configured != nameInUse;
            if (IsGiven(option))
                return looksMistyped ? null : configured;

            if (nameInUse is not null)
                return nameInUse;
            if (options.ConfigFile is not null && found.Contains(configured))
                return configured;
            return found switch { [] => configured, [var only] => only, _ => null };
        }
    }
}
