using System.Buffers.Text;

namespace Redis.Server.Protocol;

/// <summary>
/// Translates a reply between RESP versions. RESP3 is downgraded in the same way as in <see cref="RespWriter"/>. From
/// RESP2 only nulls are upgraded, because an array does not show whether it stood for a map or a set.
/// </summary>
internal static class ReplyTranslation
{
    /// <summary>Writes a complete reply in the protocol version of the given writer.</summary>
    public static void Write(ReadOnlySpan<byte> reply, RespWriter to)
    {
        while (!reply.IsEmpty)
        {
            int end = reply.IndexOf("\r\n"u8);
            ReadOnlySpan<byte> line = reply[..end];
            reply = reply[(end + 2)..];
            ReadOnlySpan<byte> text = [];
            bool isString = line[0] is (byte)'$' or (byte)'=';
            int length = isString ? Number(line) : -1;
            if (length >= 0)
            {
                text = reply[..length];
                reply = reply[(length + 2)..];
            }

            Write(line, text, to);
        }
    }

    private static void Write(ReadOnlySpan<byte> line, ReadOnlySpan<byte> text, RespWriter to)
    {
        // The types of RESP3: _ null, = verbatim string, % map, ~ set, "," double, ( big number, # boolean.
        switch (line[0])
        {
            case (byte)'$' when Number(line) < 0:
            case (byte)'_':
                to.Null();
                break;
            case (byte)'*' when Number(line) < 0:
                to.NullArray();
                break;
            case (byte)'$':
                to.BulkString(text);
                break;
            case (byte)'=' when to.Version == 2:
                to.BulkString(text["txt:".Length..]);
                break;
            case (byte)'=':
                to.Raw(line);
                to.Raw("\r\n"u8);
                to.Raw(text);
                to.Raw("\r\n"u8);
                break;
            case (byte)'%':
                to.MapHeader(Number(line));
                break;
            case (byte)'~':
                to.SetHeader(Number(line));
                break;
            case (byte)',' or (byte)'(' when to.Version == 2:
                to.BulkString(line[1..]);
                break;
            case (byte)'#' when to.Version == 2:
                to.Integer(line[1] == 't');
                break;
            default:
                to.Raw(line);
                to.Raw("\r\n"u8);
                break;
        }
    }

    /// <summary>The length or count after the type byte; -1 for a RESP2 null or if there is no number.</summary>
    private static int Number(ReadOnlySpan<byte> line) =>
        Utf8Parser.TryParse(line[1..], out int number, out _) ? number : -1;
}
