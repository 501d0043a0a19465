using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Stops a node that was rolled back after its group had moved to a newer release. Skipping the entry that raised the
/// version is no way out: the later writes would be replayed by the older rules, with other results.
/// </summary>
internal static class NewerEntries
{
    /// <summary>
    /// Checks a log before Raft starts. The upgraded members refuse this node's links, so it would never learn that
    /// the entry is committed.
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
        if (payload is [EntryPayload.Version, > GroupVersion.Newest, ..])
            throw Refusal(index, payload[1]);
    }

    public static FilesRefusedException Refusal(long index, string what) => new(
        $"Entry {index} of the log has {what}, which this release does not know. Keep the files, and start the newer "
        + "release that wrote them.");

    private static FilesRefusedException Refusal(long index, int version) => Refusal(index, $"group version {version}");
}
