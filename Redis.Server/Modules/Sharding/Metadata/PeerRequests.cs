using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>What groups ask and tell each other with RAFT.SHARDGROUP HEARD and TELL.</summary>
internal static class PeerRequests
{
    public static byte[] Ask(string group) => Request("HEARD"u8, Encoding.ASCII.GetBytes(group));

    public static byte[] Tell(ShardWriter entry) => Request("TELL"u8, entry.ToArray());

    /// <summary>
    /// Whether it can be read to its end, and whose it is: no other thing gets into the log in this way.
    /// </summary>
    public static bool IsNews(ReadOnlySpan<byte> entry, out string group)
    {
        group = "";
        try
        {
            ShardReader reader = new(entry);
            byte kind = reader.Byte();
            ShardAction action = (ShardAction)reader.Byte();
            if (action == ShardAction.Table)
            {
                group = reader.Table().Own.Id;
                return kind == Engine.EntryPayload.Shards;
            }

            group = reader.Text();
            reader.Number();
            for (int left = reader.Count(); left > 0; left--)
            {
                if (action == ShardAction.Common)
                    reader.Item();
                else
                    _ = (reader.Bytes().Length, reader.Bytes().Length);
            }

            return kind == Engine.EntryPayload.Shards && action is ShardAction.Common or ShardAction.Published;
        }
        catch (Exception exception)
            when (exception is FormatException or ArgumentException or IndexOutOfRangeException)
        {
            return false;
        }
    }

    private static byte[] Request(ReadOnlySpan<byte> word, ReadOnlySpan<byte> argument)
    {
        using RespWriter request = new();
        request.ArrayHeader(3);
        request.BulkString("RAFT.SHARDGROUP"u8);
        request.BulkString(word);
        request.BulkString(argument);
        return request.Written.ToArray();
    }
}
