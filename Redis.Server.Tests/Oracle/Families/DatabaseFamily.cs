using FsCheck;
using FsCheck.Fluent;

namespace Redis.Server.Tests.Oracle.Families;

/// <summary>Several databases: SELECT, MOVE, SWAPDB, COPY … DB, FLUSHDB, also in scripts.</summary>
internal static class DatabaseFamily
{
    private const string InScript = """
        redis.call('set', KEYS[1], 'script')
        local reply = redis.pcall('select', ARGV[1])
        redis.call('append', KEYS[1], 'x')
        return reply
        """;

    /// <summary>One of <see cref="Dataset.Databases"/>, or occasionally an invalid index.</summary>
    private static readonly Gen<byte[][]> Database = Words.Often(
        (20, Words.Number(0, Dataset.Databases - 1)),
        (1, Words.OneOf("16", "-1", "2147483647", "2147483648", "-2147483649", "9223372036854775808", "x", "")));

    public static CommandFamily Instance { get; } = new("databases", Gen.OneOf(
        Words.Command("SELECT", Database),
        Words.Command("SELECT", Words.Number(0, Dataset.Databases - 1)),
        Words.Command("MOVE", Words.Key, Database),
        Words.Command("MOVE", Words.Key, Words.Number(0, Dataset.Databases - 1)),
        Words.Command("SWAPDB", Database, Database),
        Words.Command("COPY", Words.Key, Words.Key, Words.Text("DB"), Database, Words.Maybe(Words.Text("REPLACE"))),
        Words.Command("SET", Words.Key, Words.Value),
        Words.Command("SET", Words.Key, Words.Value, Words.Text("PX"), Words.Number(1_000_000, 2_000_000)),
        Words.Command("RPUSH", Words.Key, Words.Some(1, 3, Words.Member)),
        Words.Command("HSET", Words.Key, Words.Some(1, 3, Words.Member, Words.Value)),
        Words.Command("DEL", Words.Key),
        Words.Command("EXPIRE", Words.Key, Words.OneOf("-1", "1000")),
        Words.Command("GET", Words.Key),
        Words.Command("EXISTS", Words.Key, Words.Key),
        Words.Command("DBSIZE"),
        Words.Command("FLUSHDB", Words.Maybe(Words.OneOf("ASYNC", "SYNC", "now"))),
        Words.Command("EVAL", Words.Text(InScript), Words.Text("1"), Words.Key, Database)),
        new Dictionary<string, ReplyRule>());
}
