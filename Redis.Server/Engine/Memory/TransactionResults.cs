using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Estimates how far the results that a transaction builds from other keys, as SUNIONSTORE does, raise the data. The
/// estimate is a lower bound, because a higher one would refuse transactions that fit. Call Add in the commands' order.
/// </summary>
internal sealed class TransactionResults(CommandContext context)
{
    private readonly Keyspace _keyspace = context.Keyspace;
    private readonly List<KeyPosition> _keys = [];

    // The hashes of the keys that an earlier command may have made smaller. They count as empty from then on.
    private readonly HashSet<ulong> _shrunk = [];
    private readonly Dictionary<ulong, long> _results = []; // by the hash of their key
    private long _growth;
    private bool _hasWritten;
    private bool _areKeysUnknown;

    /// <summary>
    /// The least growth of the data at a result that follows a write. An earlier result may fail, as nothing has
    /// changed by then.
    /// </summary>
    public long LeastPeakBytes { get; private set; }

    /// <summary>The size of the keys that are deleted, or replaced by RENAME, after the last result.</summary>
    public long BytesDeletedLater { get; private set; }

    /// <summary>The least size of the result of the last write that was added; 0 if it builds none.</summary>
    public long LastResultBytes { get; private set; }

    public static Predicate<Command> BuildsResult { get; } = static command => command.Name
        is "copy" or "sunionstore" or "sinterstore" or "sdiffstore" or "zunionstore" or "zinterstore" or "zdiffstore"
        or "zrangestore" or "geosearchstore" or "georadius" or "georadiusbymember" or "sort" or "bitop" or "setrange"
        or "setbit" or "restore";

    public void Add(Command command, CommandArgs args)
    {
        if (command == OnceCommand.Row && context.Version >= GroupVersion.WholeRequests)
            return; // the transaction's token changes no key

        bool builds = BuildsResult(command);
        if (builds || command.NeedsCallerRights) // as a script does, which may build anything
            BytesDeletedLater = 0;

        _areKeysUnknown |= command.Has(CommandTraits.SelectsDatabase);
        _areKeysUnknown |= command.MayWrite && !TryFindKeys(command, args);
        if (_areKeysUnknown || !command.MayWrite)
            return;

        long result = builds ? LeastResultOf(command, args) : 0;
        LastResultBytes = result;
        foreach (KeyPosition key in _keys)
            CountAsShrunk(command, args, key);

        if (result > 0)
            _results[SipHash.Hash(args[command.Name is "copy" or "bitop" ? 2 : 1])] = result;
        _growth += result;
        if (_hasWritten && result > 0)
            LeastPeakBytes = Math.Max(LeastPeakBytes, _growth);
        _hasWritten = true;
    }

    /// <summary>Returns false if the command may change keys that it does not name, like a script or FLUSHDB.</summary>
    private bool TryFindKeys(Command command, CommandArgs args)
    {
        _keys.Clear();
        if (!command.IsWrite)
            return command.Has(CommandFlags.PubSub);
        return KeyFinder.TryFind(command, args, _keys) && _keys.Count > 0;
    }

    private void CountAsShrunk(Command command, CommandArgs args, KeyPosition key)
    {
        if ((key.Flags & (KeyFlags.ReadOnly | KeyFlags.Insert)) != 0)
            return;

        long bytes = SizeOf(args[key.Position]);
        ulong hash = SipHash.Hash(args[key.Position]);
        _shrunk.Add(hash);
        _results.Remove(hash, out long earlierResult);
        _growth -= bytes + earlierResult;
        if (command.Name is "del" or "unlink" || (command.Name == "rename" && key.Position == 2))
            BytesDeletedLater += bytes;
    }

    private long LeastResultOf(Command command, CommandArgs args) => command.Name switch
    {
        "sunionstore" or "zunionstore" or "bitop" => LargestSource(args),
        "copy" when args.Count == 3 && _keyspace.Peek(args[2]).IsNone => SizeOf(args[1]),
        "copy" when args.Count == 4 => SizeOf(args[1]), // with REPLACE
        "zrangestore" when args.Count == 5 && args.Is(3, "0"u8) && args.Is(4, "-1"u8) => SizeOf(args[2]),
        "setrange" when !args[3].IsEmpty => OffsetOf(args[2]),
        "setbit" => OffsetOf(args[2]) / 8,
        _ => 0,
    };

    private long LargestSource(CommandArgs args)
    {
        long largest = 0;
        foreach (KeyPosition key in _keys)
        {
            if ((key.Flags & KeyFlags.ReadOnly) != 0)
                largest = Math.Max(largest, SizeOf(args[key.Position]));
        }

        return largest;
    }

    private long SizeOf(ReadOnlySpan<byte> key) =>
        _keyspace.Peek(key) is { IsNone: false } value && !_shrunk.Contains(SipHash.Hash(key)) ? value.CountedBytes : 0;

    private static long OffsetOf(ReadOnlySpan<byte> text) =>
        Numbers.TryParseInteger(text, out long offset) && offset is > 0 and <= uint.MaxValue ? offset : 0;
}
