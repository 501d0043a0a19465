using System.Globalization;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The replication id that a replica gets with a copy behind which more is told (<see cref="CopySupplement"/>): it says
/// up to which offset that goes. A replica that breaks off before it is not where others of its offset are.
/// </summary>
internal static class ReplicaHistory
{
    private const int CommonLength = 26;

    public static string Of(string history, long end) =>
        string.Create(CultureInfo.InvariantCulture, $"{history.AsSpan(0, CommonLength)}{end:x14}");

    /// <summary>Whether both are this id, or made of it.</summary>
    public static bool AreSame(string a, string b) => a.Length > CommonLength && b.Length > CommonLength
        && a.AsSpan(0, CommonLength).SequenceEqual(b.AsSpan(0, CommonLength));

    /// <summary>The id that a replica may go on with, which has another one up to an offset.</summary>
    public static string Resolve(string known, long offset, string history) =>
        AreSame(known, history)
            && long.TryParse(known.AsSpan(CommonLength), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
                out long end)
            && offset >= end ? history : known;
}
