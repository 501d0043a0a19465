namespace Redis.Server.Engine;

/// <summary>
/// Tells any Redis when fields of a hash expire. Those before 7.4, and Valkey before 9, do not know the command for it:
/// in a script they pass over it, while outside of one they would log an error of their master.
/// </summary>
internal static class FieldTimesCommand
{
    /// <summary>The most fields that one command is to name.</summary>
    public const int MostFields = 500;

    private static ReadOnlySpan<byte> Script =>
        "for i=1,#ARGV,2 do redis.pcall('HPEXPIREAT',KEYS[1],ARGV[i],'FIELDS',1,ARGV[i+1]) end"u8;

    /// <summary>Begins a command for so many fields.</summary>
    public static void Begin(RespWriter commands, ReadOnlySpan<byte> key, int fields)
    {
        commands.ArrayHeader(4 + (2 * fields));
        commands.BulkString("EVAL"u8);
        commands.BulkString(Script);
        commands.BulkString("1"u8);
        commands.BulkString(key);
    }

    /// <summary>The next field, and its time in milliseconds.</summary>
    public static void Add(RespWriter commands, ReadOnlySpan<byte> field, long time)
    {
        commands.BulkInteger(time);
        commands.BulkString(field);
    }

    /// <summary>Says all of a hash's times.</summary>
    /// <returns>How many commands that took.</returns>
    public static int Write(RespWriter commands, ReadOnlySpan<byte> key, ExpiryTable times)
    {
        int count = 0;
        for (int i = 0; i < times.Count; i++)
        {
            if (i % MostFields == 0)
            {
                Begin(commands, key, Math.Min(MostFields, times.Count - i));
                count++;
            }

            Add(commands, times.NameAt(i), times.TimeAt(i));
        }

        return count;
    }
}
