using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// The preconditions of EXEC, as in Valkey 9.2: IFEQ and IFNE take a key and a value, NX and XX take a key. The
/// transaction runs only if all of them hold.
/// </summary>
internal static class ExecConditions
{
    /// <summary>Adds the keys of the conditions. Returns false if the arguments are malformed.</summary>
    public static bool TryFindKeys(CommandArgs args, List<KeyPosition> keys)
    {
        for (int i = 1; i < args.Count; i += 1 + OperandCount(args, i))
        {
            int operands = OperandCount(args, i);
            if (operands == 0 || i + operands >= args.Count)
                return false;
            keys.Add(new KeyPosition(i + 1, KeyFlags.ReadOnly | KeyFlags.Access));
        }

        return true;
    }

    /// <summary>
    /// Evaluates the conditions. If one fails, writes the reply and returns false. The reply is a RESP null, or an
    /// error if a compared value is not a string.
    /// </summary>
    public static bool AreMet(CommandContext context, CommandArgs args)
    {
        for (int i = 1; i < args.Count; i += 1 + OperandCount(args, i))
        {
            RedisValue value = context.Keyspace.Find(args[i + 1]);
            bool isMet;
            if (OperandCount(args, i) == 2)
            {
                ValueCondition.TryParse(args[i], args[i + 2], out ValueCondition condition);
                if (!condition.TryCompare(context, value, out isMet))
                    return false;
            }
            else
            {
                isMet = args.Is(i, "xx"u8) ? !value.IsNone : value.IsNone;
            }

            if (!isMet)
            {
                context.Reply.NullArray();
                return false;
            }
        }

        return true;
    }

    /// <summary>The number of arguments that follow a condition's keyword; 0 if the keyword is unknown.</summary>
    private static int OperandCount(CommandArgs args, int index)
    {
        if (args.Is(index, "ifeq"u8) || args.Is(index, "ifne"u8))
            return 2;

        return args.Is(index, "nx"u8) || args.Is(index, "xx"u8) ? 1 : 0;
    }
}
