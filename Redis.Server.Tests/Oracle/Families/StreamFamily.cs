using FsCheck;
using FsCheck.Fluent;

namespace Redis.Server.Tests.Oracle.Families;

/// <summary>Streams and consumer groups, except for clock-generated ids, which StreamReplyTests covers.</summary>
internal static class StreamFamily
{
    /// <summary>Valid entry ids, and occasionally an invalid one.</summary>
    private static readonly Gen<byte[][]> Id = Words.Often(
        (6, Gen.Choose(0, 30).SelectMany(ms => Gen.Choose(0, 3), (ms, sequence) => Part($"{ms}-{sequence}"))),
        (2, Words.Number(0, 30)),
        (1, Words.OneOf("0-0", "0", "-", "+", "(3", "(3-1", "7-", "x", "", "1-x", " 2", "3-+1", "18446744073709551616",
            "1-2-3", "-1")));

    private static readonly Gen<byte[][]> NewId = Words.Often(
        (12, Gen.Choose(0, 30).SelectMany(ms => Gen.Choose(0, 3), (ms, sequence) => Part($"{ms}-{sequence}"))),
        (12, Words.OneOf("1-*", "5-*", "12-*", "20-*", "30-*", "31-*", "0-*")),
        (3, Words.Number(0, 30)),
        (1, Id));

    private static readonly Gen<byte[][]> Edge = Words.Often((3, Words.OneOf("-", "+")), (2, Id),
        (1, Words.OneOf("(0-0", "(2", "(5-1", "(0", "(")));

    private static readonly Gen<byte[][]> Group = Words.Often((8, Words.OneOf("g", "h")), (1, Words.OneOf("", "none")));

    private static readonly Gen<byte[][]> Consumer = Words.OneOf("ann", "bob", "5");

    /// <summary>The requested idle times are far from any actual one, so that the clocks do not matter.</summary>
    private static readonly Gen<byte[][]> Idle = Words.Often((6, Words.OneOf("0", "0", "-1", "100000000")),
        (1, Words.OneOf("x", "", "1.5")));

    private static readonly Gen<byte[][]> Pairs = Words.Some(1, 3, Words.Member,
        Words.AnyOf(Words.Member, Words.Value));

    private static readonly Gen<byte[][]> Trim = Words.AnyOf(
        Words.All(Words.OneOf("MAXLEN", "maxlen"), Words.Maybe(Words.OneOf("=", "~")), Words.Count),
        Words.All(Words.OneOf("MINID", "minid"), Words.Maybe(Words.OneOf("=", "~")), Id),
        Words.All(Words.Text("MAXLEN"), Words.Text("~"), Words.Count, Words.Text("LIMIT"), Words.Count),
        Words.All(Words.Text("LIMIT"), Words.Count));

    private static readonly Gen<byte[][]> ClaimOptions = Words.Some(0, 2, Words.AnyOf(
        Words.OneOf("FORCE", "JUSTID", "force"),
        Words.All(Words.Text("IDLE"), Words.OneOf("0", "500000000", "x")),
        Words.All(Words.Text("TIME"), Words.OneOf("1000", "-5", "99999999999999", "x")),
        Words.All(Words.Text("RETRYCOUNT"), Words.Integer),
        Words.All(Words.Text("LASTID"), Id)));

    private static readonly Gen<byte[][]> Count = Words.Maybe(Words.OneOf("COUNT", "count"), Words.Count);

    private static readonly Gen<byte[][]> MakeGroup = Words.All(
        Words.Text("CREATE"), Words.Key, Group, Words.Often((3, Words.OneOf("0", "$")), (1, Id)),
        Words.Often((3, Words.Text("MKSTREAM")), (1, Words.Maybe(Words.Text("ENTRIESREAD"), Words.Integer))));

    private static readonly Gen<byte[][]> References = Words.Often((3, Words.OneOf("KEEPREF", "DELREF", "ACKED")),
        (1, Words.OneOf("acked", "junk")));

    private static readonly Gen<byte[][]> Ids = Words.All(Words.OneOf("IDS", "ids"), Words.Counted(1, 4, Id));

