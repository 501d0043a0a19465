using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

internal static class PackedReplies
{
    public static void BulkString(this RespWriter reply, PackedElement element)
    {
        if (element.IsInteger)
            reply.BulkInteger(element.Integer);
        else
            reply.BulkString(element.Text);
    }

    /// <summary>Writes all elements of a listpack as bulk strings, in one pass.</summary>
    public static void BulkStrings(this RespWriter reply, in ListPack pack)
    {
        // Each element ends with its own size (the back length), and the listpack with an end byte.
        for (ReadOnlySpan<byte> rest = pack.Bytes[ListPack.HeaderSize..^1]; !rest.IsEmpty;)
        {
            if (ListPackCodec.IsShortText(rest[0], out int length))
            {
                reply.BulkString(rest.Slice(1, length));
                rest = rest[(length + 2)..]; // the header and the back length take one byte each
                continue;
            }

            reply.BulkString(ListPackCodec.Read(rest));
            int size = ListPackCodec.SizeAt(rest);
            rest = rest[(size + ListPackCodec.BackLengthSize(size))..];
        }
    }
}
