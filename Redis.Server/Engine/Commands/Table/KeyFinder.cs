using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

/// <summary>A key among a command's arguments.</summary>
/// <param name="Position">The index of the argument.</param>
/// <param name="Flags">How the command accesses the key.</param>
internal readonly record struct KeyPosition(int Position, KeyFlags Flags);

/// <summary>Finds the keys of a command by its key specifications (Redis's getKeysUsingKeySpecs).</summary>
internal static class KeyFinder
{
    /// <summary>
    /// Adds the command's keys to <paramref name="keys"/>. Returns false if the arguments do not fit the
    /// specifications. Older releases find some keys differently. A caller that affects replicated state must therefore
    /// pass as <paramref name="version"/> the feature level that all members support.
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
        // The keys follow a keyword. A negative StartFrom counts from the last argument, and searches backward. The
        // search stops before the argument at "end".
        bool isForward = spec.StartFrom > 0;
        int end = isForward ? args.Count - 1 : 1;
        byte[] word = spec.WordBytes;
        int start = isForward ? spec.StartFrom : args.Count + spec.StartFrom;
        int step = isForward ? 1 : -1;
        for (int i = start; isForward ? i < end : i > end; i += step)
        {
            if (!args.Is(i, word))
                continue;
            first = i + 1;
            return true;
        }

        return false;
    }

    private static bool TryAdd(KeySpec spec, Command command, CommandArgs args, int first, List<KeyPosition> keys)
    {
        long last;
        if (spec.Find == FindKeys.Range)
        {
            // A negative LastKey counts back from the end of the arguments. With a Limit, only the first part of the
            // remaining arguments is considered (half of them for a Limit of 2), and LastKey counts back from the end
            // of that part.
            if (spec.LastKey >= 0)
                last = first + spec.LastKey;
            else if (spec.Limit == 0)
                last = args.Count + spec.LastKey;
            else
                last = first + (args.Count - first) / spec.Limit + spec.LastKey;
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
