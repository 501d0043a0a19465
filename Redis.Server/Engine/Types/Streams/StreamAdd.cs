using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XADD. An auto-generated id uses cluster time, so that it is the same on every node.</summary>
internal static class StreamAdd
{
    private enum IdForm
    {
        /// <summary>"*": the whole id is generated.</summary>
        Auto,

        /// <summary>"ms-*": the sequence is generated.</summary>
        AutoSequence,

        /// <summary>"ms-seq": the id is explicit.</summary>
        Explicit,
    }

    public static void XAdd(CommandContext context, CommandArgs args)
    {
        StreamTrimArguments trim = default;
        Addition addition = default;
        if (!TryReadOptions(context, args, ref trim, ref addition, out int idIndex))
            return;
        if (idIndex < args.Count && !TryParseId(context, args[idIndex], out addition.Id, out addition.IdForm))
            return;

        // Only an upstream Redis that this cluster replicates from may combine IDMP with an explicit id.
        if (addition.Producer.IsSpecified && addition.IdForm != IdForm.Auto && !context.Request.IsFromSource)
        {
            context.Reply.Error("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"u8);
            return;
        }

        if (!trim.TryFinish(context, out StreamTrim rule))
            return;
        addition.Trim = trim.IsSpecified ? rule : null;
        int fieldsAndValues = args.Count - idIndex - 1;
        if (fieldsAndValues < 2 || fieldsAndValues % 2 != 0)
            context.Reply.Error("ERR wrong number of arguments for 'xadd' command"u8);
        else if (addition.IdForm == IdForm.Explicit && addition.Id == StreamId.Min)
            context.Reply.Error("ERR The ID specified in XADD must be greater than 0-0"u8);
        else if (context.TryWrite(args[1], out StreamValue? stream))
            Add(context, args[1], stream, args.From(idIndex + 1), addition);
    }

    /// <summary>Parses the options that precede the id. Returns false after replying with an error.</summary>
    private static bool TryReadOptions(
        CommandContext context, CommandArgs args, ref StreamTrimArguments trim, ref Addition addition, out int next)
    {
        next = 2;
        while (next < args.Count && args[next] is not [(byte)'*'])
        {
            OptionResult result = trim.ReadOption(context, args, ref next);
            if (result == OptionResult.Unrecognized)
                result = addition.Producer.ReadOption(context, args, ref next);
            if (result == OptionResult.Failed)
                return false;
            if (result == OptionResult.Parsed)
                continue;
            if (!args.Is(next, "nomkstream"u8))
                break;
            addition.NoMkStream = true;
            next++;
        }

        return true;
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
        if (addition.Producer.IsSpecified && addition.IdForm == IdForm.Auto)
        {
            if (TryReplyDuplicate(context, stream?.Producers, addition.Producer))
                return;

            // An upstream Redis replaces "*" with the real id whenever it adds an entry, so here it has added none.
            if (context.Request.IsFromSource)
                return;
        }

        StreamId last = stream?.LastId ?? StreamId.Min;
        if (last == StreamId.Max)
        {
            context.Reply.Error("ERR The stream has exhausted the last possible ID, unable to add more items"u8);
            return;
        }

        StreamId id = addition.Id;
        if (!TryCompleteId(ref id, addition.IdForm, last, context.Now))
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

        stream.Append(id, pairs, context.Options, context.Version);
        if (addition.Producer.IsSpecified)
            stream.GetOrCreateProducers().Add(addition.Producer.Name, addition.Producer.Id, id, context.Version);
        context.Reply.StreamId(id);
        context.Keyspace.SignalModified(key, EventClass.Stream, "xadd"u8);
        if (addition.Trim is { } rule && StreamDeletion.Trim(context, key, stream, rule) > 0)
            context.Keyspace.Notify(EventClass.Stream, "xtrim"u8, key);
        context.Databases.Blocked.SignalKeyAsReady(context.Keyspace.Number, key);
    }

    /// <summary>If the stream knows the idempotency id, replies with the id of the earlier entry.</summary>
    private static bool TryReplyDuplicate(CommandContext context, StreamProducers? producers,
        ProducerArguments producer)
    {
        if (producers is null)
            return false;
        bool exists = producers.TryFind(producer.Name, producer.Id, context.Now, out StreamId earlier);

        // LegacyId is the IDMPAUTO id as release 0.2.0 computed it, which the stream may still hold.
        if (!exists && !producer.LegacyId.IsEmpty)
            exists = producers.TryFind(producer.Name, producer.LegacyId, context.Now, out earlier);
        if (exists)
        {
            producers.Duplicates++;
            context.Reply.StreamId(earlier);
        }

        return exists;
    }

    private static bool TryParseId(CommandContext context, ReadOnlySpan<byte> text, out StreamId id, out IdForm form)
    {
        id = default;
        form = IdForm.Auto;
        if (text is [(byte)'*'])
            return true;

        form = text.EndsWith("-*"u8) ? IdForm.AutoSequence : IdForm.Explicit;
        if (form == IdForm.AutoSequence && !text[..^2].Contains((byte)'-'))
            return StreamArguments.TryId(context, text[..^2], out id);

        // This also rejects "ms-seq-*".
        return StreamArguments.TryId(context, text, out id);
    }

    /// <summary>
    /// Generates the parts of the id that the client left out. Returns false if the id is not greater than the stream's
    /// last id.
    /// </summary>
    private static bool TryCompleteId(ref StreamId id, IdForm form, StreamId last, long now)
    {
        if (form == IdForm.Auto && (ulong)now > last.Milliseconds)
            id = new StreamId((ulong)now, 0);
        else if (form == IdForm.Auto)
            last.TryNext(out id);
        else if (form == IdForm.AutoSequence && id.Milliseconds == last.Milliseconds && last.Sequence < ulong.MaxValue)
            id = last with { Sequence = last.Sequence + 1 };
        return id > last;
    }

    /// <summary>The parsed id and options of one XADD.</summary>
    private ref struct Addition
    {
        public StreamId Id;
        public IdForm IdForm;
        public bool NoMkStream;
        public StreamTrim? Trim;
        public ProducerArguments Producer;
    }
}
