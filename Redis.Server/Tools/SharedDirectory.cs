using Raft.Storage;
using Raft.Storage.Driver;

namespace Redis.Server.Tools;

/// <summary>
/// Finds a node's files if several nodes have the same <c>dir</c>, which RedisRaft also allows. The first node has
/// its files in that directory, and each further one in a subdirectory.
/// </summary>
/// <remarks>
/// A node gets a subdirectory only if it sets both dbfilename and raft.log-filename, and if both names and its port
/// differ from those of every node in the directory. With one mistyped or forgotten option, a node therefore still
/// finds its files, and never starts empty. The host is not compared, because it has several spellings, and a
/// container's host name changes by itself. Each node records its names and port in an OwnerNote file.
/// </remarks>
internal static class SharedDirectory
{
    private const string Prefix = "raft.node.";

    private static readonly EnumerationOptions Readable = new() { IgnoreInaccessible = true };

    /// <summary>The directory itself, followed by the subdirectories of its further nodes.</summary>
    public static string[] NodesIn(string directory) => Directory.Exists(directory)
        ? [directory, .. Directory.GetDirectories(directory, $"{Prefix}*", Readable).Order(StringComparer.Ordinal)]
        : [directory];

    /// <summary>The directory of the node that matches the most of these values; null if no node matches any.</summary>
    public static string? Find(string directory, string? logName, string? snapshotName, int? port)
    {
        return NodesIn(directory).Where(path => CountMatches(path) > 0).MaxBy(CountMatches);

        int CountMatches(string path)
        {
            OwnerNote? owner = OwnerNote.Read(path);
            bool[] matches =
            [
                logName is not null && (logName == owner?.LogName || HasLog(path, logName)),
                snapshotName is not null && snapshotName == (owner?.SnapshotName ?? SnapshotStamp.SnapshotNameIn(path)),
                port is not null && port == owner?.Port,
            ];
            return matches.Count(static isMatch => isMatch);
        }
    }

    /// <summary>The directory in which a node starts. It may not exist yet.</summary>
    public static string Choose(ServerOptions options)
    {
        string directory = options.Directory;

        // Read the note before the search. If it were read afterwards, it could belong to a node that has just started,
        // and that the search has not compared with this one.
        bool isOwnerKnown = OwnerNote.Read(directory) is not null;
        if (Find(directory, options.Raft.LogFileName, options.DbFileName, options.AdvertisedPort) is { } found)
            return found;

        // Files whose owner is unknown may be this node's.
        if (Array.Find(NodesIn(directory), HasLogWithoutOwner) is { } unknown)
            return unknown;

        return isOwnerKnown && SetsBothNames(options)
            ? Path.Combine(directory, Prefix + options.Raft.LogFileName) : directory;
    }

    public static bool SetsBothNames(ServerOptions options) =>
        !options.Table.Find("dbfilename")!.IsDefault && !options.Table.Find("raft.log-filename")!.IsDefault;

    private static bool HasLog(string path, string name) =>
        Path.GetFileName(path) == Prefix + name || LogTool.LogsIn(path).Contains(name);

    private static bool HasLogWithoutOwner(string path) =>
        LogTool.LogsIn(path).Length > 0 && OwnerNote.Read(path) is null;
}
