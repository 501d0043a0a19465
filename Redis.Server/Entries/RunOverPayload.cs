using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// Ends the waits of a node's clients, because the node is gone or has started again: kind, its id (4 bytes), the run
/// whose clients go on waiting, or 0 (8 bytes). From <see cref="Data.GroupVersion.Names"/> on. It also confirms the
/// suspended waiters of that run (<see cref="Data.GroupVersion.SuspendedWaits"/>).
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
