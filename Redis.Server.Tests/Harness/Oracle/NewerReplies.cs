using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// The cases in which our replies follow a newer Redis than the reference redis-server 7.0, with reasons. The expected
/// replies are in Frontend/Commands/Conversations. Requests are given as lines, replies as <see cref="ReplyText"/>.
/// </summary>
internal static class NewerReplies
{
    private static readonly Regex Doubles = new(@"(?<![\d.])\d+\.\d{4,}(e[+-]\d+)?");

    /// <summary>Texts that have changed. Each pattern matches both versions.</summary>
    private static readonly Wording[] Words =
    [
        new("the version itself", @"(?<=\$|ver\. )(7\.0\.15|7\.4\.1|8\.8\.0)", "x.y"),
        new("and as a number", ":(458767|459777|526336)", ":version"),
        new("every HELP ends in other words", "Prints? this help", "This help"),
        new("an unknown command without arguments lists none", ", with args beginning with: (?!')", ""),
        new("a refusal names the user", @"(this|This|User) (user|\S+) has no permissions to run",
            "this user may not run"),
        new("and so does ACL DRYRUN", @"(This|User) (user|\S+) has no permissions to access",
            "this user may not access"),
        new("a refusal says less of keys",
            "(this user has no permissions to access one of the keys used as arguments|No permissions to access a key)",
            "not this key"),
        new("and of channels",
            "(this user has no permissions to access one of the channels used as arguments|No permissions to access a channel)", "not this channel"),
        new("a user always says whether payloads are checked", @"(, \$|\b)sanitize-payload ?", ""),
        new("ACL LOG numbers its entries and says when they came",
            @", \$entry-id, :\d+, \$timestamp-created, :\d+, \$timestamp-last-updated, :\d+", ""),
        new("rules about commands are shown as they were given, no longer as others that mean the same",
            @"(?<=[ $][+-]@all)( [+-][^ ,\])]+)+", ""),
        new("a client's line says how many keys it watches", @" watch=\d+", ""),
        new("and counts its traffic",
            @" (omem-(un)?shared|io-thread|tot-net-(in|out)|tot-cmds|read-events|avg-pipeline-len-(sum|cnt))=\d+", ""),
        new("there is a category of arrays", @"(?<=\$string), \$array(?=, \$bitmap)", ""),
        new("and there are more classes of events", "(?<=KEtmdn)ocaSTIV", ""),
        new("there are more policies, and Valkey's ways to shut down", @", (\w+-lrm|safe, failover)\b", ""),
        new("HELLO is told with its version", "HELLO (<proto> )?AUTH <user>", "HELLO AUTH <user>"),
        new("a script is refused in the words that a client would get",
            "The user executing the script can't (run this command or subcommand|access at least one of the keys mentioned in the command arguments|publish to the channel mentioned in the command)"
                + "|ACL failure in script: (this user may not run the '[^']+' command|not this key|not this channel)",
            "not in this script"),
        new("a time that is too long is not called negative", "timeout is (negative|out of range)", "wrong timeout"),
        new("redis.set_repl counts what it wants", @"set_repl\(\) requires (two arguments|one argument)", "set_repl()"),
        new("nothing may be logged", "debug, verbose, notice, warning(, nothing)?", "levels"),
        new("redis.log says what it misses", "Invalid (debug|log) level", "Invalid level"),
    ];

    private static readonly Difference[] Requests =
    [
        new("the range is checked before the key", "bitcount|bitpos",
            (ours, theirs) => IsArgumentError(ours) && theirs is [':', ..] or ['-', 'W', 'R', ..]),
        new("cursors are numbers without a sign, and may have spaces before them", "[hsz]?scan",
            (ours, theirs) => ours == "-ERR invalid cursor" || theirs == "-ERR invalid cursor"),
        new("HSCAN knows NOVALUES", "[hsz]?scan",
            (ours, theirs) => Begins(ours, "-ERR NOVALUES") || theirs == "-ERR syntax error"),
        new("the least RANK is refused, where its sign cannot be turned", "lpos",
            (ours, _) => Begins(ours, "-ERR value is out of range, value must between")),
        new("WITHSCORE", "zrank|zrevrank", (_, theirs) => Begins(theirs, "-ERR wrong number of arguments")),
        new("short lists and small sets are listpacks", "object encoding",
            (ours, theirs) => ours == "$listpack" && theirs is "$quicklist" or "$hashtable"),
        new("and can be looked at as such", "debug listpack",
            (_, theirs) => theirs == "-ERR Not a listpack encoded object."),
        new("scripts may call what waits elsewhere", "(eval|fcall).*(bl?r?pop|blmove|brpoplpush|bzpop(min|max)|wait)",
            (ours, theirs) => ours.Length > 0 && theirs.Contains("not allowed from script", StringComparison.Ordinal)),
        new("scripts may ask for the time they take", "eval.*os\\b",
            (_, theirs) => theirs.Contains("nonexistent global variable 'os'", StringComparison.Ordinal)),
        new("at maxmemory, MULTI refuses only what may add data", "multi",
            (ours, theirs) => (ours == "+QUEUED" && Begins(theirs, "-OOM command not allowed"))
                || (Begins(ours, "[") && Begins(theirs, "-EXECABORT"))),
        new("at maxmemory SUBSCRIBE is refused", "subscribe", (ours, _) => Begins(ours, "-OOM command not allowed")),
        new("MAXAGE", "client kill .*maxage", (_, theirs) => theirs == "-ERR syntax error"),
        new("the keys of a command without arguments can be asked for", "command getkeys(andflags)?",
            (_, theirs) => Begins(theirs, "-ERR wrong number of arguments")),
        new("commands are described in other words", "command docs",
            (ours, theirs) => ours[..2] == theirs[..2] && ours[0] != '-'),
        new("EXEC may have conditions", "exec .+",
            (_, theirs) => theirs.Contains("wrong number of arguments for 'exec'", StringComparison.Ordinal)),
        new("there is help for more", "(client|function|cluster) help",
            (ours, theirs) => ours[..10] == theirs[..10] && ours[0] != '-'),
    ];

