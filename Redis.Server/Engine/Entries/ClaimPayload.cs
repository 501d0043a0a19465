using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// The log entry that completes or undoes the pops of waiters. Only a client's own node knows whether the client is
/// still connected, so a popped element is at first only reserved. With this entry, that node claims the element, and
/// the client gets its reply, or releases it, and it returns to its key.
/// </summary>
/// <remarks>
/// Layout: kind (1 byte), the term in which the node checked its clients (8), and for each reservation the term and
/// index of the blocked command's entry (16) and whether it is claimed (1).
/// </remarks>
internal static class ClaimPayload
{
    private const int HeaderSize = 1 + sizeof(long);
    private const int ItemSize = (2 * sizeof(long)) + 1;

    public static byte[] Build(long term, List<(EntryPosition Waiter, bool IsClaimed)> items)
    {
        byte[] payload = new byte[HeaderSize + (items.Count * ItemSize)];
        ByteWriter writer = new ByteWriter(payload).Put(EntryPayload.Claim).Put(term);
        foreach ((EntryPosition waiter, bool isClaimed) in items)
            writer = writer.Put(waiter).Put(isClaimed ? (byte)1 : (byte)0);

        return payload;
    }

    /// <summary>
    /// Applies the entry. A claim that was made in an earlier term is ignored, because its client may have left during
    /// the election. The client's node then decides again.
    /// </summary>
    public static void Apply(ReadOnlySpan<byte> payload, CommandContext context)
    {
        ByteReader reader = new(payload, 1);
        bool isCurrent = reader.Long() == context.Step.Entry.Term;
        while (!reader.IsAtEnd)
        {
            EntryPosition waiter = reader.Position();
            bool isClaimed = reader.Byte() != 0;
            if (context.Databases.Blocked.Reservations.Find(waiter) is not { } reservation)
                continue;

            if (!isClaimed)
                context.State.Waiting.Release(reservation);
            else if (isCurrent)
                context.State.Waiting.Claim(reservation);
        }
    }
}
