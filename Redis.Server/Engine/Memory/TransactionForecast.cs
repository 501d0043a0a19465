using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Finds out before a transaction begins whether a union, intersection or difference would get OOM after a write, and
/// so leave the transaction half done. It follows the keys through the commands, and changes nothing.
/// </summary>
/// <remarks>
/// A first pass takes cheap upper bounds of the results, which nearly always fit. Otherwise a second pass counts their
/// members. It assumes the least size wherever it is in doubt, so that no transaction that fits is refused.
/// </remarks>
internal sealed class TransactionForecast
{
    // The count leaves out small fixed costs. So it may pass the limits by this much, and the commands by twice that.
    private const int Tolerance = MemoryRules.BytesPerWrite;

    // The most that a key counts besides its name and its value, and a member besides its text.
    private const int MaxEntryBytes = 64;

    private const int MaxParts = 16;

    private readonly CommandContext _context;
    private readonly long _admittedBytes;
    private readonly SetResultSize? _sizes; // null in the first pass
    private readonly TransactionResults _otherResults;
    private readonly Dictionary<ulong, PredictedKey> _predicted = []; // by the hash of the key
    private readonly List<KeyPosition> _keys = [];
    private long _growth;
    private bool _hasWritten;
    private bool _hasEnded;
    private bool _stopsMidway;

    private TransactionForecast(CommandContext context, long admittedBytes, SetResultSize? sizes)
    {
        _context = context;
        _admittedBytes = admittedBytes;
        _sizes = sizes;
        _otherResults = new TransactionResults(context);
    }

    /// <summary>Returns false if the transaction would stop midway. Its arguments add admittedBytes.</summary>
    public static bool TryAdmit(
        CommandContext context, ReadOnlySpan<byte> payload, ITransactionReader commands, long admittedBytes)
    {
        if (context.Version < GroupVersion.WholeRequests || !context.Step.IsApplying || context.Request.IsFromSource)
            return true;
        if (!commands.Any(payload, static command => SetCommandForm.Of(command) is not null))
            return true;

        TransactionForecast bounded = new(context, admittedBytes, sizes: null);
        commands.ForEach(payload, bounded.Add);
        if (!bounded._stopsMidway)
            return true;

        TransactionForecast counted = new(context, admittedBytes, new SetResultSize(context.Budget));
        commands.ForEach(payload, counted.Add);
        context.Request.ForecastMargin = 2 * Tolerance;
        return !counted._stopsMidway;
    }

    private void Add(Command command, CommandArgs args)
    {
        if (command == OnceCommand.Row)
            return; // the transaction's token

        _hasEnded = _hasEnded || !TryFindKeys(command, args);
        if (_hasEnded)
            return;

        _otherResults.Add(command, args);
        if (SetCommandForm.Of(command) is { } form)
            AddResult(form, command.IsWrite, args);
        else if (command.IsWrite)
            AddWrite(command, args);

        _hasWritten |= command.MayWrite;
    }

    /// <summary>Returns false if the command may change or free anything but the live keys that it names.</summary>
    private bool TryFindKeys(Command command, CommandArgs args)
    {
        _keys.Clear();
        if (command.Has(CommandTraits.SelectsDatabase))
            return false;
        if (command.MayWrite && !command.IsWrite)
            return command.Has(CommandFlags.PubSub);
        if (!KeyFinder.TryFind(command, args, _keys) || _keys.Count == 0)
            return !command.IsWrite && SetCommandForm.Of(command) is null;

        // Looking up an expired key frees an unknown amount. That is rare, because expired keys are soon removed.
        foreach (KeyPosition key in _keys)
        {
            if (_context.Keyspace.HoldsExpired(args[key.Position]))
                return false;
        }

        return true;
    }

    private void AddResult(SetCommandForm form, bool stores, CommandArgs args)
    {
        PredictedKey[] sources = new PredictedKey[_keys.Count - (stores ? 1 : 0)];
        int found = 0;
        foreach (KeyPosition key in _keys)
        {
            if (!stores || key.Position != 1)
                sources[found++] = Find(args[key.Position]);
        }

        _hasEnded = sources.Length == 0 || !Array.TrueForAll(sources, form.Accepts); // the command gets an error
        if (_hasEnded)
            return;

        (long heapLeft, long dataLeft) = AllowancesFor(stores, args);
        MemberTotals result = SizeOf(form.Operation, sources, heapLeft);
        MemberTotals built = form.CopiesFirst(sources) ? SizeOf(SetOperation.Union, sources[..1], heapLeft) : result;
        (long heap, long data) = form.ChargesFor(built, _context.Options);
        if (heap > heapLeft || data > dataLeft)
        {
            // Before the first write, the command may fail by itself. In the first pass, it may yet fit.
            _stopsMidway |= _hasWritten;
            _hasEnded = _hasWritten || _sizes is not null;
        }

        if (stores)
            Replace(args[1], Predict(form, sources, form.StoredSize(result, _context.Options)));
    }

