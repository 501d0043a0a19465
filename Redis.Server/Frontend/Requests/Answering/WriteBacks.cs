using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Builds the log entries that store the results of a client's pipelined reads, so that they take one round trip
/// together. Apply thread only.
/// </summary>
/// <remarks>
/// Only the first read has run, so the needs of the others are predicted from their commands. A read whose need is
/// missed, such as a script that calls PFCOUNT, stores nothing, like any read at a follower.
/// </remarks>
internal sealed class WriteBacks(CommandContext context)
{
    private readonly PayloadCommands _commands = new(context.Table);

    /// <summary>The entries for the reads from the client's oldest request up to the given number.</summary>
    /// <param name="queue">The client.</param>
    /// <param name="last">The number of the last read.</param>
    /// <param name="includesHead">Whether the oldest request has asked for a write-back.</param>
    public List<byte[]> Build(RequestQueue queue, long last, bool includesHead)
    {
        List<byte[]> entries = [];
        List<ReadOnlyMemory<byte>> counts = [];
        bool hasOnlyCounts = true;
        for (long number = queue.LastAnswered + 1; number <= last; number++)
        {
            ClientRequest read = queue[number];
            if (read is not { Kind: RequestKind.Read, State: RequestState.Confirming or RequestState.Ready })
                continue;

            // The entries are applied before any of the reads runs, and a GET must not see a later PFCOUNT's estimate.
            hasOnlyCounts = hasOnlyCounts && !_commands.Any(read.Payload.Span, static command => !IsCount(command));
            if (!(read == queue.Head ? includesHead : IsExpectedToStore(read, hasOnlyCounts)))
                continue;

            // As among writes, a transaction needs an entry of its own.
            if (read.Command is { } command && IsCount(command))
                counts.Add(read.Payload);
            else
                entries.Add(read.Payload.ToArray());
        }

        for (int next = 0; next < counts.Count;)
            entries.Add(Join(counts, ref next));

        return entries;
    }

    private static bool IsCount(Command command) => command.Name == "pfcount";

    /// <summary>Takes as many requests as fit into one entry, and at least one.</summary>
    private static byte[] Join(List<ReadOnlyMemory<byte>> requests, ref int next)
    {
        int first = next;
        int length = PipelinePayload.HeaderSize;
        int limit = Math.Min(requests.Count, first + PipelinePayload.MaxRequests);
        while (next < limit && length + PipelinePayload.PrefixSize + requests[next].Length <= PipelinePayload.MaxLength)
            length += PipelinePayload.PrefixSize + requests[next++].Length;

        if (next - first <= 1)
        {
            next = first + 1;
            return requests[first].ToArray();
        }

        byte[] entry = new byte[length];
        Span<byte> rest = PipelinePayload.WriteHeader(entry, next - first);
        for (int i = first; i < next; i++)
            requests[i].Span.CopyTo(PipelinePayload.Reserve(ref rest, requests[i].Length));

        return entry;
    }

    private bool IsExpectedToStore(ClientRequest read, bool mayStoreEstimate)
    {
        // A transaction with a local command must not run twice, and one with watched keys may abort.
        if (read.OriginalCommands is not null || read.Watches is not null)
            return false;
        if (!mayStoreEstimate && read.Command is not (null or ScriptCommand))
            return false;

        Keyspace keyspace = context.Databases[new Envelope(read.Payload.Span).Database];
        return _commands.Aggregate<bool>(read.Payload.Span, (stores, command, args) =>
            stores || IsUncachedScript(command, args) || (mayStoreEstimate && LacksEstimate(keyspace, command, args)));
    }

    private static bool LacksEstimate(Keyspace keyspace, Command command, CommandArgs args) =>
        IsCount(command) && args.Count == 2 && HyperLogLogCommands.LacksEstimate(keyspace.Peek(args[1]));

    private bool IsUncachedScript(Command command, CommandArgs args) =>
        command.Name is "eval" or "eval_ro" && command.Accepts(args.Count)
        && Scripts.Of(context).Cache.FindBySource(args[1]) is null;
}
