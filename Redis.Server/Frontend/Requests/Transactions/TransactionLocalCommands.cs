namespace Redis.Server.Frontend.Requests;

/// <summary>A queued command that only the client's own node runs, such as AUTH or CONFIG SET.</summary>
/// <param name="Position">Its index among the queued commands.</param>
/// <param name="Command">Its definition in the command table.</param>
/// <param name="Frame">The request as the client sent it.</param>
internal readonly record struct QueuedLocalCommand(int Position, Command Command, byte[] Frame);

/// <summary>
/// The commands of a MULTI transaction that run only on the client's own node. They may contain passwords, so the log
/// has redacted copies, and only that node keeps and runs the originals.
/// </summary>
internal sealed class TransactionLocalCommands(IReadOnlyList<QueuedLocalCommand> commands)
{
    /// <summary>The commands, in the order of their positions.</summary>
    public IReadOnlyList<QueuedLocalCommand> Commands => commands;

    /// <summary>The original request at a position; null if the command there is not local.</summary>
    public byte[]? At(int position)
    {
        foreach (QueuedLocalCommand part in commands)
        {
            if (part.Position == position)
                return part.Frame;
        }

        return null;
    }
}
