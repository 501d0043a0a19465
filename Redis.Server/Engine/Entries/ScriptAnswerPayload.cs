using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// A log entry with the leader's answer to a query from a running Lua script. Every node runs the script, and must get
/// the same result. Two things would differ between nodes: whether a long-running script may continue (the verdict),
/// and the reply to a node-local command such as INFO. Whenever the script needs one of these, it makes a query and
/// waits for the leader's answer. Layout: kind, the script's log index (8 bytes, little-endian), the query's sequence
/// number within the script (4), verdict (1), reply (the rest). If the log has several answers to a query, the first
/// wins.
/// </summary>
internal static class ScriptAnswerPayload
{
    private const int HeaderSize = 14;

    // A verdict is encoded as its index in this list.
    private static ReadOnlySpan<ScriptVerdict> Verdicts =>
        [ScriptVerdict.Killed, ScriptVerdict.Continue, ScriptVerdict.OutOfMemory];

    public static byte[] Build(long scriptIndex, int queryNumber, ScriptVerdict verdict, ReadOnlySpan<byte> reply)
    {
        byte[] payload = new byte[HeaderSize + reply.Length];
        new ByteWriter(payload).Put(EntryPayload.ScriptAnswer).Put(scriptIndex).Put(queryNumber)
            .Put((byte)Verdicts.IndexOf(verdict)).Put(reply);
        return payload;
    }

    /// <summary>Returns the script's log index, the query's sequence number and the verdict.</summary>
    public static (long Entry, int Number, ScriptVerdict Verdict) Read(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        return (reader.Long(), reader.Int(), Verdicts[reader.Byte()]);
    }

    public static byte[] Reply(ReadOnlySpan<byte> payload) => payload[HeaderSize..].ToArray();
}
