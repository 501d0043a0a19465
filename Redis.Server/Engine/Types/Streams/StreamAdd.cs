using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// XADD. An auto-generated id uses cluster time (the leader's timestamp in the log entry), so that it is the same on
/// every node. "Producer" refers to the IDMP and IDMPAUTO options, which make a retried XADD idempotent.
/// </summary>
internal static class StreamAdd
{
    /// <summary>How much of the new entry's id the client gave.</summary>
    private enum Given
    {
        /// <summary>"*": the whole id is generated.</summary>
        Nothing,

        /// <summary>"ms-*": the sequence is generated.</summary>
        Milliseconds,

        /// <summary>"ms-seq": the id is explicit.</summary>
        All,
    }

    public static void XAdd(CommandContext context, CommandArgs args)
    {
        StreamTrimArguments options = default;
        Addition addition = default;

        // Parse the options, up to the id. TryRead returns true if it consumed an option, and sets hasFailed after an
        // error reply.
        int at = 2;
        while (at < args.Count && args[at] is not [(byte)'*'])
        {
            if (options.TryRead(context, args, ref at, out bool hasFailed))
                continue;
            if (hasFailed)
                return;
            if (addition.Producer.TryRead(context, args, ref at, out hasFailed))
                continue;
            if (hasFailed)
                return;
            if (!args.Is(at, "nomkstream"u8))
                break;
            addition.NoMkStream = true;
            at++;
        }

        if (at < args.Count && !TryId(context, args[at], out addition.Id, out addition.Given))
            return;

        // Only an upstream Redis that this cluster replicates from may combine IDMP with an explicit id.
        if (addition.Producer.IsSpecified && addition.Given != Given.Nothing && !context.Request.IsFromSource)
        {
            context.Reply.Error("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"u8);
            return;
        }

        if (!options.TryFinish(context, out StreamTrim rule))
            return;
        addition.Trim = options.IsSpecified ? rule : null;
        int fieldsAndValues = args.Count - at - 1;
        if (fieldsAndValues < 2 || fieldsAndValues % 2 != 0)
            context.Reply.Error("ERR wrong number of arguments for 'xadd' command"u8);
        else if (addition.Given == Given.All && addition.Id == StreamId.Min)
            context.Reply.Error("ERR The ID specified in XADD must be greater than 0-0"u8);
        else if (context.TryWrite(args[1], out StreamValue? stream))
            Add(context, args[1], stream, args.From(at + 1), addition);
    }

    private static void Add(
        CommandContext context, ReadOnlySpan<byte> key, StreamValue? stream, CommandArgs pairs, Addition addition)
    {
        if (stream is null && addition.NoMkStream)
        {
            context.Reply.Null();
            return;
        }

        // For IDMPAUTO, derive the idempotency id from the fields and values.
        addition.Producer.Complete(pairs, context.Version);
        if (addition.Producer.IsSpecified && addition.Given == Given.Nothing
            && TryReplyDuplicate(context, stream?.Producers, addition.Producer))
        {
            return;
        }

        StreamId last = stream?.LastId ?? StreamId.Min;
        if (last == StreamId.Max)
        {
            context.Reply.Error("ERR The stream has exhausted the last possible ID, unable to add more items"u8);
            return;
        }

        StreamId id = addition.Id;
        if (!TryCompleteId(ref id, addition.Given, last, context.Now))
        {
            context.Reply.Error("ERR The ID specified in XADD is equal or smaller than the target stream top item"u8);
            return;
        }

        if (pairs.TotalLength > StreamValue.MaxEntryBytes)
        {
            context.Reply.Error("ERR Elements are too large to be stored"u8);
            return;
        }

        if (stream is null)
        {
            stream = StreamValue.Create(context.Options);
            context.Keyspace.Set(key, new RedisValue(stream));
        }

        stream.Append(id, pairs, context.Options);
        if (addition.Producer.IsSpecified)
            stream.GetOrCreateProducers().Add(addition.Producer.Name, addition.Producer.Id, id);
        context.Reply.StreamId(id);
        context.Keyspace.SignalModified(key, EventClass.Stream, "xadd"u8);
        if (addition.Trim is { } rule && StreamDeletion.Trim(context, key, stream, rule) > 0)
            context.Keyspace.Notify(EventClass.Stream, "xtrim"u8, key);
        context.Databases.Blocked.SignalKeyAsReady(context.Keyspace.Number, key);
    }

    /// <summary>
    /// Returns whether an XADD with IDMP or IDMPAUTO and the entry id "*" repeats an earlier one. If the stream still
    /// knows the earlier entry, replies with its id.
    /// </summary>
    /// <remarks>
    /// An upstream Redis (IsFromSource) replaces "*" with the real id whenever it adds an entry. If its command still
    /// has "*", it has added nothing. So this server must add nothing either, even if it finds no earlier entry.
    /// </remarks>
    private static bool TryReplyDuplicate(CommandContext context, StreamProducers? producers,
        ProducerArguments producer)
    {
        if (producers is null)
            return context.Request.IsFromSource;
        bool exists = producers.TryFind(producer.Name, producer.Id, context.Now, out StreamId earlier);

        // LegacyId is the IDMPAUTO id as release 0.2.0 computed it, which the stream may still hold.
        if (!exists && !producer.LegacyId.IsEmpty)
            exists = producers.TryFind(producer.Name, producer.LegacyId, context.Now, out earlier);
        if (exists)
        {
            producers.Duplicates++;
            context.Reply.StreamId(earlier);
        }

        return exists || context.Request.IsFromSource;
    }

    private static bool TryId(CommandContext context, ReadOnlySpan<byte> text, out StreamId id, out Given given)
    {
        id = default;
        given = Given.Nothing;
        if (text is [(byte)'*'])
            return true;

        given = text.EndsWith("-*"u8) ? Given.Milliseconds : Given.All;
        if (given == Given.Milliseconds && !text[..^2].Contains((byte)'-'))
            return StreamArguments.TryId(context, text[..^2], out id);

        // This also rejects "ms-seq-*".
        return StreamArguments.TryId(context, text, out id);
    }

    /// <summary>
    /// Generates the parts of the id that the client left out. Returns false if the id is not greater than the stream's
    /// last id.
    /// </summary>
    private static bool TryCompleteId(ref StreamId id, Given given, StreamId last, long now)
    {
        if (given == Given.Nothing && (ulong)now > last.Milliseconds)
            id = new StreamId((ulong)now, 0);
        else if (given == Given.Nothing)
            last.TryNext(out id);
        else if (given == Given.Milliseconds && id.Milliseconds == last.Milliseconds && last.Sequence < ulong.MaxValue)
            id = last with { Sequence = last.Sequence + 1 };
        return id > last;
    }

    /// <summary>The parsed id and options of one XADD.</summary>
    private ref struct Addition
    {
        public StreamId Id;
        public Given Given;
        public bool NoMkStream;
        public StreamTrim? Trim;
        public ProducerArguments Producer;
    }
}
