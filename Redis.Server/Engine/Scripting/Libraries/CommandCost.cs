using System.Numerics;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using static Redis.Server.Engine.Commands.WorkCost;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Converts the work of a redis.call into Lua instructions, so that the instruction limit also stops a script that
/// loops over expensive commands. The arguments and the reply are charged elsewhere. The cost has three parts:
/// <list type="bullet">
/// <item>An estimate from the arguments and the sizes of the values, as for KEYS (Estimate).</item>
/// <item>The work that the handler adds to <see cref="CurrentRequest.Work"/>, if it can end early, as in SINTER.</item>
/// <item>The size of what the command has stored, as for SETRANGE (OfStoredResult).</item>
/// </list>
/// Before GroupVersion.ActualWork, the commands that LegacyCost lists pay that cost instead of the first two parts.
/// Removing elements is free, because the charge for adding them covers it.
/// </summary>
/// <remarks>
/// The figures are in instructions, and a divisor is the number of bytes or elements for one instruction. They decide
/// where a script stops, so a change needs a group version.
/// </remarks>
internal sealed class CommandCost(CommandContext context)
{
    private readonly List<KeyPosition> _sourceKeys = [];
    private long _stringLengthBefore;

    // If set, it counts instead of the estimate and the work that the handler reports.
    private long? _overridingCost;

    /// <summary>Call before the command runs.</summary>
    public void Begin(Command command, CommandArgs args)
    {
        _stringLengthBefore = MayGrowString(command) ? BytesOf(context.Keyspace.Peek(args[1])) : 0;
        _overridingCost = OverridingCostOf(command, args);
        context.Request.Work = Estimate(command, args); // the handler adds the work that it reports
    }

    /// <summary>Returns the cost of the command that has just run.</summary>
    public long End(Command command, CommandArgs args) =>
        (_overridingCost ?? context.Request.Work) + OfStoredResult(command, args);

    private long? OverridingCostOf(Command command, CommandArgs args)
    {
        if (context.Version < GroupVersion.ActualWork)
            return LegacyCost(command, args);
        return SubtractsItself(command, args) ? 0 : null;
    }

    private long Estimate(Command command, CommandArgs args) => command.Name switch
    {
        "bitop" or "digest" => OfStrings(command, args) * 2,
        "delex" when args.Count > 3 && IsDigestCondition(args, position: 2) => OfStrings(command, args),
        "set" when args.Count > 4 && IsDigestCondition(args, position: 3) => OfStrings(command, args),
        "keys" => context.Keyspace.Count * (4L + args[1].Length / 4),
        "scan" => OfScan(args, firstOption: 2, context.Keyspace.Count),
        "hscan" or "sscan" or "zscan" => OfScan(args, firstOption: 3, CountOf(context.Keyspace.Peek(args[1]))),
        "lindex" or "lset" or "lrange" => OfSeek(args),
        "pfadd" or "incrbyfloat" or "hincrbyfloat" => 200,
        "pfdebug" => (args.Count - 1L) * Registers,
        "pfselftest" => 100_000_000,
        "flushall" or "flushdb" or "swapdb" => 1000,
        _ => 0,
    };

    private long OfStoredResult(Command command, CommandArgs args)
    {
        if (MayGrowString(command))
            return (BytesOf(context.Keyspace.Peek(args[1])) - _stringLengthBefore) / 8;
        return command.Name is "zrangestore" ? OfValue(context.Keyspace.Peek(args[1]), SortedElement) : 0;
    }

    /// <summary>Whether the option compares a hash of the stored string, which takes a pass over it.</summary>
    private static bool IsDigestCondition(CommandArgs args, int position) =>
        args.Is(position, "ifdeq"u8) || args.Is(position, "ifdne"u8);

    private static bool MayGrowString(Command command) => command.Name is "setbit" or "setrange" or "bitfield";

    private static long CountOf(RedisValue value) => value.Object?.Count ?? 0;

    private static long BytesOf(RedisValue value) => value.IsString ? value.Length : 0;

    /// <summary>
    /// The cost of a command that can end early, at group versions before ActualWork. Null for any other command.
    /// </summary>
    private long? LegacyCost(Command command, CommandArgs args) => command.Name switch
    {
        "sunion" or "sunionstore" => OfSources(command, args, SetElement),
        "zunion" or "zunionstore" => OfSources(command, args, SortedElement),
        "sinter" or "sinterstore" or "sintercard" => OfLookups(command, args, SetElement, isDifference: false),
        "zinter" or "zinterstore" or "zintercard" => OfLookups(command, args, SortedElement, isDifference: false),
        "sdiff" or "sdiffstore" => OfLookups(command, args, SetElement, isDifference: true),
        "zdiff" or "zdiffstore" => OfLookups(command, args, SortedElement, isDifference: true),
        "sort" or "sort_ro" => OfSort(args),
        "copy" or "dump" => OfValue(context.Keyspace.Peek(args[1]), SetElement) * 2,
        "restore" or "restore-asking" => args[3].Length * 4L,
        // LCS fills a table with a cell for each pair of bytes.
        "lcs" => Math.Min(BytesOf(context.Keyspace.Peek(args[1])) * BytesOf(context.Keyspace.Peek(args[2])),
            int.MaxValue) / 2,
        "delex" when args.Count > 3 => OfStrings(command, args),
        "pfcount" or "pfmerge" => (args.Count - 1L) * Registers,
        _ => null,
    };

