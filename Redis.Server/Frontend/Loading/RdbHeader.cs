using System.Globalization;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Loading;

/// <summary>What an RDB file's first fields say about its origin. They survive copying.</summary>
/// <param name="SavedAt">The field ctime, in whole seconds; in a snapshot, the time of its last entry.</param>
/// <param name="ClusterId">The cluster whose snapshot this is; null if a Redis has written the file.</param>
internal sealed record RdbHeader(DateTime? SavedAt, string? ClusterId)
{
    /// <summary>Returns null if the file is missing, or does not begin like an RDB file.</summary>
    public static RdbHeader? Read(string path)
    {
        if (!File.Exists(path))
            return null;

        using FileStream file = File.OpenRead(path);
        return Read(file);
    }

    /// <summary>Returns null if the file does not begin like an RDB file.</summary>
    public static RdbHeader? Read(Stream file)
    {
        RdbReader reader = new(file, new DataOptions());
        try
        {
            reader.ReadFields();
            bool hasTime = uint.TryParse(reader.Extras.Find("ctime"), CultureInfo.InvariantCulture, out uint seconds);
            DateTime? savedAt = hasTime ? DateTime.UnixEpoch.AddSeconds(seconds) : null;
            return new RdbHeader(savedAt, SnapshotFields.Read(reader.Extras)?.ClusterId);
        }
        catch (Exception exception) when (exception is RdbFormatException or FormatException or EndOfStreamException)
        {
            return null; // loading the file reports the damage
        }
    }
}
