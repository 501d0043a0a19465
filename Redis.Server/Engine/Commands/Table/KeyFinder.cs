using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>A key among a command's arguments.</summary>
internal readonly record struct KeyPosition(int Position, KeyFlags Flags);

/// <summary>Finds the keys of a command by its key specifications (Redis's getKeysUsingKeySpecs).</summary>
internal static class KeyFinder
{
    private const int NotFound = -1;

    /// <summary>
    /// Adds the command's keys to <paramref name="keys"/>. Returns false if the arguments do not fit the
    /// specifications. Older releases find some keys differently. A caller that affects replicated state must therefore
    /// pass the group version.
    /// </summary>
    public static bool TryFind(Command command, CommandArgs args, List<KeyPosition> keys,
        int version = GroupVersion.Newest)
    {
        if (command.KeyParser is { } parse && version >= GroupVersion.ParsedKeys)
            return command.Accepts(args.Count) && parse(args, keys);

        foreach (KeySpec spec in command.Keys)
        {
            if (spec.Begin == BeginSearch.Unknown || !TryFindFirst(spec, args, out int first))
                continue;
            if (!TryAdd(spec, command, args, first, keys))
                return false;
        }

        return command.ExtraKeyFinder?.Invoke(args, keys) ?? true;
    }

    private static bool TryFindFirst(KeySpec spec, CommandArgs args, out int first)
    {
        first = spec.Position;
        if (spec.Begin == BeginSearch.Index)
            return true;

        int keywordAt = spec.StartFrom > 0 ? FindKeywordForward(spec, args) : FindKeywordBackward(spec, args);
        first = keywordAt + 1;
        return keywordAt != NotFound;
    }

    private static int FindKeywordForward(KeySpec spec, CommandArgs args)
    {
        byte[] word = spec.WordBytes;
        for (int i = spec.StartFrom; i < args.Count - 1; i++)
        {
            if (args.Is(i, word))
                return i;
        }

        return NotFound;
    }

    /// <summary>For a negative StartFrom, which counts from the end of the arguments.</summary>
    private static int FindKeywordBackward(KeySpec spec, CommandArgs args)
    {
        byte[] word = spec.WordBytes;
        for (int i = args.Count + spec.StartFrom; i > 1; i--)
        {
            if (args.Is(i, word))
                return i;
        }

        return NotFound;
    }

    private static int LastOfRange(KeySpec spec, int first, int argumentCount)
    {
        if (spec.LastKey >= 0)
            return first + spec.LastKey;

        // A negative LastKey counts back from the end. A Limit of 2, as in XREAD, puts that end halfway through the
        // remaining arguments.
        int end = spec.Limit == 0 ? argumentCount : first + (argumentCount - first) / spec.Limit;
        return end + spec.LastKey;
    }

    private static bool TryAdd(KeySpec spec, Command command, CommandArgs args, int first, List<KeyPosition> keys)
    {
        long last;
        if (spec.Find == FindKeys.Range)
        {
            last = LastOfRange(spec, first, args.Count);
        }
        else
        {
            int countAt = first + spec.CountAt;
            if (countAt >= args.Count || !Numbers.TryParseInteger(args[countAt], out long count)
                || count is < 0 or > int.MaxValue)
            {
                return false;
            }

            first += spec.FirstKey;
            last = first + (count - 1) * spec.Step;
        }

        if (last >= args.Count || last < first)
            return false;
        KeyFlags flags = command.KeyFlagsOf?.Invoke(args) ?? spec.Flags;
        for (int i = first; i <= last; i += spec.Step)
            keys.Add(new KeyPosition(i, flags));
        return true;
    }
}
