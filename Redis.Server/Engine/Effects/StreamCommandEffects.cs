using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Rewrites a stream command that has just run, such as XADD or XTRIM, so that a Redis 7.0 replica gets the same
/// result: generated ids become explicit, and trimming becomes exact.
/// </summary>
/// <remarks>
/// <code>
/// XADD s MAXLEN ~ 100 * f v   becomes   XADD s MAXLEN = 104 17-0 f v   if 104 entries remain
/// XTRIM s MINID 9             becomes   XTRIM s MAXLEN = 3             if 3 entries remain
/// </code>
/// </remarks>
internal sealed class StreamCommandEffects(CommandContext context, EffectWriter output)
{
    // XSETID ignores MAXDELETEDID 0-0, so this is the lowest value to which it can return.
    private static readonly StreamId LowestDeletedId = new(0, 1);

    private int _removedCount;

    /// <summary>The stream entries that the current command has deleted.</summary>
    private RespWriter RemovedIds { get; } = new();

    private bool ReplicatesDeduplication => context.Version >= GroupVersion.Redis88Details;

    public void OnEntryDeleted(StreamId id)
    {
        RemovedIds.StreamId(id);
        _removedCount++;
    }

    /// <summary>Records XADD with the assigned id, and with an exact trim to the resulting length.</summary>
    public void RecordAdd(CommandArgs args)
    {
        StreamValue stream = FindStream(args[1]);
        int idIndex = SkipXAddOptions(args, out bool isTrimmed, out bool keepsUnacknowledged);

        // Trimming with ACKED may leave gaps, which MAXLEN cannot reproduce. RecordTrimmedIds records an XDEL instead.
        bool recordsMaxLen = isTrimmed && !keepsUnacknowledged;

        int idAndFieldWords = args.Count - idIndex;
        output.Begin(2 + (recordsMaxLen ? 3 : 0) + idAndFieldWords, "XADD"u8).With(args[1]);
        if (recordsMaxLen)
            output.With("MAXLEN"u8).With("="u8).With(stream.Count);

        output.With(stream.LastId);
        output.With(args, idIndex + 1, args.Count);

        // If the new entry has an idempotency id (XADD IDMP), replicate that id too.
        if (stream.Producers?.All is { Count: > 0 } records && records.IdAt(records.Last) == stream.LastId
            && ReplicatesDeduplication)
        {
            BeginProducers(args[1], ids: 1);
            StreamProducers.IdempotencyRecord last = records.ValueAt(records.Last);
            StreamStateCommands.Add(output.Commands, last.Producer, last.Id, stream.LastId);
        }

        RecordTrimmedIds(args[1]);
    }

    /// <summary>Records XGROUP CREATE or SETID, with "$" replaced by the actual stream id.</summary>
    public void RecordGroup(CommandArgs args)
    {
        StreamGroup group = FindStream(args[2]).FindGroup(args[3])!;
        bool isNew = args.Is(1, "create"u8);
        output.Begin(isNew ? 8 : 7, "XGROUP"u8).With(args[1]).With(args[2]).With(args[3]).With(group.LastDeliveredId);
        if (isNew)
            output.With("MKSTREAM"u8);

        output.With("ENTRIESREAD"u8).With(group.EntriesRead);
    }

    public void RecordRemovedIds(ReadOnlySpan<byte> key)
    {
        if (_removedCount == 0)
            return;
        output.Begin(2 + _removedCount, "XDEL"u8).With(key);
        output.Commands.Raw(RemovedIds.Written);
        RemovedIds.Clear();
        _removedCount = 0;
    }

    public void RecordTrim(ReadOnlySpan<byte> key)
    {
        // Entries that were reported one by one may not be the oldest, so a length cannot describe them.
        if (_removedCount > 0)
            RecordTrimmedIds(key);
        else
            output.Begin(5, "XTRIM"u8).With(key).With("MAXLEN"u8).With("="u8).With(FindStream(key).Count);
    }

    /// <summary>
    /// Whether a replica may refuse the id that XSETID has just set, because a trim has left it with
    /// <see cref="LowestDeletedId"/>. Such a stream is empty. One that Redis 7.0 could not restore is left out.
    /// </summary>
    public bool MayRefuseLastId(ReadOnlySpan<byte> key)
    {
        if (context.Version < GroupVersion.TrimsWithoutDeletedIds)
            return false;

        StreamValue stream = FindStream(key);
        return stream.LastId < LowestDeletedId && StreamSerializer.FitsRedis70(stream);
    }

    /// <summary>XCFGSET changes a stream's deduplication limits, and XIDMPRECORD adds one idempotency id.</summary>
    public void RecordDeduplication(Command command, CommandArgs args)
    {
        if (!ReplicatesDeduplication)
            return;

        bool addsId = command.Name != "xcfgset";
        BeginProducers(args[1], ids: addsId ? 1 : 0);
        if (addsId)
            output.With(args, from: 2, to: 5); // the producer, the idempotency id and the stream id
    }

    /// <summary>XDEL raises the highest deleted id, which a trim does not, so XSETID lowers it again.</summary>
    private void RecordTrimmedIds(ReadOnlySpan<byte> key)
    {
        if (_removedCount == 0)
            return;

        RecordRemovedIds(key);
        StreamValue stream = FindStream(key);
        StreamId maxDeleted = stream.MaxDeletedId < LowestDeletedId ? LowestDeletedId : stream.MaxDeletedId;
        if (context.Version >= GroupVersion.TrimsWithoutDeletedIds && maxDeleted <= stream.LastId)
            output.Begin(5, "XSETID"u8).With(key).With(stream.LastId).With("MAXDELETEDID"u8).With(maxDeleted);
    }

    /// <summary>Returns the position of XADD's id argument, which follows the options.</summary>
    private static int SkipXAddOptions(CommandArgs args, out bool isTrimmed, out bool keepsUnacknowledged)
    {
        int idIndex = 2;
        isTrimmed = false;
        keepsUnacknowledged = false;
        while (true)
        {
            if (args.Is(idIndex, "nomkstream"u8))
            {
                idIndex++;
            }
            else if (args.Is(idIndex, "maxlen"u8) || args.Is(idIndex, "minid"u8))
            {
                isTrimmed = true;
                idIndex += args[idIndex + 1] is [(byte)'~'] or [(byte)'='] ? 3 : 2;
            }
            else if (args.Is(idIndex, "limit"u8) || args.Is(idIndex, "idmpauto"u8))
            {
                idIndex += 2;
            }
            else if (args.Is(idIndex, "idmp"u8))
            {
                idIndex += 3;
            }
            else if (StreamDeletion.TryParse(args, idIndex, out StreamReferences references))
            {
                keepsUnacknowledged = references == StreamReferences.Acknowledged;
                idIndex++;
            }
            else
            {
                return idIndex;
            }
        }
    }

    /// <summary>
    /// Starts a command that replicates a stream's deduplication state (XADD IDMP); the caller adds
    /// <paramref name="ids"/> idempotency ids.
    /// </summary>
    private void BeginProducers(ReadOnlySpan<byte> key, int ids)
    {
        output.PrepareForCommand();
        output.Count++;
        StreamStateCommands.BeginProducers(output.Commands, key, FindStream(key).Producers!, ids);
    }

    private StreamValue FindStream(ReadOnlySpan<byte> key) => (context.Keyspace.Peek(key).Object as StreamValue)!;
}
