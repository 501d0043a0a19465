using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Writes the command that sends hash field expiries to a Redis replica of any version. Redis before 7.4 and Valkey
/// before 9 lack HPEXPIREAT, and log an error if their master sends it. The command is therefore wrapped in a script,
/// whose redis.pcall ignores the error.
/// </summary>
internal static class FieldExpiryCommand
{
    /// <summary>The maximum number of fields per command.</summary>
    public const int MaxFields = 500;

    private static ReadOnlySpan<byte> Script =>
        "for i=1,#ARGV,2 do redis.pcall('HPEXPIREAT',KEYS[1],ARGV[i],'FIELDS',1,ARGV[i+1]) end"u8;

    /// <summary>
    /// Starts a command. The caller must then call <see cref="Add"/> <paramref name="fields"/> times.
    /// </summary>
    public static void Begin(RespWriter commands, ReadOnlySpan<byte> key, int fields)
    {
        commands.ArrayHeader(4 + (2 * fields));
        commands.BulkString("EVAL"u8);
        commands.BulkString(Script);
        commands.BulkString("1"u8);
        commands.BulkString(key);
    }

    /// <summary>Adds a field and its expiry in Unix milliseconds.</summary>
    public static void Add(RespWriter commands, ReadOnlySpan<byte> field, long time)
    {
        commands.BulkInteger(time);
        commands.BulkString(field);
    }

    /// <summary>Writes all field expiries of a hash.</summary>
    /// <returns>The number of commands written.</returns>
    public static int Write(RespWriter commands, ReadOnlySpan<byte> key, FieldExpiries times)
    {
        int count = 0;
        for (int i = 0; i < times.Count; i++)
        {
            if (i % MaxFields == 0)
            {
                Begin(commands, key, Math.Min(MaxFields, times.Count - i));
                count++;
            }

            Add(commands, times.NameAt(i), times.TimeAt(i));
        }

        return count;
    }
}
