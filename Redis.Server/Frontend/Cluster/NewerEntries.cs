using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Stops a node that was downgraded after its group had moved to a newer release. Its log then has an entry that raises
/// the group version beyond what this release knows. Skipping that entry would not help: the later writes would be
/// replayed by the older rules, with other results.
/// </summary>
internal static class NewerEntries
{
    /// <summary>
    /// Checks a log before Raft starts. A check when the entry is applied would not suffice: the upgraded members
    /// refuse this node's connections, so it would never learn that the entry is committed.
    /// </summary>
    /// <exception cref="FilesRefusedException">The log raises the group version beyond this release.</exception>
    public static void Check(RaftLog log)
    {
        // The log notes the indexes of the entries that raise the version, so no other entry has to be read.
        foreach (long index in log.NotedIndexes)
        {
            if (log.Slice(index, 1, long.MaxValue).Span is [{ Type: EntryType.Application } entry])
                Check(index, entry.Payload.Span);
        }
    }

    /// <exception cref="FilesRefusedException">The entry raises the group version beyond this release.</exception>
    public static void Check(long index, ReadOnlySpan<byte> payload)
    {
        // The first byte is the kind of entry, and the second is the new version.
        if (payload is [EntryPayload.Version, > GroupVersion.Newest, ..])
            throw Refusal(index, payload[1]);
    }

    public static FilesRefusedException Refusal(long index, string what) => new(
        $"Entry {index} of the log has {what}, which this release does not know. Keep the files, and start the newer "
        + "release that wrote them.");

    private static FilesRefusedException Refusal(long index, int version) => Refusal(index, $"group version {version}");
}