    private static readonly Gen<Request> WithReferences = Gen.Frequency(
        (3, Words.Command("XDELEX", Words.Key, Words.Maybe(References), Ids, Words.Maybe(References))),
        (4, Words.Command("XACKDEL", Words.Key, Group, Words.Maybe(References), Ids)),
        (2, Words.Command("XADD", Words.Key, Words.Maybe(References), Words.Maybe(Trim), Words.Maybe(References), NewId,
            Pairs)),
        (2, Words.Command("XTRIM", Words.Key, Words.Maybe(References), Trim, Words.Maybe(References))),
        (1, Words.Command("XCFGSET", Words.Key, Words.Some(0, 2, Words.OneOf("IDMP-DURATION", "idmp-maxsize", "junk"),
            Words.AnyOf(Words.Number(1, 20), Words.Integer)))),
        (4, Words.Command("XNACK", Words.Key, Group, Words.OneOf("SILENT", "FAIL", "FATAL", "fail", "junk"), Ids,
            Words.Some(0, 2, Words.AnyOf(Words.OneOf("FORCE", "junk"), Words.All(Words.Text("RETRYCOUNT"), Words.Count))))),
        (4, Words.Command("XREADGROUP", Words.Text("GROUP"), Group, Consumer, Words.Text("CLAIM"), Idle,
            Words.Maybe(Words.Text("NOACK")), Words.Text("STREAMS"), Words.Key, Words.OneOf(">", ">", ">", "0"))));

    private static readonly Gen<Request> Common = Gen.Frequency(
        (14, Words.Command("XADD", Words.Key, NewId, Pairs)),
        (3, Words.Command("XADD", Words.Key, Words.Maybe(Words.OneOf("NOMKSTREAM", "nomkstream")), Words.Maybe(Trim),
            NewId, Pairs)),
        (1, Words.Command("XLEN", Words.Key)),
        (2, Words.Command("XRANGE", Words.Key, Edge, Edge, Count)),
        (2, Words.Command("XREVRANGE", Words.Key, Edge, Edge, Count)),
        (2, Words.Command("XDEL", Words.Key, Words.Some(1, 3, Id))),
        (1, Words.Command("XTRIM", Words.Key, Trim)),
        // An id above any that may be deleted: 7.0 accepts a lower one, but later versions reject it.
        (1, Words.Command("XSETID", Words.Key, Words.OneOf("40-0", "41", "x", "+"),
            Words.Maybe(Words.Text("ENTRIESADDED"), Words.Integer))),
        // + is an id since 7.4
        (2, Words.Command("XREAD", Count, Words.Text("STREAMS"), Words.Key,
            Words.AnyOf(Id.Where(id => id[0] is not [(byte)'+']), Words.OneOf("0", "$")))),
        (1, Words.Command("XREAD", Count, Words.Text("STREAMS"), Words.Key, Words.Key, Words.OneOf("0", "3", "$"),
            Words.OneOf("0", "3", ">"))),
        (5, Words.Command("XGROUP", MakeGroup)),
        (1, Words.Command("XGROUP", Words.AnyOf(
            Words.All(Words.Text("SETID"), Words.Key, Group, Words.OneOf("0", "$", "3", "x"),
                Words.Maybe(Words.Text("ENTRIESREAD"), Words.Count)),
            Words.All(Words.Text("DESTROY"), Words.Key, Group),
            Words.All(Words.Text("DELCONSUMER"), Words.Key, Group, Consumer)))),
        (8, Words.Command("XREADGROUP", Words.Text("GROUP"), Group, Consumer, Count, Words.Maybe(Words.Text("NOACK")),
            Words.Text("STREAMS"), Words.Key, Words.Often((5, Words.Text(">")), (2, Words.Text("0")), (1, Id)))),
        (1, Words.Command("XREADGROUP", Words.Text("GROUP"), Group, Consumer, Words.Text("STREAMS"), Words.Key,
            Words.Key, Words.Text(">"), Words.Text(">"))),
        (3, Words.Command("XACK", Words.Key, Group, Words.Some(1, 4, Id))),
        (1, Words.Command("XPENDING", Words.Key, Group)),
        (2, Words.Command("XPENDING", Words.Key, Group, Words.Maybe(Words.Text("IDLE"), Idle), Edge, Edge, Words.Count,
            Words.Maybe(Consumer))),
        (3, Words.Command("XCLAIM", Words.Key, Group, Consumer, Idle, Words.Some(1, 4, Id), ClaimOptions)),
        (2, Words.Command("XAUTOCLAIM", Words.Key, Group, Consumer, Idle, Edge, Count,
            Words.Maybe(Words.Text("JUSTID")))),
        (2, Words.Command("XINFO", Words.AnyOf(
            Words.All(Words.Text("STREAM"), Words.Key,
                Words.Maybe(Words.Text("FULL"), Words.Maybe(Words.Text("COUNT"), Words.Count))),
            Words.All(Words.Text("GROUPS"), Words.Key),
            Words.All(Words.Text("CONSUMERS"), Words.Key, Group)))),
        (1, Words.Command("SET", Words.OneOf("h"), Words.Member)),
        (1, Words.Command("DEL", Words.Key)));

