using System.Buffers.Binary;
using Redis.Server.Scripting;

namespace Redis.Server.Entries;

/// <summary>
/// The leader's answer to a script that has run for a while, or that asks about the node: kind, the script's entry (8
/// bytes, little-endian), number of the question (4), what becomes of the script (1), and the reply that it gets (the
/// rest). The first answer in the log counts.
/// </summary>
internal static class ScriptAnswerPayload
{
    private const int HeaderSize = 14;

    private static ReadOnlySpan<ScriptVerdict> Verdicts =>
        [ScriptVerdict.Killed, ScriptVerdict.GoOn, ScriptVerdict.OutOfMemory];

    public static byte[] Build(long entry, int number, ScriptVerdict verdict, ReadOnlySpan<byte> reply)
    {
        byte[] payload = new byte[HeaderSize + reply.Length];
        payload[0] = EntryPayload.ScriptAnswer;
        BinaryPrimitives.WriteInt64LittleEndian(payload.AsSpan(1), entry);
        BinaryPrimitives.WriteInt32LittleEndian(payload.AsSpan(9), number);
        payload[13] = (byte)Verdicts.IndexOf(verdict);
        reply.CopyTo(payload.AsSpan(HeaderSize));
        return payload;
    }

    public static (long Entry, int Number, ScriptVerdict Verdict) Read(ReadOnlySpan<byte> payload) =>
        (BinaryPrimitives.ReadInt64LittleEndian(payload[1..]), BinaryPrimitives.ReadInt32LittleEndian(payload[9..]),
            Verdicts[payload[13]]);

    public static byte[] Reply(ReadOnlySpan<byte> payload) => payload[HeaderSize..].ToArray();
}
