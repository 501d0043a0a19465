using System.Globalization;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// A file which records that a clean stop has left all data where a Redis looks for it. What a Redis has written since
/// then is therefore newer than the node's own files, and includes them.
/// </summary>
/// <remarks>
/// The note names the cluster and the term. A node without peers begins a new term at each start, so the note lapses
/// before the next write, even under a release that does not know it.
/// </remarks>
/// <param name="SavedAt">The time in the snapshot. Files that began earlier do not derive from it.</param>
/// <param name="HasExport">Whether the data was also left as an append-only file.</param>
internal sealed record HandoverNote(DateTime SavedAt, bool HasExport)
{
    public const string FileName = "raft.handover";

    /// <summary>Returns null if there is no readable note, or if the node has run since.</summary>
    public static HandoverNote? Read(ReplicaFiles files)
    {
        string path = files.Directory.PathOf(FileName);
        if (!File.Exists(path) || File.ReadAllLines(path) is not [var run, var time, var export])
            return null;

        bool hasTime = DateTime.TryParse(time, CultureInfo.InvariantCulture, DateTimeStyles.AdjustToUniversal,
            out DateTime savedAt);
        return hasTime && run == RunOf(files.Identity) ? new HandoverNote(savedAt, export == bool.TrueString) : null;
    }

    public void Write(ReplicaFiles files) => files.Directory.Replace(FileName, ByteText.Encode(
        string.Create(CultureInfo.InvariantCulture, $"{RunOf(files.Identity)}\n{SavedAt:O}\n{HasExport}\n")));

    private static string RunOf(Metadata identity) =>
        string.Create(CultureInfo.InvariantCulture, $"{identity.ClusterId} {identity.Term}");
}
