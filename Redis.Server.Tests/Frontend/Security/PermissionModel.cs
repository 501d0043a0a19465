namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A command and the permissions that it needs, by Redis's documentation.</summary>
/// <param name="Line">With # in place of a unique value.</param>
/// <param name="Keys">Words such as <c>RW:a1</c>. Without a letter, any permission for the key suffices.</param>
/// <param name="Channel">Null if it has none.</param>
internal sealed record GuardedCall(string Line, string Keys = "", string? Channel = null)
{
    /// <summary>Keys and channels begin with a or b. SORT BY needs the right to read all keys, written as *.</summary>
    public static readonly GuardedCall[] All =
    [
        new("GET a1", "R:a1"), new("GET b1", "R:b1"), new("MGET a1 b1", "R:a1 R:b1"), new("STRLEN b1", ":b1"),
        new("SET a1 #", "W:a1"), new("SET b1 #", "W:b1"), new("SET b1 # GET", "RW:b1"), new("APPEND a1 #", "W:a1"),
        new("INCR a2", "RW:a2"), new("DEL a2 b2", "W:a2 W:b2"), new("COPY a1 b2 REPLACE", "R:a1 W:b2"),
        new("LPUSH b3 # #", "W:b3"), new("BLPOP b3 0.001", "RW:b3"), new("SORT a4 BY w*", "R:a4 R:*"),
        new("OBJECT ENCODING a1", ":a1"), new("PUBLISH a5 #", Channel: "a5"), new("SPUBLISH b5 #", Channel: "b5"),
        new("CONFIG GET maxclients"), new("ACL SETUSER other on"),
    ];

    public string Name => Line.Split(' ')[0].ToLowerInvariant();

    public bool RunsInScripts => Name is not ("config" or "acl");

    /// <summary>Whether a transaction with a token may contain it.</summary>
    public bool HasStorableReply => Name is not ("config" or "object");
}

/// <summary>A user's permissions: one of a few rules in each dimension. It shares no code with the server.</summary>
/// <param name="Commands">Of the root selector.</param>
/// <param name="Keys">Likewise.</param>
/// <param name="Channels">Likewise.</param>
/// <param name="Selector">A further one.</param>
internal sealed record PermissionModel(
    string Commands = "+@all", string Keys = "~*", string Channels = "&*", string Selector = "")
{
    private static readonly Dictionary<string, string> DeniedCommands = new()
    {
        ["+@all"] = "",
        ["+@all -@write +raft"] = "set append incr del copy lpush blpop blmove sort",
        ["+@all -@read"] = "get mget strlen object",
        ["+@all -@pubsub"] = "publish spublish subscribe",
        ["+@all -config|get -object|encoding -acl|setuser"] = "config object acl",
        ["+@all -get -set -blpop -spublish"] = "get set blpop spublish",
        ["+@all -@scripting"] = "eval fcall",
    };

    /// <summary>Rules of ACL SETUSER that each replace one dimension, and leave the others alone.</summary>
    public static readonly string[] Changes =
    [
        .. DeniedCommands.Keys, "+@all", "+@all",
        .. ((string[])["~*", "~*", "~*", "~a*", "%R~*", "%W~*", "%R~a* %W~b*", ""]).Select(keys => $"resetkeys {keys}"),
        .. ((string[])["&*", "&*", "&a*", ""]).Select(channels => $"resetchannels {channels}"),
        "clearselectors ", "clearselectors ", "clearselectors (+@all ~b* &b*)", "clearselectors (+get +sort %R~*)",
    ];

    public PermissionModel After(string change) => change.Split(' ', 2) switch
    {
        ["resetkeys", string keys] => this with { Keys = keys },
        ["resetchannels", string channels] => this with { Channels = channels },
        ["clearselectors", string selector] => this with { Selector = selector },
        _ => this with { Commands = change },
    };

    /// <summary>One selector has to allow the command and all that it touches.</summary>
    public bool Allows(GuardedCall call) =>
        (!DeniedCommands[Commands].Split(' ').Contains(call.Name) && Covers($"{Keys} {Channels}", call))
        || (Selector.Split('(', ' ').Intersect(["+@all", $"+{call.Name}"]).Any() && Covers(Selector, call));

    /// <summary>A subscriber stays connected as long as any selector has its channel.</summary>
    public bool KeepsSubscriber(GuardedCall call) => Covers($"{Channels} {Selector}", call);

    public override string ToString() => $"{Commands} {Keys} {Channels} {Selector}";

    private static bool Covers(string rules, GuardedCall call)
    {
        string[] words = rules.Split(' ', ')');
        return (call.Channel is not { } channel || words.Intersect(["&*", $"&{channel[0]}*"]).Any())
            && call.Keys.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(need => need.Split(':')).All(need =>
                words.Select(word => word.Split('~')).Any(rule => rule is [string access, string pattern]
                    && (pattern == "*" || pattern[0] == need[1][0])
                    && (access.Length == 0 || need[0].All(access.Contains))));
    }
}
