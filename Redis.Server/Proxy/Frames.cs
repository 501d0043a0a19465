using System.Text;

namespace Redis.Server.Proxy;

/// <summary>The requests and replies that the proxy makes itself.</summary>
internal static class Frames
{
    /// <summary>Takes the place of a call that the proxy answers. Any client may send it in any state.</summary>
    public static readonly byte[] Health = Request("RAFT.HEALTH");

    /// <summary>A request that every node refuses, which makes an open transaction fail.</summary>
    public static readonly byte[] Invalid = Request("RAFT.HEALTH", "abort");

    public static readonly byte[] Exec = Request("EXEC");
    public static readonly byte[] Reset = Request("RESET");
    public static readonly byte[] Unwatch = Request("UNWATCH");
    public static readonly byte[] SelectDefault = Request("SELECT", "0");
    public static readonly byte[] ReplyOn = Request("CLIENT", "REPLY", "ON");

    public static readonly byte[] Ok = "+OK\r\n"u8.ToArray();
    public static readonly byte[] Queued = "+QUEUED\r\n"u8.ToArray();
    public static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    public static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();
    public static readonly byte[] FlushCache = ">2\r\n$10\r\ninvalidate\r\n_\r\n"u8.ToArray();

    public static readonly byte[] OutcomeUnknown =
        Error("TIMEOUT outcome unknown: the node did not answer, and the proxy cannot safely resend this request");

    public static readonly byte[] NotServed =
        Error("TRYAGAIN the node did not answer, and the request has had no effect");

    public static readonly byte[] ReadOvertaken =
        Error("TRYAGAIN the node did not answer, and a later write of this connection may have changed the result");

    public static readonly byte[] NoScript = Error("NOSCRIPT No matching script. Please use EVAL.");

    public static readonly byte[] SlotMoving =
        Error("TRYAGAIN the key is moving to another shard group, and the request has had no effect");

    public static readonly byte[] OtherGroup =
        Error("ERR the request is for another shard group, and the node does not relay it: see raft.follower-proxy");

    public static readonly byte[] TokenAfterWatch = Error(ProxyProtocol.TokenAfterWatch);
    public static readonly byte[] NoCluster = Error("ERR This instance has cluster support disabled");
    public static readonly byte[] NoSentinel = Error("ERR unknown command 'SENTINEL', with args beginning with: ");
    public static readonly byte[] TooManyClients = Error("ERR max number of clients reached");

    public static byte[] Error(string text) => Encoding.Latin1.GetBytes($"-{text}\r\n");

    public static byte[] Request(params IEnumerable<string> words) =>
        Request([.. words.Select(Encoding.ASCII.GetBytes)]);

    public static byte[] Request(List<byte[]> words)
    {
        using RespWriter writer = new();
        writer.ArrayHeader(words.Count);
        foreach (byte[] word in words)
            writer.BulkString(word);

        return writer.Written.ToArray();
    }

    public static bool IsError(ReadOnlySpan<byte> reply) => reply[0] == '-';

    /// <summary>Whether a reply is an error that begins with these words.</summary>
    public static bool IsError(ReadOnlySpan<byte> reply, string words) =>
        IsError(reply) && reply.Length > words.Length && Ascii.Equals(reply.Slice(1, words.Length), words);

    /// <summary>The length of a frame's first line, with its CR LF.</summary>
    public static int HeaderLength(ReadOnlySpan<byte> frame) => frame.IndexOf((byte)'\r') + 2;

    /// <summary>The number in a frame's first line.</summary>
    public static long Count(ReadOnlySpan<byte> frame) =>
        Numbers.TryParseInteger(frame[1..(HeaderLength(frame) - 2)], out long count) ? count : 0;

    /// <summary>The beginning of a reply's first line, for a message.</summary>
    public static string Text(ReadOnlySpan<byte> reply) =>
        Encoding.Latin1.GetString(reply[1..Math.Min(HeaderLength(reply) - 2, 200)]);

    /// <summary>The content of a frame that is a bulk string, or begins with one; empty for any other.</summary>
    public static ReadOnlySpan<byte> StringAt(ReadOnlySpan<byte> frame) =>
        frame is [(byte)'$', not (byte)'-', ..] ? frame.Slice(HeaderLength(frame), (int)Count(frame)) : [];

    public static void SendArrayHeader(this ILink link, long count) => SendHeader(link, (byte)'*', count);

    public static void SendWord(this ILink link, ReadOnlySpan<byte> word)
    {
        SendHeader(link, (byte)'$', word.Length);
        link.Send(word);
        link.Send("\r\n"u8);
    }

    public static void SendWords(this ILink link, params IEnumerable<string> words)
    {
        foreach (string word in words)
            link.SendWord(Encoding.Latin1.GetBytes(word));
    }

    private static void SendHeader(ILink link, byte type, long count)
    {
        Span<byte> line = stackalloc byte[24];
        line[0] = type;
        count.TryFormat(line[1..], out int digits, provider: System.Globalization.CultureInfo.InvariantCulture);
        "\r\n"u8.CopyTo(line[(1 + digits)..]);
        link.Send(line[..(digits + 3)]);
    }
}
