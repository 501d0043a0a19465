using System.Text;

namespace Redis.Server.Frontend.Info;

/// <summary>MEMORY DOCTOR: reports unusual memory figures, and what to do about them.</summary>
internal static class MemoryDoctor
{
    private const long MinUsedBytes = 5L << 20;

    public static string Report(MemoryUsage memory)
    {
        if (memory.Used < MinUsedBytes)
            return "This node holds less than 5 MB of data, which is too little for a diagnosis.\n";

        StringBuilder issues = new();
        if (memory.Peak > memory.Used * 1.5)
        {
            issues.Append(
                " * Peak memory: The data once took over 150% of what it takes now, so the process may be larger " +
                "than the data needs. New data reuses that memory; MEMORY PURGE returns it to the system now.\n\n");
        }

        if (memory.Committed > memory.Allocated * 1.4 && memory.Committed - memory.Allocated > 10L << 20)
        {
            issues.Append(
                " * High allocator fragmentation: The managed heap holds more than 140% of what its objects take. " +
                "It gives memory back to the system in the background; MEMORY PURGE makes it do so now.\n\n");
        }

        if (memory.StoredReplyBytes > memory.Used / 4)
        {
            issues.Append(
                " * Stored answers: More than a quarter of the used memory holds answers to requests with a token (RAFT.ONCE). " +
                "A shorter once-retention on the leader frees them sooner, also those that are stored already.\n\n");
        }

        return issues.Length == 0
            ? "No memory problem was found on this node.\n" : $"Memory findings on this node:\n\n{issues}";
    }
}