    /// <summary>Command table rows that changed in 7.2 or 7.4, with reasons.</summary>
    public static IReadOnlyDictionary<string, string> Rows { get; } = new Dictionary<string, string>
    {
        ["zrank"] = "WITHSCORE",
        ["zrevrank"] = "WITHSCORE",
        ["blpop"] = "scripts may call it",
        ["brpop"] = "scripts may call it",
        ["blmove"] = "scripts may call it",
        ["brpoplpush"] = "scripts may call it",
        ["bzpopmin"] = "scripts may call it",
        ["bzpopmax"] = "scripts may call it",
        ["command"] = "GETKEYS of commands without arguments",
        ["exec"] = "conditions, as in Valkey 9.2",
        ["msetnx"] = "all its keys are in one place, so it has no tips",
        ["randomkey"] = "how to put the answers of several nodes together",
        ["scan"] = "how to put the answers of several nodes together",
        ["sinterstore"] = "it overwrites",
        ["latency"] = "how to put the answers of several nodes together",
    };

    /// <summary>Whether two unequal replies differ only by a known change between the versions.</summary>
    public static bool Explain(Request request, Reply ours, Reply theirs) =>
        Explain(request.ToString(), ReplyText.Of(ours), ReplyText.Of(theirs));

    /// <summary>Whether two replies, given as text, differ only by a known change between the versions.</summary>
    public static bool Explain(string request, string ours, string theirs) =>
        ours != theirs
            && (NormalizeText(ours) == NormalizeText(theirs)
                || NormalizeText(ours) == NormalizeText(WithShortestDoubles(theirs))
                || Array.Exists(Requests, one => one.Explains(request, ours, theirs)));

    /// <summary>Normalizes <paramref name="reply"/> to a form that is the same for both versions.</summary>
    public static string NormalizeText(string reply) =>
        Words.Aggregate(Descriptions.Remove(reply), (text, one) => one.Pattern.Replace(text, one.Common));

    /// <summary>
    /// The reply's bytes. If it contains doubles, they are in their shortest form and lengths are omitted.
    /// </summary>
    public static string NormalizeDoubles(Reply reply)
    {
        string text = reply.ToString();
        return Doubles.IsMatch(text) ? Regex.Replace(WithShortestDoubles(text), @"\$\d+", "$$") : text;
    }

    /// <summary>Asserts that the replies are equal, or differ only by a known change between the versions.</summary>
    public static void AssertAlike(string request, string ours, string theirs)
    {
        if (!Explain(request, ours, theirs))
            Assert.That(ours, Is.EqualTo(theirs), request);
    }

    /// <summary>
    /// Compares two servers' replies in the same <see cref="PubSub.Conversation"/>, exchange by exchange.
    /// </summary>
    public static void AssertAlike(IReadOnlyList<string> ours, IReadOnlyList<string> theirs)
    {
        List<string> differences = [];
        foreach ((string[] mine, string[] redis) in Exchanges(ours).Zip(Exchanges(theirs)))
        {
            bool isAlike = mine.Length == redis.Length
                && mine.Zip(redis)
                    .All(pair => pair.First == pair.Second
                        || Explain(mine[0], WithoutName(pair.First), WithoutName(pair.Second)));
            if (!isAlike)
                differences.Add($"{mine[0]}\n    ours: {string.Join("\n          ", mine[1..])}\n  theirs: {string.Join("\n          ", redis[1..])}");
        }

        Assert.That(string.Join('\n', differences), Is.Empty);
    }

    private static IEnumerable<string[]> Exchanges(IReadOnlyList<string> heard)
    {
        int[] starts = [.. Enumerable.Range(0, heard.Count).Where(i => Begins(heard[i], "> ")), heard.Count];
        return starts.Zip(starts.Skip(1)).Select(pair => heard.Take(pair.Second).Skip(pair.First).ToArray());
    }

    private static string WithoutName(string line) => Regex.Replace(line, "^[a-z0-9]+: ", "");

    /// <summary>Redis 7.0 writes doubles with 17 digits, unless the rest are zeros. Ours have to be exact.</summary>
    public static string WithShortestDoubles(string reply) => reply.StartsWith("> ", StringComparison.Ordinal) ? reply
        : Doubles.Replace(reply, match => match.Value.Count(char.IsAsciiDigit) < 16 ? match.Value : Shortest(match.Value));

    private static string Shortest(string number)
    {
        byte[] text = new byte[Numbers.MaxDoubleLength];
        return Encoding.ASCII.GetString(text, 0,
            Numbers.FormatDouble(double.Parse(number, CultureInfo.InvariantCulture), text));
    }

    private static bool Begins(string text, string start) => text.StartsWith(start, StringComparison.Ordinal);

    private static bool IsArgumentError(string reply) =>
        Begins(reply, "-ERR syntax error") || Begins(reply, "-ERR value is not an integer");

    private sealed class Wording(string reason, string pattern, string common)
    {
        public string Reason { get; } = reason;

        public Regex Pattern { get; } = new(pattern);

        public string Common { get; } = common;
    }

    private sealed class Difference(string reason, string requests, Func<string, string, bool> isIt)
    {
        private readonly Regex _requests = new($@"(^|[ ""'])({requests})\b", RegexOptions.IgnoreCase);

        public string Reason { get; } = reason;

        public bool Explains(string request, string ours, string theirs) =>
            _requests.IsMatch(request) && isIt(ours, theirs);
    }
}
