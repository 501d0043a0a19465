namespace Redis.Server.Frontend;

/// <summary>A command between MULTI and EXEC that concerns the client's own node.</summary>
/// <param name="Position">Its place among the queued commands.</param>
/// <param name="Command">Its row.</param>
/// <param name="Frame">Its request.</param>
internal readonly record struct LocalPart(int Position, Command Command, byte[] Frame);

/// <summary>
/// The parts of a transaction that the client's own node answers, because the log must not contain passwords. If the
/// transaction is passed on, the leader leaves gaps in its reply; they are filled when the reply's turn has come, after
/// everything that the transaction did. SELECT runs on both nodes, here only if it succeeded there.
/// </summary>
internal sealed class LocalParts(IReadOnlyList<LocalPart> parts)
{
    /// <summary>
    /// The request at this place among the queued commands, as the client sent it; null: it stands in the log as it
    /// was.
    /// </summary>
    public byte[]? At(int position)
    {
        foreach (LocalPart part in parts)
        {
            if (part.Position == position)
                return part.Frame;
        }

        return null;
    }

    /// <summary>
    /// Writes the leader's reply with its gaps filled. A transaction that did not take place has none.
    /// </summary>
    public void Fill(RequestStream stream, ReadOnlySpan<byte> leaderReply, RespWriter reply)
    {
        if (ReplyLength.OfArrayHead(leaderReply) is not (int line, int items))
        {
            reply.Raw(leaderReply);
            return;
        }

        reply.ArrayHeader(items);
        leaderReply = leaderReply[line..];
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        int next = 0;
        for (int position = 0; position < items; position++)
        {
            int length = ReplyLength.Of(leaderReply);
            bool isOwn = next < parts.Count && parts[next].Position == position;
            LocalPart part = isOwn ? parts[next++] : default;
            if (isOwn && (part.Command.Handler is null || leaderReply[0] == '+'))
                Run(stream, parser, part, reply);
            else
                reply.Raw(leaderReply[..length]);

            leaderReply = leaderReply[length..];
        }
    }

    private static void Run(RequestStream stream, RequestParser parser, in LocalPart part, RespWriter reply)
    {
        parser.Parse(part.Frame, out _);
        stream.Client.ExecuteInTransaction(part.Command, parser.Args(part.Frame), reply);
    }
}
