using System.Globalization;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>The names and keys in the tables of queues, schedules and locks. They are a stored format.</summary>
internal static class JobKeys
{
    // Enough for the present time plus any TimeSpan.
    private const int TimeDigits = 13;

    /// <summary>A null character separates a name from what follows it in a table's name or a key.</summary>
    public static string CheckName(string name)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        if (name.Contains('\0'))
            throw new ArgumentException("The name cannot have a null character.", nameof(name));

        _ = StrictUtf8.Encoding.GetByteCount(name);
        return name;
    }

    /// <summary>An id that needs no counter, and sorts after those of the transactions that its own has seen.</summary>
    /// <param name="version">The version of the state that the transaction sees.</param>
    /// <param name="position">Orders the ids of one transaction.</param>
    public static string NewId(long version, int position) =>
        string.Create(CultureInfo.InvariantCulture, $"{version:x14}{position:x6}{Platform.Random.NextInt64():x16}");

    /// <summary>The key of a job that is due at a cluster time.</summary>
    public static string Of(long due, string id) => string.Create(CultureInfo.InvariantCulture, $"{due:x13}{id}");

    public static string IdIn(string key) => key[TimeDigits..];

    public static long DueIn(string key) =>
        long.Parse(key.AsSpan(0, TimeDigits), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
}
