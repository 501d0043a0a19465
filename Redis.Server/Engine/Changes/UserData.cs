using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Changes;

/// <summary>
/// Decides whether a cluster or a backup has data, for example so that a restore does not overwrite any by accident.
/// Every key counts, except the stream in which the server itself records changes of keys (docs/changes.md). While that
/// feature is on, even a new cluster has that key.
/// </summary>
internal static class UserData
{
    /// <summary>
    /// The number of keys that hold user data. Every node uses it to accept or refuse the log entry that begins a
    /// restore, so counting differently needs a new group version.
    /// </summary>
    public static long CountKeys(CommandContext context) =>
        CountKeys(context.Databases.Count, context.State.Changes.IsRecording);

    /// <summary>Like the other overload, for a tool that has these figures from INFO.</summary>
    public static long CountKeys(long allKeys, bool recordsChanges) => recordsChanges ? allKeys - 1 : allKeys;

    /// <summary>Whether a key of a snapshot is user data, given the options that are stored in that snapshot.</summary>
    public static bool Includes(DataOptions options, ulong database, ReadOnlySpan<byte> key, RdbType type)
    {
        if (options.ChangeStream is not { } changes || database != 0)
            return true;

        bool isStream = type is RdbType.StreamListPacks or RdbType.StreamListPacks2 or RdbType.StreamListPacks3
            or RdbType.StreamListPacks4 or RdbType.StreamListPacks5;
        return !isStream || !key.SequenceEqual(ByteText.Encode(changes.Key));
    }
}
