using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Debugging;

/// <summary>The DEBUG subcommands that inspect values on this node.</summary>
internal sealed class DebugValues(ServerOptions options, Databases databases, IGroupView group)
{
    // A DUMP payload wraps the value in a type byte, a version and a checksum.
    private const int DumpOverhead = 1 + 2 + 8;

    public void Digest(ClientConnection client, CommandArgs args, RespWriter reply) =>
        reply.SimpleString(Encoding.ASCII.GetBytes(RedisDigest.Of(databases).ToString()));

    public static void DigestValue(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        reply.ArrayHeader(args.Count - 2);
        Keyspace keyspace = LocalClient.Of(client).Keyspace;
        for (int i = 2; i < args.Count; i++)
            reply.SimpleString(Encoding.ASCII.GetBytes(RedisDigest.Of(keyspace, args[i]).ToString()));
    }

    public void Object(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryFind(client, args, reply, out RedisValue value))
            return;

        using DumpPayload dump = new();
        int idle = LocalClient.Of(client).Keyspace.IdleSeconds(args[2], group.Time);
        // Redis's LRU clock: the time of the last access in seconds, truncated to 24 bits.
        long lruClock = ((Platform.UnixMilliseconds / 1000) - idle) & 0xFFFFFF;
        string list = value.Object is QuickList quickList && value.Encoding == "quicklist"
            ? ListDetails(quickList) : "";
        reply.SimpleString(Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture,
            $"Value at:0x{value.GetHashCode():x12} refcount:{ObjectCommands.RefCountOf(value)} encoding:{value.Encoding} " +
            $"serializedlength:{dump.Write(value).Length - DumpOverhead} lru:{lruClock} lru_seconds_idle:{idle}{list}")));
    }

    /// <summary>DEBUG LISTPACK. Gives Redis's reply, but prints nothing.</summary>
    public static void ListPack(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (TryFind(client, args, reply, out RedisValue value))
        {
            ReplyStatusOrError(reply, value.Encoding == "listpack", "Listpack structure printed on stdout",
                "ERR Not a listpack encoded object.");
        }
    }

    /// <summary>DEBUG QUICKLIST. Gives Redis's reply, but prints nothing.</summary>
    public static void QuickList(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (TryFind(client, args, reply, out RedisValue value))
        {
            ReplyStatusOrError(reply, value.Object is QuickList, "Quicklist structure printed on stdout",
                "ERR Not a quicklist encoded object.");
        }
    }

    public static void StringLength(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryFind(client, args, reply, out RedisValue value))
            return;

        string text = string.Create(CultureInfo.InvariantCulture,
            $"key_sds_len:{args[2].Length}, key_sds_avail:0, key_zmalloc: {HeapSize.Array(args[2].Length)}, " +
            $"val_sds_len:{(value.IsString ? value.Length : 0)}, val_sds_avail:0, val_zmalloc: {value.MemoryBytes}");
        ReplyStatusOrError(reply, value.IsString && !value.IsInteger, text, "ERR Not an sds encoded string.");
    }

    public void TableStatistics(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!Numbers.TryParseInteger(args[2], out long number))
        {
            reply.Error(Errors.NotInteger);
        }
        else if (number < 0 || number >= options.Data.Databases)
        {
            reply.Error("ERR Out of range database"u8);
        }
        else
        {
            Keyspace keyspace = databases[(int)number];
            reply.VerbatimString("txt"u8,
                Encoding.ASCII.GetBytes($"[Dictionary HT]\n{Table(keyspace.Count)}[Expires HT]\n{Table(keyspace.ExpiringCount)}"));
        }
    }

    public static void TableStatisticsOfKey(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryFind(client, args, reply, out RedisValue value))
            return;

        if (value.Encoding is "hashtable" or "skiplist")
            reply.VerbatimString("txt"u8, Encoding.ASCII.GetBytes(Table(value.Object!.Count)));
        else
            reply.Error("ERR The value stored at the specified key is not represented using an hash table"u8);
    }

    private static string Table(int count) => count == 0
        ? "Hash table 0 stats (main hash table):\nNo stats available for empty dictionaries\n"
        : string.Create(CultureInfo.InvariantCulture,
            $"Hash table 0 stats (main hash table):\n table size: {System.Numerics.BitOperations.RoundUpToPowerOf2((uint)count)}\n number of elements: {count}\n");

    private static string ListDetails(QuickList list)
    {
        long bytes = 0;
        for (QuickListNode? node = list.Head; node is not null; node = node.Next)
            bytes += node.Size;

        double average = list.NodeCount == 0 ? 0 : (double)list.Count / list.NodeCount;
        return string.Create(CultureInfo.InvariantCulture,
            $" ql_nodes:{list.NodeCount} ql_avg_node:{average:0.00} ql_listpack_max:{list.Fill} ql_compressed:0 ql_uncompressed_size:{bytes}");
    }

    private static void ReplyStatusOrError(RespWriter reply, bool hasExpectedEncoding, string text, string error)
    {
        if (hasExpectedEncoding)
            reply.SimpleString(Encoding.ASCII.GetBytes(text));
        else
            reply.Error(error);
    }

    private static bool TryFind(ClientConnection client, CommandArgs args, RespWriter reply, out RedisValue value)
    {
        value = LocalClient.Of(client).Keyspace.Peek(args[2]);
        if (value.IsNone)
            reply.Error(Errors.NoSuchKey);

        return !value.IsNone;
    }
}
