namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The parsed writes of a connection that become one log entry: a single write, or consecutive pipelined ones
/// (<see cref="PipelinePayload"/>). Raft then stores, sends and tracks them once, and commits all or none of them.
/// </summary>
/// <param name="Queue">The connection's requests.</param>
/// <param name="First">The first write.</param>
/// <param name="Count">The number of writes.</param>
/// <param name="Length">The number of bytes that <see cref="CopyTo"/> writes.</param>
internal readonly record struct WriteRun(RequestQueue Queue, ClientRequest First, int Count, int Length)
{
    public ClientRequest this[int ordinal] => Queue[First.Number + ordinal];

    /// <summary>The longest run that begins with this write.</summary>
    public static WriteRun From(RequestQueue queue, ClientRequest first)
    {
        int count = 0;
        int length = PipelinePayload.HeaderSize;
        long limit = Math.Min(queue.LastStaged - first.Number + 1, PipelinePayload.MaxRequests);
        if (limit > 1 && MayShareEntry(first.Command))
        {
            while (count < limit)
            {
                ClientRequest next = queue[first.Number + count];
                int freeBytes = PipelinePayload.MaxLength - PipelinePayload.PrefixSize - length;
                if (!MayJoin(first, next) || next.Length > freeBytes)
                    break;
                length += PipelinePayload.PrefixSize + next.Length;
                count++;
            }
        }

        return count > 1 ? new WriteRun(queue, first, count, length) : new WriteRun(queue, first, 1, first.Length);
    }

    /// <summary>Writes the entry's payload.</summary>
    public void CopyTo(Span<byte> destination)
    {
        if (Count == 1)
        {
            First.CopyTo(destination);
            return;
        }

        Span<byte> rest = PipelinePayload.WriteHeader(destination, Count);
        for (int i = 0; i < Count; i++)
        {
            ClientRequest write = this[i];
            write.CopyTo(PipelinePayload.Reserve(ref rest, write.Length));
        }
    }

    /// <summary>
    /// The leader accepts or refuses an entry whole, so its writes must be subject to the same checks of memory and
    /// disk space (JudgesAlike). Those depend on the command, and on whether it has an idempotency token.
    /// </summary>
    private static bool MayJoin(ClientRequest first, ClientRequest next)
    {
        if (next.Kind != RequestKind.Write)
            return false;
        if (next.Command == first.Command && next.HasToken == first.HasToken)
            return true;
        return MayShareEntry(next.Command) && WriteAdmission.JudgesAlike(first, next);
    }

    /// <summary>
    /// Scripts, and ordinary commands with a key or channel, may share an entry. A blocking command, a transaction
    /// (whose command is null) and an internal command are identified by their entry, so they need their own. So does a
    /// command on whole databases, such as FLUSHALL, so that a restore can stop exactly before it.
    /// </summary>
    private static bool MayShareEntry(Command? command)
    {
        if (command is ScriptCommand)
            return true;
        if (command is null || !command.IsPlain)
            return false;
        return command.Keys.Count > 0 || command.Has(CommandTraits.TakesChannel);
    }
}