    /// <summary>
    /// Whether SDIFF or ZDIFF subtracts its first key from itself. The command then ends at once if both lookups yield
    /// the same object. A small value may be packed on one node, where each lookup creates an object, and unpacked on
    /// another. The work that the handler reports can thus differ between nodes, and must not count.
    /// </summary>
    private bool SubtractsItself(Command command, CommandArgs args)
    {
        if (command.Name is not ("sdiff" or "sdiffstore" or "zdiff" or "zdiffstore"))
            return false;
        FindSources(command, args);
        for (int i = 1; i < _sourceKeys.Count; i++)
        {
            if (args[_sourceKeys[i].Position].SequenceEqual(args[_sourceKeys[0].Position]))
                return true;
        }

        return false;
    }

    /// <summary>Fills _sourceKeys with the positions of the keys that the command does not overwrite.</summary>
    private void FindSources(Command command, CommandArgs args)
    {
        _sourceKeys.Clear();
        KeyFinder.TryFind(command, args, _sourceKeys, context.Version);
        _sourceKeys.RemoveAll(static key => key.Flags.HasFlag(KeyFlags.Overwrite));
    }

    /// <summary>The cost of a pass over the bytes of the command's source keys.</summary>
    private long OfStrings(Command command, CommandArgs args) => OfSources(command, args, perElement: 0);

    /// <summary>The cost of reading the whole value of each key that the command does not overwrite.</summary>
    private long OfSources(Command command, CommandArgs args, int perElement)
    {
        FindSources(command, args);
        long sum = 0;
        foreach (KeyPosition key in _sourceKeys)
            sum += OfValue(context.Keyspace.Peek(args[key.Position]), perElement);
        return sum;
    }

    /// <summary>
    /// The cost of a difference or an intersection, which looks up the elements of its first or smallest source in the
    /// other sources.
    /// </summary>
    private long OfLookups(Command command, CommandArgs args, int perElement, bool isDifference)
    {
        FindSources(command, args);
        RedisValue walked = default;
        long total = 0;
        for (int i = 0; i < _sourceKeys.Count; i++)
        {
            RedisValue source = context.Keyspace.Peek(args[_sourceKeys[i].Position]);
            total += CountOf(source);
            if (i == 0 || (!isDifference && CountOf(source) < CountOf(walked)))
                walked = source;
        }

        // SDIFF changes its algorithm once the lookups exceed twice the number of all elements, so charge no more.
        long lookups = Math.Min(CountOf(walked) * _sourceKeys.Count, total * 2);
        return OfValue(walked, perElement) + lookups * Lookup;
    }

    /// <summary>The cost of SORT, in which each BY or GET pattern looks up a key for each element.</summary>
    private long OfSort(CommandArgs args)
    {
        RedisValue value = context.Keyspace.Peek(args[1]);
        int comparisonsPerElement = BitOperations.Log2((ulong)CountOf(value));
        int optionArguments = args.Count - 2;
        return OfValue(value, SetElement + 3 * comparisonsPerElement) + CountOf(value) * optionArguments * Lookup;
    }

    /// <summary>
    /// The cost of visiting COUNT elements (10 by default), and of matching each against the pattern.
    /// </summary>
    private static long OfScan(CommandArgs args, int firstOption, long size)
    {
        long count = 10, perElement = SetElement;
        for (int i = firstOption; i + 1 < args.Count; i++)
        {
            if (args.Is(i, "count"u8) && Numbers.TryParseInteger(args[i + 1], out long wanted))
                count = wanted;
            else if (args.Is(i, "match"u8))
                perElement = SetElement + args[i + 1].Length / 4;
        }

        return Math.Clamp(count, 0, size) * perElement;
    }

    /// <summary>The cost of reaching an index of a list, which is walked node by node from its nearer end.</summary>
    private long OfSeek(CommandArgs args)
    {
        if (!Numbers.TryParseInteger(args[2], out long index) || index is > -1000 and < 1000)
            return 0;
        long count = CountOf(context.Keyspace.Peek(args[1]));
        long position = Math.Clamp(index < 0 ? count + index : index, 0, count);
        return Math.Min(position, count - position) / SkippedElements;
    }
}
