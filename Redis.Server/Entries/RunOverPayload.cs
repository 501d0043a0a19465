using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// Removes the blocked clients of a node that has left or restarted. Layout: kind, node id (4 bytes), and the node's
/// current session, whose clients stay blocked, or 0 (8 bytes). Requires <see cref="Data.GroupVersion.Names"/>. The
/// entry also confirms that session's suspended waiters (<see cref="Data.GroupVersion.SuspendedWaits"/>).
/// </summary>
internal static class RunOverPayload
{
    public static byte[] Build(int node, long except)
    {
        byte[] payload = new byte[1 + sizeof(int) + sizeof(long)];
        new ByteWriter(payload).Put(EntryPayload.RunOver).Put(node).Put(except);
        return payload;
    }

    public static (int Node, long Except) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Int(), reader.Long());
    }
}
