using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Bootstraps a cluster from the append-only file that a Redis has left in the data directory. The directory may hold
/// an RDB file as well. Nothing there records whether that Redis ran with appendonly on, so the newer of the two files
/// is loaded. If copying has lost the files' timestamps, an explicit appendonly option decides, as it does in Redis.
/// </summary>
internal sealed class AppendOnlyImport(ServerOptions options, CommandContext context, ILogger logger) : IInitialData
{
    // An RDB file records when it was saved (ctime). If its modification time is later by more than this, the file was
    // copied without preserving timestamps.
    private static readonly TimeSpan MaxSaveDuration = TimeSpan.FromHours(1);

    public bool Exists => Find() is not null;

    public bool TryLoad(InitialLoad load)
    {
        if (Find() is not { } files)
            return false;
        if (load.RdbPath is { } rdb && !IsPreferred(files, rdb))
            return false;

        load.RunOnApplyThread(context.Databases.Flush);
        AppendOnlyCommands commands = new(context, load.RunOnApplyThread, () => Platform.UnixMilliseconds);
        foreach (string part in files.Parts)
        {
            using FileStream file = File.OpenRead(part);
            bool hasRdbPreamble = file.ReadByte() is 'R' or 'V'; // REDIS or VALKEY
            file.Position = 0;
            if (hasRdbPreamble)
                file.Position = load.LoadRdb(file);

            // The number of bytes of an incomplete command at the end of the file; 0 if there is none.
            long truncated = commands.Run(file, load.Stop);
            if (truncated > 0 && part != files.Parts[^1])
            {
                throw new StorageException($"'{part}' ends in the middle of a command. "
                    + "Copy it again, or check it with redis-check-aof.");
            }

            if (truncated > 0)
            {
                logger.LogWarning(
                    "{File} ends in the middle of a command: its last {Bytes} bytes are left out", part, truncated);
            }
        }

        logger.LogInformation("Loaded {Keys} keys from {File}", context.Databases.Count, files.Name);
        return true;
    }

    public RedisWrites? FindWrites(string snapshot)
    {
        AppendOnlyFiles? files;
        try
        {
            files = Find();
        }
        catch (StorageException)
        {
            return null; // Redis cannot have run on incomplete files
        }

        if (files is null || files.IsUnchangedExport(snapshot))
            return null;

        bool isSingleFile = files.Name == files.Parts[0];
        return new RedisWrites(isSingleFile ? files.Name : PathOf("appenddirname"), files.BeganAt, files.WrittenAt);
    }

    public void Supersede(string snapshot, Func<string, string> keptPathOf) => AppendOnlyStandIn.Supersede(
        PathOf("appenddirname"), PathOf("appendfilename"), snapshot, options.Persistence.IsAppendOnlyConfigured,
        keptPathOf);

    public bool Export(string snapshot) => AppendOnlyStandIn.Export(PathOf("appendfilename"), snapshot);

    private string PathOf(string option) => Path.Combine(options.Directory, TextOf(option));

    private AppendOnlyFiles? Find() =>
        AppendOnlyFiles.Find(options.Directory, TextOf("appenddirname"), TextOf("appendfilename"));

    /// <summary>Whether the append-only file is to be loaded instead of the RDB file.</summary>
    private bool IsPreferred(AppendOnlyFiles files, string rdb)
    {
        bool isUnchanged = files.IsUnchangedExport(rdb);
        if (RdbHeader.Read(rdb) is not { ClusterId: not null } snapshot)
            return isUnchanged ? files.BeganAt > SavedAt(rdb) : IsNewer(files, rdb);

        // A Redis without save points leaves a node's snapshot as it is, and appends to the copy.
        if (isUnchanged)
            return false;
        if (files.BeganAt is { } beganAt)
            return beganAt >= snapshot.SavedAt;

        return files.WrittenAt > File.GetLastWriteTimeUtc(rdb) && IsNewer(files, rdb);
    }

    /// <summary>Whether the append-only file is at least as recent as the RDB file.</summary>
    /// <exception cref="StorageException">The timestamps cannot be trusted.</exception>
    private bool IsNewer(AppendOnlyFiles files, string rdb)
    {
        // HasLostTimestamp is valid only for a file that is written once, so only the .rdb parts are checked. Before
        // 7.0, Redis appended commands to a file that began with RDB data, and later releases keep such a file as their
        // first base.
        if (HasLostTimestamp(rdb)
            || files.Parts.Any(part => part.EndsWith(".rdb", StringComparison.Ordinal) && HasLostTimestamp(part)))
        {
            if (options.Table.Find("appendonly") is { IsConfigured: true, Text: var appendOnly })
            {
                logger.LogWarning("Of the two files with data, {Used} is loaded, because appendonly is {Value}",
                    appendOnly == "yes" ? files.Name : rdb, appendOnly);
                return appendOnly == "yes";
            }

            throw new StorageException($"cannot tell whether '{files.Name}' or '{rdb}' is newer, "
                + "because copying lost their timestamps. If CONFIG GET appendonly is 'no' on the old server, "
                + "move the first away, otherwise the second; or copy both again with 'cp -a'");
        }

        bool isNewer = files.WrittenAt >= SavedAt(rdb);
        logger.LogWarning("Of the two files with data, {Used} is newer and is loaded; {Other} is not",
            isNewer ? files.Name : rdb, isNewer ? rdb : files.Name);
        return isNewer;
    }

    private static bool HasLostTimestamp(string path) =>
        File.GetLastWriteTimeUtc(path) - SavedAt(path) > MaxSaveDuration;

    /// <summary>The ctime field of an RDB file; for any other file, its modification time.</summary>
    private static DateTime SavedAt(string path) => RdbHeader.Read(path)?.SavedAt ?? File.GetLastWriteTimeUtc(path);

    private string TextOf(string option) => options.Table.Find(option)!.Text;
}
