using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>
/// Writes a value as commands that make it anew, as Redis does in its AOF, some at a time. What is written must not
/// change meanwhile.
/// </summary>
internal static class ValueCommands
{
    /// <summary>So many bytes are written at a time, and some more.</summary>
    public const int PieceBytes = 64 * 1024;

    /// <summary>
    /// Each step writes a piece; the last one has come when there is no other, and may be empty. Null: the value cannot
    /// be written so.
    /// </summary>
    public static IEnumerable<bool>? Write(byte[] key, in RedisValue value, RespWriter output) =>
        value.Object is { } collection ? collection.Forms.WriteCommands(collection, key, output)
        : value.IsString && value.Length > 0 ? WriteString(key, value.ToArray(), output)
        : null;

    /// <summary>Whether a piece is the first of a value: it removes what may be there.</summary>
    public static bool IsBeginning(ReadOnlySpan<byte> piece) => piece.StartsWith("*2\r\n$3\r\nDEL\r\n"u8);

    /// <summary>What every value begins with.</summary>
    public static void Delete(byte[] key, RespWriter output)
    {
        output.ArrayHeader(2);
        output.BulkString("DEL"u8);
        output.BulkString(key);
    }

    /// <summary>Commands that add so many members each as fit into a piece.</summary>
    /// <param name="key">Which.</param>
    /// <param name="command">What adds members to it.</param>
    /// <param name="count">How many there are.</param>
    /// <param name="words">What the command takes of each.</param>
    /// <param name="write">Writes one of them, by its number.</param>
    /// <param name="output">Where to.</param>
    public static IEnumerable<bool> WriteMembers(
        byte[] key, string command, int count, int words, Action<int> write, RespWriter output)
    {
        Delete(key, output);
        for (int next = 0; next < count;)
        {
            int place = output.BeginDeferred();
            output.BulkString(command);
            output.BulkString(key);
            int first = next;
            for (; next < count && output.Length < PieceBytes; next++)
                write(next);

            output.EndDeferred(place, '*', 2 + ((next - first) * words));
            yield return true;
        }
    }

    private static IEnumerable<bool> WriteString(byte[] key, byte[] text, RespWriter output)
    {
        Delete(key, output);
        for (int next = 0; next < text.Length; next += PieceBytes)
        {
            output.ArrayHeader(3);
            output.BulkString("APPEND"u8);
            output.BulkString(key);
            output.BulkString(text.AsSpan(next, Math.Min(PieceBytes, text.Length - next)));
            yield return true;
        }
    }
}
