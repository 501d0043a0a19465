using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Changes;

/// <summary>
/// Decides whether a cluster or a backup has data. Every key counts, except the stream of changes while it is being
/// recorded, because even a new cluster has that key.
/// </summary>
internal static class UserData
{
    /// <summary>The entry that begins a restore depends on this, so a change needs a group version.</summary>
    public static long CountKeys(CommandContext context) =>
        CountKeys(context.Databases.Count, context.State.Changes.IsRecording);

    public static long CountKeys(long allKeys, bool recordsChanges) => recordsChanges ? allKeys - 1 : allKeys;

    /// <summary>Whether a key counts, in a snapshot that was written with these options.</summary>
    public static bool Includes(DataOptions options, ulong database, ReadOnlySpan<byte> key, RdbType type)
    {
        if (options.ChangeStream is not { } changes || database != 0)
            return true;

        bool isStream = type is RdbType.StreamListPacks or RdbType.StreamListPacks2 or RdbType.StreamListPacks3
            or RdbType.StreamListPacks4 or RdbType.StreamListPacks5;
        return !isStream || !key.SequenceEqual(ByteText.Encode(changes.Key));
    }
}