    private MemberTotals SizeOf(SetOperation operation, PredictedKey[] sources, long heapLeft) =>
        _sizes?.Measure(operation, sources, heapLeft) ?? SetResultSize.Bound(operation, sources);

    private (long Heap, long Data) AllowancesFor(bool stores, CommandArgs args)
    {
        (long heap, long data) = _context.Budget.PredictAllowances(_growth, addsData: stores);
        heap = Math.Max(heap, 0) + Tolerance;
        return stores ? (heap, Math.Max(data + _admittedBytes, 0) + Find(args[1]).Bytes + Tolerance) : (heap, heap);
    }

    /// <summary>Only a union has parts, from which a later command's result can be counted.</summary>
    private static PredictedKey Predict(SetCommandForm form, PredictedKey[] sources, long bytes)
    {
        if (form.Operation != SetOperation.Union)
            return PredictedKey.Unknown with { Bytes = bytes };

        RedisObject[] parts = [.. sources.SelectMany(static source => source.Parts).Distinct()];
        return new PredictedKey([.. parts.OrderByDescending(static part => part.Count).Take(MaxParts)], bytes)
        {
            Removed = sources.Aggregate(default(MemberTotals), static (sum, source) => sum.Plus(source.Removed)),
            Added = sources.Aggregate(default(MemberTotals), static (sum, source) => sum.Plus(source.Added)),
            MayHaveAnyMember = parts.Length > MaxParts || sources.Any(static source => source.MayHaveAnyMember),
        };
    }

    private void AddWrite(Command command, CommandArgs args)
    {
        MemberTotals members = new(args.Count - 2, args.TotalLength);
        switch (command.Name)
        {
            case "sadd" or "zadd" or "zincrby":
                PredictedKey grown = Find(args[1]);
                Replace(args[1], grown with { Added = grown.Added.Plus(members) });
                break;
            case "srem" or "zrem":
                PredictedKey shrunk = Find(args[1]);
                long bytes = Math.Max(shrunk.Bytes - members.Length - (members.Count * MaxEntryBytes), 0);
                Replace(args[1], shrunk with { Removed = shrunk.Removed.Plus(members), Bytes = bytes });
                break;
            case "rename" when Find(args[1]) is { Type: not null } or { Parts.Length: > 0 }:
                PredictedKey renamed = Find(args[1]);
                Replace(args[1], PredictedKey.Absent);
                Replace(args[2], renamed);
                break;
            case "expire" or "pexpire" when Numbers.TryParseInteger(args[2], out long time) && time > 0:
            case "persist":
                break;
            default:
                AddOtherWrite(command, args);
                break;
        }
    }

    private void AddOtherWrite(Command command, CommandArgs args)
    {
        int resultAt = command.Name is "copy" or "bitop" ? 2 : 1;
        foreach (KeyPosition key in _keys)
        {
            ReadOnlySpan<byte> name = args[key.Position];
            if (command.Name is "del" or "unlink")
                Replace(name, PredictedKey.Absent);
            else if ((key.Flags & KeyFlags.Insert) != 0)
                Replace(name, Find(name) with { MayHaveAnyMember = true });
            else if ((key.Flags & KeyFlags.ReadOnly) == 0)
                Replace(name, PredictedKey.Unknown);
        }

        if (_otherResults.LastResultBytes > 0)
            Replace(args[resultAt], PredictedKey.Unknown with { Bytes = _otherResults.LastResultBytes });
    }

    private void Replace(ReadOnlySpan<byte> key, PredictedKey next)
    {
        _growth += next.Bytes - Find(key).Bytes;
        _predicted[SipHash.Hash(key)] = next;
    }

    private PredictedKey Find(ReadOnlySpan<byte> key)
    {
        ulong hash = SipHash.Hash(key);
        if (_predicted.TryGetValue(hash, out PredictedKey? predicted))
            return predicted;

        RedisValue value = _context.Keyspace.Peek(key);
        if (value.IsNone)
            return PredictedKey.Absent;

        // It is kept, because each lookup of a packed value yields another object, and that differs between nodes.
        RedisObject[] parts = value.Object is (SetValue or SortedSetValue) and { } members ? [members] : [];
        long bytes = CountedSize.OfKey(key.Length, value.CountedBytes) + MaxEntryBytes;
        return _predicted[hash] = new PredictedKey(parts, bytes) { Type = value.Type };
    }
}
