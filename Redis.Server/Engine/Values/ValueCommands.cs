namespace Redis.Server.Engine.Values;

/// <summary>
/// Writes a value as the commands that recreate it, like Redis's AOF rewrite. The output comes in pieces of bounded
/// size, so that a large value need not be buffered whole.
/// </summary>
internal static class ValueCommands
{
    /// <summary>The target size of a piece, which the key and the last member may exceed.</summary>
    public const int PieceBytes = 64 * 1024;

    /// <summary>
    /// Returns an enumeration that writes one piece to <paramref name="output"/> per step; the yielded values mean
    /// nothing. The caller takes the piece after each step, and takes a final, possibly empty piece when the
    /// enumeration ends. Returns null if the value cannot be expressed as commands.
    /// </summary>
    public static IEnumerable<bool>? Write(byte[] key, in RedisValue value, RespWriter output)
    {
        if (value.Object is { } collection)
            return collection.Serializer.WriteCommands(collection, key, output);
        if (value.IsString && value.Length > 0)
            return WriteString(key, value.ToArray(), output);
        return null;
    }

    /// <summary>Whether a piece is the first one of its value. Only a first piece starts with DEL.</summary>
    public static bool IsFirstPiece(ReadOnlySpan<byte> piece) => piece.StartsWith("*2\r\n$3\r\nDEL\r\n"u8);

    /// <summary>Writes the DEL command with which every value starts.</summary>
    public static void Delete(byte[] key, RespWriter output)
    {
        output.ArrayHeader(2);
        output.BulkString("DEL"u8);
        output.BulkString(key);
    }

    /// <summary>Writes commands that add a collection's members, as many per command as fit in a piece.</summary>
    public static IEnumerable<bool> WriteMembers(
        byte[] key, string command, int count, int argumentsPerMember, Action<int> write, RespWriter output)
    {
        Delete(key, output);
        for (int next = 0; next < count;)
        {
            int headerOffset = output.BeginDeferred();
            output.BulkString(command);
            output.BulkString(key);
            int first = next;
            int membersOffset = output.Length; // the key does not count, because it alone may fill a piece
            for (; next < count && output.Length - membersOffset < PieceBytes; next++)
                write(next);

            output.EndDeferred(headerOffset, '*', 2 + ((next - first) * argumentsPerMember));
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