    public static CommandFamily Instance { get; } = new("streams", Gen.Frequency((3, Common), (1, WithReferences)),
        new Dictionary<string, ReplyRule>
        {
            ["xread"] = ReplyRule.When("names the signs for ids that 7.4 has", AreBothUnbalanced),
            ["xpending"] = ReplyRule.When("the clocks differ by the time a batch takes",
                (ours, theirs) => Timeless(ours) == Timeless(theirs)),
            ["xreadgroup"] = ReplyRule.When("the clocks differ, and so does what is claimed first",
                (ours, theirs) => Claimed(ours) == Claimed(theirs)),
            ["xinfo"] = ReplyRule.When("the clocks differ; the index is another one",
                (ours, theirs) => Informed(ours) == Informed(theirs)),
        })
    {
        OlderRequests = Common,
        OlderRules = new Dictionary<string, ReplyRule>
        {
            ["xreadgroup"] = ReplyRule.When("names the signs for ids that 7.4 has", AreBothUnbalanced),
            ["xinfo"] = ReplyRule.When("says what 7.4 says of consumers and progress; the index is another one",
                (ours, theirs) => AsInRedis70(ours) == AsInRedis70(theirs)),
        },
    };

    private static byte[][] Part(string word) => [System.Text.Encoding.ASCII.GetBytes(word)];

    private static bool AreBothUnbalanced(Reply ours, Reply theirs) =>
        ours.AsString.StartsWith("ERR Unbalanced", StringComparison.Ordinal)
            && theirs.AsString.StartsWith("ERR Unbalanced", StringComparison.Ordinal);

    /// <summary>The reply without the third of each entry's four fields, its idle time.</summary>
    private static string Timeless(Reply reply) => string.Concat(reply.Elements.Select(entry =>
        entry.Elements.Length == 4 && entry.Elements[2].Kind == ':'
            ? string.Join(' ', entry.Elements[0], entry.Elements[1], entry.Elements[3]) : entry.ToString()));

    /// <summary>
    /// The reply without the third of each entry's four fields, its idle time, and with the entries sorted by id.
    /// </summary>
    private static string Claimed(Reply reply)
    {
        if (reply.Elements.Length == 0)
            return reply.ToString();
        bool isClaimed = reply.Elements.Length == 4 && reply.Elements[2].Kind == ':';
        bool holdsClaimed = reply.Elements.All(entry => entry.Elements.Length == 4);
        IEnumerable<string> parts = reply.Elements.Where((_, i) => !isClaimed || i != 2).Select(Claimed);
        return $"{reply.Kind}[{string.Join(' ', holdsClaimed ? parts.Order(StringComparer.Ordinal) : parts)}]";
    }

    /// <summary>
    /// The fields that mean the same in 7.0. Only consumers with pending entries are included, because 7.0 does not
    /// create a consumer that receives nothing.
    /// </summary>
    private static string AsInRedis70(Reply reply)
    {
        if (reply.Elements.Length == 0)
            return reply is { Kind: '*', AsString: "0" } ? "[]" : Informed(reply);

        if (reply.Elements[0].AsString is not ("name" or "length"))
            return $"[{string.Join(' ', reply.Elements.Select(AsInRedis70).Where(text => text.Length > 0))}]";

        Dictionary<string, Reply> fields = reply.Elements.Chunk(2)
            .ToDictionary(pair => pair[0].AsString, pair => pair[1]);
        bool isConsumer = fields.ContainsKey("idle") || fields.ContainsKey("seen-time");
        if (isConsumer && fields.GetValueOrDefault("pel-count", fields["pending"]).AsString == "0")
            return "";

        string[] left = ["radix-tree-nodes", "entries-read", "lag", "idle", "inactive", "seen-time", "active-time"];
        IEnumerable<string> kept = fields
            .Where(field => !left.Contains(field.Key) && field is not { Key: "consumers", Value.Kind: ':' })
            .Select(field => $"{field.Key}: {AsInRedis70(field.Value)}");
        return $"{{{string.Join(' ', kept)}}}";
    }

    /// <summary>The reply without times, and without the number of nodes of an index that only Redis has.</summary>
    private static string Informed(Reply reply)
    {
        if (reply.Elements.Length == 0)
            return reply.Kind == ':' && reply.AsString.Length > 12 ? "time" : reply.ToString();
        string[] left = ["radix-tree-nodes", "idle", "inactive", "seen-time", "active-time"];
        IEnumerable<string> parts = reply.Elements
            .Where((value, i) => i % 2 == 0 || value.AsString == "-1" || !left.Contains(reply.Elements[i - 1].AsString))
            .Select(Informed);
        return $"{reply.Kind}[{string.Join(' ', parts)}]";
    }
}
