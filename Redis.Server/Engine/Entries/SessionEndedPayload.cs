namespace Redis.Server.Engine;

/// <summary>
/// Removes the blocked clients of a node that has left or restarted. Layout: kind, node id (4 bytes), session id (8
/// bytes). A session identifies one run of the node's process. The clients of the given session stay blocked; 0 removes
/// all of the node's clients. If an election has suspended the blocked commands of that session, the entry also resumes
/// them (<see cref="GroupVersion.SuspendedWaits"/>). Requires <see cref="GroupVersion.ProposalIds"/>.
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
