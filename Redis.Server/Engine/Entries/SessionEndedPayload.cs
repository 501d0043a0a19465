namespace Redis.Server.Engine;

/// <summary>
/// Removes the blocked clients of a node that has left or restarted. Layout: kind, node id (4 bytes), and the node's
/// current session, whose clients stay blocked, or 0 (8 bytes). Requires <see cref="GroupVersion.ProposalIds"/>. The
/// entry also confirms that session's suspended waiters (<see cref="GroupVersion.SuspendedWaits"/>).
/// </summary>
internal static class SessionEndedPayload
{
    public static byte[] Build(int node, long currentSession)
    {
        byte[] payload = new byte[1 + sizeof(int) + sizeof(long)];
        new PayloadWriter(payload).Put(EntryPayload.SessionEnded).Put(node).Put(currentSession);
        return payload;
    }

    public static (int Node, long Except) Read(ReadOnlySpan<byte> payload)
    {
        PayloadReader reader = new(payload, 1);
        return (reader.Int(), reader.Long());
    }
}
