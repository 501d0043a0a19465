using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server;

/// <summary>
/// Finds out which files hold the latest data of the Redis whose data directory this was: its append-only file, or its
/// RDB file, which may both be there. Whether appendonly was on, no file tells; which was written last, their times do.
/// </summary>
internal sealed class MovingIn(ServerOptions options, ILogger logger)
{
    // Copying without times makes all files new.
    private static readonly TimeSpan LongestSave = TimeSpan.FromHours(1);

    /// <summary>The append-only file, if there is one at all.</summary>
    /// <exception cref="StorageException">It is not complete.</exception>
    public AppendOnlyFiles? AppendOnly => AppendOnlyFiles.Find(
        options.Directory, TextOf("appenddirname"), TextOf("appendfilename"));

    /// <summary>The append-only file, if it is to be loaded; null: the RDB file is.</summary>
    /// <exception cref="StorageException">It cannot be told, or a file is missing.</exception>
    public AppendOnlyFiles? Choose(SnapshotStore store)
    {
        if (AppendOnly is not { } files)
            return null;

        if (!store.Exists)
            return files;

        using Stream file = store.OpenRead();
        if (FieldsOf(file) is { } fields && SnapshotFields.Read(fields) is not null)
            return null; // this server's own file: it writes no other

        DateTime savedAt = SavedAt(store.Path);
        if (IsCopiedWithoutTimes(store.Path) || files.Parts.Any(IsCopiedWithoutTimes))
        {
            throw new StorageException($"there are '{files.Name}' and '{store.Path}', and which is newer cannot be told, as they were copied without their times. If the old server says 'no' to CONFIG GET appendonly, remove the first, otherwise the second; or copy both again with 'cp -a'");
        }

        bool isNewer = files.WrittenAt >= savedAt;
        logger.LogWarning("Of the two files with data, {Used} is newer and is loaded; {Other} is not",
            isNewer ? files.Name : store.Path, isNewer ? store.Path : files.Name);
        return isNewer ? files : null;
    }

    /// <summary>Whether the file is an RDB file far younger than what it says itself.</summary>
    private static bool IsCopiedWithoutTimes(string path) =>
        File.GetLastWriteTimeUtc(path) - SavedAt(path) > LongestSave;

    /// <summary>When an RDB file was begun, as it says; of another file when it was last written.</summary>
    private static DateTime SavedAt(string path)
    {
        using FileStream file = File.OpenRead(path);
        return FieldsOf(file)?.Find("ctime") is { } seconds
            && long.TryParse(Encoding.ASCII.GetString(seconds), CultureInfo.InvariantCulture, out long time)
            ? DateTimeOffset.FromUnixTimeSeconds(time).UtcDateTime
            : File.GetLastWriteTimeUtc(path);
    }

    private static RdbExtras? FieldsOf(Stream file)
    {
        RdbReader reader = new(file, new DataOptions());
        try
        {
            reader.ReadFields();
            return reader.Extras;
        }
        catch (Exception exception) when (exception is RdbFormatException or EndOfStreamException)
        {
            return null;
        }
    }

    private string TextOf(string option) => options.Table.Find(option)!.Text;
}
