using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Serializes users for ACL LIST, configuration files and messages between nodes. The strings are Latin-1, so each char
/// represents one byte.
/// </summary>
/// <remarks>All forms consist of ACL rules, such as <c>on nopass ~app:* -@all +get (~log:* -@all +set)</c>.</remarks>
internal static class AclText
{
    private static readonly Notation Displayed = new(static key => key.Rule, static commands => commands.Rules);

    // For text that is parsed again. StoredRule does not shorten the key pattern %RW~* to ~*, after which the parser
    // would reject further patterns.
    private static readonly Notation Stored = new(static key => key.StoredRule, static commands => commands.Rules);

    public static string Decode(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    public static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    public static string[] Decode(CommandArgs args, int first)
    {
        string[] words = new string[args.Count - first];
        for (int i = 0; i < words.Length; i++)
            words[i] = Decode(args[first + i]);

        return words;
    }

    /// <summary>Converts the value of a configuration option to the Latin-1 representation.</summary>
    public static string FromOption(string value) => Decode(ByteText.Encode(value));

    /// <summary>Serializes rights for <see cref="AclRules.Parse"/>. Spaces inside a rule are escaped.</summary>
    public static string Rules(AclRights rights) => AclQuoting.JoinRules(AllRules(rights, Stored));

    /// <summary>Omits the rules that members at this group version may be unable to parse.</summary>
    public static string Rules(AclRights rights, int groupVersion)
    {
        Notation portable = Stored with { FormatCommands = commands => commands.Rules.Where(IsKnown) };
        return AclQuoting.JoinRules(AllRules(rights, portable));

        bool IsKnown(string rule) => RuleVersions.Of(rule) <= groupVersion
            && (groupVersion >= GroupVersion.Redis88Details || !UnimplementedCommands.AreNamedBy(rule));
    }

    /// <summary>
    /// The canonical form of a user's permissions, without flags and passwords. Users with equal permissions get equal
    /// text.
    /// </summary>
    public static string Permissions(AclRights rights, CommandTable table)
    {
        Notation canonical = Displayed with { FormatCommands = commands => CommandRules.Canonicalize(commands, table) };
        return AclQuoting.JoinRules(PermissionRules(rights, canonical));
    }

    /// <summary>Formats a user as a line of an aclfile or configuration file.</summary>
    public static string Line(string name, AclRights rights) => AclQuoting.UserLine(name, AllRules(rights, Stored));

    /// <summary>A user's rules as ACL LIST shows them. Each parenthesized selector is one item.</summary>
    public static IEnumerable<string> List(AclRights rights) => AllRules(rights, Displayed);

    public static IEnumerable<string> Flags(AclRights rights)
    {
        yield return rights.IsEnabled ? "on" : "off";
        if (rights.NeedsNoPassword)
            yield return "nopass";

        yield return rights.SkipsPayloadCheck ? "skip-sanitize-payload" : "sanitize-payload";
    }

    public static string Keys(AclSelector selector) =>
        selector.AllKeys ? "~*" : string.Join(' ', selector.Keys.Select(pattern => pattern.Rule));

    public static string Channels(AclSelector selector) =>
        selector.AllChannels ? "&*" : string.Join(' ', selector.Channels.Select(ChannelRule));

    private static IEnumerable<string> AllRules(AclRights rights, Notation notation) =>
        [.. Flags(rights), .. rights.Passwords.Select(hash => '#' + hash), .. PermissionRules(rights, notation)];

    /// <summary>The rules of the root selector, followed by each further selector in parentheses.</summary>
    private static IEnumerable<string> PermissionRules(AclRights rights, Notation notation) =>
    [
        .. RulesOfSelector(rights.Selectors[0], notation),
        .. rights.Selectors.Skip(1).Select(selector => AclQuoting.Parenthesize(RulesOfSelector(selector, notation))),
    ];

    private static IEnumerable<string> RulesOfSelector(AclSelector selector, Notation notation) =>
    [
        .. selector.AllKeys ? ["~*"] : selector.Keys.Select(notation.FormatKey),
        .. selector.AllChannels ? ["&*"] : selector.Channels.Select(ChannelRule).Prepend("resetchannels"),
        .. notation.FormatCommands(selector.Commands),
    ];

    private static string ChannelRule(byte[] pattern) => "&" + Decode(pattern);

    /// <summary>How a selector's key patterns and commands are written as rules.</summary>
    private sealed record Notation(
        Func<KeyPattern, string> FormatKey, Func<CommandSet, IEnumerable<string>> FormatCommands);
}
