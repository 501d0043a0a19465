using Raft.Storage;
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
        new ByteWriter(payload).Put(EntryPayload.ScriptAnswer).Put(entry).Put(number)
            .Put((byte)Verdicts.IndexOf(verdict)).Put(reply);
        return payload;
    }

    public static (long Entry, int Number, ScriptVerdict Verdict) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Long(), reader.Int(), Verdicts[reader.Byte()]);
    }

    public static byte[] Reply(ReadOnlySpan<byte> payload) => payload[HeaderSize..].ToArray();
}
