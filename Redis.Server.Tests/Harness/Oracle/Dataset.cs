using System.Text;

namespace Redis.Server.Tests.Harness;

/// <summary>Reads everything that a server holds.</summary>
internal static class Dataset
{
    /// <summary>The number of databases that generated requests use.</summary>
    public const int Databases = 3;

    /// <summary>
    /// The commands whose replies make up the whole dataset; <paramref name="ask"/> is used to list the keys. They
    /// leave the connection in database 0.
    /// </summary>
    public static IEnumerable<Request> Read(Func<Request, Reply> ask)
    {
        for (int database = Databases - 1; database >= 0; database--)
        {
            Request select = new("SELECT", $"{database}");
            ask(select);
            yield return select;
            foreach (Request request in ReadSelected(ask))
                yield return request;
        }
    }

    private static IEnumerable<Request> ReadSelected(Func<Request, Reply> ask)
    {
        Reply keys = ask(new Request("KEYS", "*"));
        yield return new Request("KEYS", "*");
        // Sorted, so that recordings do not depend on the order of our table.
        foreach (byte[] key in keys.Elements.OrderBy(k => k.AsString, StringComparer.Ordinal).Select(k => k.Text))
        {
            yield return Of("TYPE", key);
            yield return new Request(["OBJECT"u8.ToArray(), "ENCODING"u8.ToArray(), key]);
            yield return Of("PEXPIRETIME", key);
            if (ContentsOf(ask(Of("TYPE", key)).AsString, key) is { } contents)
                yield return contents;
        }
    }

    private static Request? ContentsOf(string type, byte[] key) => type switch
    {
        "string" => Of("GET", key),
        "list" => Of("LRANGE", key, "0", "-1"),
        "set" => Of("SMEMBERS", key),
        "hash" => Of("HGETALL", key),
        "zset" => Of("ZRANGE", key, "0", "-1", "WITHSCORES"),
        "stream" => new Request(
            ["XINFO"u8.ToArray(), "STREAM"u8.ToArray(), key, "FULL"u8.ToArray(), "COUNT"u8.ToArray(), "0"u8.ToArray()]),
        _ => null,
    };

    private static Request Of(string command, byte[] key, params string[] more) =>
        new([Encoding.ASCII.GetBytes(command), key, .. more.Select(Encoding.ASCII.GetBytes)]);
}
