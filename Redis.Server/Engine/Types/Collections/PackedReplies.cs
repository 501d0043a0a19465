namespace Redis.Server.Engine;

/// <summary>Writes collection elements as replies.</summary>
internal static class PackedReplies
{
    /// <summary>Writes an element as a bulk string.</summary>
    public static void BulkString(this RespWriter reply, PackedElement element)
    {
        if (element.IsInteger)
            reply.BulkInteger(element.Integer);
        else
            reply.BulkString(element.Text);
    }
}
