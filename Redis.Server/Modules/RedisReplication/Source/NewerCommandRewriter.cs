using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// When this cluster replicates from a newer Redis, rewrites MSETEX, and SET with conditions such as IFEQ (Valkey 8.1,
/// Redis 8.4), as ordinary SET commands. The condition can be dropped, because the upstream Redis replicates a command
/// only if its condition was true.
/// </summary>
internal static class NewerCommandRewriter
{
    public static bool NeedsRewrite(CommandArgs args)
    {
        if (args.Is(0, "set"u8))
            return HasCondition(args);

        return args.Is(0, "msetex"u8) && args.Count > 3 && KeyCount(args) > 0;
    }

    public static void Translate(CommandArgs args, RespWriter commands)
    {
        // The range of the key-value arguments in "SET key value options" or "MSETEX numkeys key value ... options".
        bool isSet = args.Is(0, "set"u8);
        int first = isSet ? 1 : 2;
        int end = isSet ? 3 : 2 + (2 * KeyCount(args));
        List<int> options = [];
        for (int i = end; i < args.Count; i++)
        {
            if (IsCondition(args[i]))
                i++; // skip its operand
            else if (!args.Is(i, "nx"u8) && !args.Is(i, "xx"u8))
                options.Add(i);
        }

        for (int key = first; key < end; key += 2)
        {
            commands.ArrayHeader(3 + options.Count);
            commands.BulkString("SET"u8);
            commands.BulkString(args[key]);
            commands.BulkString(args[key + 1]);
            foreach (int option in options)
                commands.BulkString(args[option]);
        }
    }

    /// <summary>The number of keys of an MSETEX; 0 if it is malformed.</summary>
    private static int KeyCount(CommandArgs args) =>
        Numbers.TryParseInteger(args[1], out long keys) && keys > 0 && keys <= (args.Count - 2) / 2 ? (int)keys : 0;

    private static bool HasCondition(CommandArgs args)
    {
        for (int i = 3; i < args.Count - 1; i++)
        {
            if (IsCondition(args[i]))
                return true;
        }

        return false;
    }

    private static bool IsCondition(ReadOnlySpan<byte> option) =>
        option.Length > 2 && Ascii.EqualsIgnoreCase(option[..2], "if"u8);
}
