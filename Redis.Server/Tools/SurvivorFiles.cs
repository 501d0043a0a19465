using Raft.Storage;
using Raft.Storage.Driver;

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
        string[] logs = LogTool.LogsIn(directory);

        // If the log is lost, use the name that the node has recorded for it.
        string? lostLog = logs.Length == 0 ? OwnerNote.Read(directory)?.LogName : null;
        string? log = Choose(LogOption, options.Raft.LogFileName, logs, nameInUse: lostLog);
        Dictionary<string, long> snapshots = FindSnapshots(directory, clusterId);

        string? recordedName = RecordedSnapshotName(directory, snapshots);

        // Without a recorded name, use the configured one if no other snapshot is newer; the others are then copies.
        string? nameInUse = recordedName;
        if (nameInUse is null && IsNewest(options.DbFileName))
            nameInUse = options.DbFileName;

        string? snapshot = Choose(SnapshotOption, options.DbFileName, [.. snapshots.Keys], nameInUse);
        doubt = "";
        if (log is null || snapshot is null)
        {
            doubt = log is null ? Doubt("log", LogOption, logs) : Doubt("snapshot", SnapshotOption, snapshots.Keys);
            return null;
        }

        // Without a snapshot, a recorded name, a configuration file or the option, the name is merely the default.
        bool hasNoHint = snapshots.Count == 0 && recordedName is null && options.ConfigFile is null;
        return new SurvivorFiles(snapshot, log, IsSnapshotNameGuessed: hasNoHint && !IsGiven(SnapshotOption));

        bool IsNewest(string name) => snapshots.TryGetValue(name, out long index) && index == snapshots.Values.Max();

        // The arguments are searched too, because the operator may have given the default value explicitly.
        bool IsGiven(string option) => !options.Table.Find(option)!.IsDefault
            || arguments.Any(argument => argument.Split(' ')[0] == $"--{option}");

        // Picks a file name; null if it is ambiguous. "configured" is the option's value, which may be its default, and
        // "found" lists the directory's files of this kind. The first rule that applies decides:
        // 1. The option was given: its value, unless it looks mistyped (no such file, no record of it, others exist).
        // 2. The node is known to use a name: that name.
        // 3. There is a configuration file, and the name that it implies was found: that name.
        // 4. Otherwise: the single file that was found, or the default if there is none.
        string? Choose(string option, string configured, string[] found, string? nameInUse)
        {
            // A damaged file may be missing from "found". Accept it anyway, so that loading it reports the damage.
            bool exists = found.Contains(configured) || File.Exists(Path.Combine(directory, configured));
            bool isCredible = exists || found.Length == 0 || configured == nameInUse;
            if (IsGiven(option))
                return isCredible ? configured : null;

            if (nameInUse is not null)
                return nameInUse;
            if (options.ConfigFile is not null && found.Contains(configured))
                return configured;
            return found switch { [] => configured, [var only] => only, _ => null };
        }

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
}
