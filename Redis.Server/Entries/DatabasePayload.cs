using Raft.Storage;
using Redis.Server.Protocol;

namespace Redis.Server.Entries;

/// <summary>
/// A payload about another database than 0: <c>SELECT number payload</c> as a request, the number in 4 bytes,
/// little-endian. What is about database 0 goes without. Release 0.1.0 takes it for a SELECT with too many
/// arguments, which does nothing: so where such an entry stands in the log decides whether it counts
/// (<see cref="Data.GroupVersion.Databases"/>), and nobody has to know beforehand.
/// </summary>
internal static class DatabasePayload
{
    private static ReadOnlySpan<byte> Begin => "*3\r\n$6\r\nSELECT\r\n$4\r\n"u8;

    private static ReadOnlySpan<byte> Middle => "\r\n$"u8;

    private static ReadOnlySpan<byte> End => "\r\n"u8;

    private static int LengthAt => Begin.Length + sizeof(int) + Middle.Length;

    /// <summary>Whether a payload names its database.</summary>
    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Begin);

    /// <summary>The length of a payload with its database.</summary>
    public static int LengthOf(int payload)
    {
        Span<byte> digits = stackalloc byte[Numbers.MaxIntegerLength];
        return LengthAt + Numbers.FormatInteger(payload, digits) + End.Length + payload + End.Length;
    }

    /// <summary>The payload, with its database unless that is 0.</summary>
    public static ReadOnlyMemory<byte> Wrap(int database, ReadOnlyMemory<byte> payload)
    {
        if (database == 0)
            return payload;

        byte[] wrapped = GC.AllocateUninitializedArray<byte>(LengthOf(payload.Length));
        Write(wrapped, database, payload.Span);
        return wrapped;
    }

    /// <summary>Writes the payload with its database, which is not 0.</summary>
    public static void Write(Span<byte> to, int database, ReadOnlySpan<byte> payload)
    {
        int digits = Numbers.FormatInteger(payload.Length, to[LengthAt..]);
        new ByteWriter(to).Put(Begin).Put(database).Put(Middle);
        new ByteWriter(to[(LengthAt + digits)..]).Put(End).Put(payload).Put(End);
    }

    /// <summary>Removes the database from the payload and returns its number.</summary>
    public static int Take(ref ReadOnlySpan<byte> payload)
    {
        if (!Is(payload))
            return 0;

        int database = new ByteReader(payload, Begin.Length).Int();
        payload = payload[(LengthAt + payload[LengthAt..].IndexOf(End) + End.Length)..^End.Length];
        return database;
    }
}
