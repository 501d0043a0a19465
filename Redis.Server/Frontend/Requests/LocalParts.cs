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
    /// <summary>The commands, in the order of their positions.</summary>
    public IReadOnlyList<LocalPart> Parts => parts;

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
}
