using System.Text;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// The commands whose replies may differ in bytes from Redis's, and how: the families' rules, and those needed to read
/// a whole dataset.
/// </summary>
internal sealed class ReplyTable
{
    private const string Clocks = "the clocks differ by the time a batch takes";

    private readonly Dictionary<string, ReplyRule> _rules;

    public ReplyTable(IEnumerable<CommandFamily> families)
    {
        _rules = new Dictionary<string, ReplyRule>
        {
            ["keys"] = ReplyRule.AnyOrder("the order of keys is that of a hash table"),
            ["smembers"] = ReplyRule.AnyOrder("the order of members is that of a hash table"),
            ["hgetall"] = ReplyRule.AnyOrderOfPairs("the order of fields is that of a hash table"),
            ["ttl"] = ReplyRule.Near(() => 2 + (Delay / 1000), Clocks),
            ["pttl"] = ReplyRule.Near(() => 2000 + Delay, Clocks),
            ["expiretime"] = ReplyRule.Near(() => 2 + (Delay / 1000), Clocks),
            ["pexpiretime"] = ReplyRule.Near(() => 2000 + Delay, Clocks),
        };
        foreach ((string name, ReplyRule rule) in families.SelectMany(family => family.Rules))
            _rules[name] = rule;

        ReplyRule? usual = _rules.GetValueOrDefault("object");
        _rules["object"] = ReplyRule.When("a string is embstr as long as it fits with its key",
            (ours, theirs) => usual?.Accepts(ours, theirs) == true
                || (ours.AsString == "embstr" && theirs.AsString == "raw"));
    }

    /// <summary>The number of milliseconds between the two servers' replies, if it is significant.</summary>
    public long Delay { get; set; }

    /// <summary>Overrides the family's rule for a command.</summary>
    public ReplyTable With(string name, ReplyRule rule)
    {
        _rules[name] = rule;
        return this;
    }

    /// <summary>Whether a reply is the text of a HELP subcommand, which each server words in its own way.</summary>
    public static bool IsHelp(Request request, Reply reply) =>
        request.Args is [_, var subcommand] && Ascii.EqualsIgnoreCase(subcommand, "help"u8)
            && reply.Elements.Length > 0 && reply.Elements.All(line => line.Kind == '+');

    public bool AreAlike(Request request, Reply ours, Reply theirs) =>
        ours.Raw.AsSpan().SequenceEqual(theirs.Raw)
            || (IsHelp(request, ours) && IsHelp(request, theirs))
            || (_rules.TryGetValue(request.Name, out ReplyRule? rule) && rule.Accepts(ours, theirs));
}
