using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// A log entry that removes the waiters of a node that has left or restarted, since their clients are gone. Layout:
/// kind (1 byte), node id (4), session id (8). The waiters of that session, the node's current one, stay, and its
/// others are removed. A session id of 0 removes all of the node's blocked commands. Used only once all members support
/// <see cref="GroupVersion.ProposalIds"/>.
/// <para>
/// After an election, blocked commands are suspended until their node confirms that the clients still wait
/// (<see cref="GroupVersion.SuspendedWaits"/>). This entry also serves as that confirmation for the named session.
/// </para>
/// </summary>
internal static class SessionEndedPayload
{
    public static byte[] Build(int node, long currentSession)
    {
        byte[] payload = new byte[1 + sizeof(int) + sizeof(long)];
        new ByteWriter(payload).Put(EntryPayload.SessionEnded).Put(node).Put(currentSession);
        return payload;
    }

    public static (int Node, long Except) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Int(), reader.Long());
    }
}
