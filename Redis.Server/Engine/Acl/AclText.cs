using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Serializes users for ACL LIST, configuration files and messages between nodes. The strings are Latin-1, so each char
/// represents one byte.
/// </summary>
/// <remarks>
/// All forms consist of ACL rules, such as <c>on nopass ~app:* -@all +get (~log:* -@all +set)</c>. A selector is one
/// set of permissions: the root selector has no parentheses, and each further one has its own.
/// <code>
/// List                    the reply of ACL LIST
/// Line                    a line of an aclfile or configuration file
/// Rules, PortableRules    log entries, snapshots and messages between nodes
/// Permissions             comparing users, however their rules were written
/// </code>
/// <c>isStored</c> is true if the text will be parsed again. The key pattern %RW~* is then not shortened to ~*, after
/// which the parser would reject further patterns. <c>describe</c> turns a selector's commands into rules.
/// <para>
/// List quotes rules only inside parentheses. Rules also quotes a root rule that has a space. Line quotes every word
/// that has a space or a quote, so a rule in parentheses can be quoted twice. For example, with the root rules
/// <c>~a'b</c> and <c>+echo|x y</c>, and a further selector with <c>~c'd</c> (other rules are left out):
/// <code>
/// List    ~a'b     +echo|x y        ("~c'd" -@all)
/// Rules   ~a'b     "+echo|x\x20y"   ("~c'd" -@all)
/// Line    "~a'b"   "+echo|x\x20y"   "(\"~c'd\"" -@all)
/// </code>
/// </para>
/// </remarks>
internal static class AclText
{
    public static string Decode(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    public static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    /// <summary>The arguments from <paramref name="first"/> on.</summary>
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
    public static string Rules(AclRights rights) => Joined(List(rights, isStored: true));

    /// <summary>
    /// Like <see cref="Rules(AclRights)"/>, for nodes of release 0.2.0. It omits rules that name Redis commands which
    /// this server does not implement, because that release cannot parse them.
    /// </summary>
    public static string PortableRules(AclRights rights) =>
        Joined(List(rights, static commands => commands.Rules.Where(rule => !UnimplementedCommands.AreNamedBy(rule)),
            isStored: true));

    /// <summary>
    /// The canonical form of a user's permissions, without flags and passwords. Users with equal permissions get equal
    /// text.
    /// </summary>
    public static string Permissions(AclRights rights, CommandTable table) =>
        Joined(PermissionRules(rights, commands => CommandRules.Canonicalize(commands, table), isStored: false));

    /// <summary>Formats a user as a line of an aclfile or configuration file.</summary>
    public static string Line(string name, AclRights rights)
    {
        IEnumerable<string> words = List(rights, isStored: true).SelectMany(WordsOf).Prepend(name);
        return "user " + string.Join(' ', words.Select(QuoteIfNeeded));
    }

    /// <summary>A user's rules as ACL LIST shows them. Each parenthesized selector is one item.</summary>
    public static IEnumerable<string> List(AclRights rights, bool isStored = false) =>
        List(rights, static commands => commands.Rules, isStored);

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
        selector.AllChannels ? "&*" : string.Join(' ', selector.Channels.Select(pattern => "&" + Decode(pattern)));

    private static IEnumerable<string> List(AclRights rights, Func<CommandSet, IEnumerable<string>> describe,
        bool isStored) =>
        [.. Flags(rights), .. rights.Passwords.Select(hash => '#' + hash), .. PermissionRules(rights, describe,
            isStored)];

    private static string Joined(IEnumerable<string> rules) =>
        string.Join(' ', rules.Select(rule => HasSpace(rule) && !IsSelector(rule) ? Quoted(rule) : rule));

    /// <summary>The rules of the root selector, followed by each further selector in parentheses.</summary>
    private static IEnumerable<string> PermissionRules(AclRights rights, Func<CommandSet, IEnumerable<string>> describe,
        bool isStored) =>
    [
        .. RulesOfSelector(rights.Selectors[0], describe, isStored),
        .. rights.Selectors.Skip(1).Select(selector => Parenthesized(RulesOfSelector(selector, describe, isStored))),
    ];

    private static string Parenthesized(IEnumerable<string> rules) =>
        $"({string.Join(' ', rules.Select(QuoteInSelector))})";

    private static IEnumerable<string> RulesOfSelector(
        AclSelector selector, Func<CommandSet, IEnumerable<string>> describe, bool isStored) =>
    [
        .. selector.AllKeys ? ["~*"] : selector.Keys.Select(pattern => isStored ? pattern.StoredRule : pattern.Rule),
        .. selector.AllChannels ? ["&*"]
            : selector.Channels.Select(pattern => "&" + Decode(pattern)).Prepend("resetchannels"),
        .. describe(selector.Commands),
    ];

    /// <summary>
    /// Quotes a rule inside a selector if it contains quotes or spaces, or ends with a parenthesis that would close the
    /// selector.
    /// </summary>
    private static string QuoteInSelector(string rule) =>
        NeedsNoQuotes(rule) && !rule.EndsWith(')') ? rule : Quoted(rule);

    private static bool IsSelector(string rule) => rule.StartsWith('(');

    /// <summary>
    /// Splits a selector at its spaces, into the words that a file contains. Any other rule is a single word.
    /// </summary>
    private static string[] WordsOf(string rule) => IsSelector(rule) ? rule.Split(' ') : [rule];

    private static string QuoteIfNeeded(string word) => NeedsNoQuotes(word) ? word : Quoted(word);

    private static bool NeedsNoQuotes(string word) =>
        word.Length > 0 && !HasSpace(word) && !word.AsSpan().ContainsAny('"', '\'');

    private static bool HasSpace(string word) => word.AsSpan().ContainsAny(SelectorRules.Spaces);

    /// <summary>
    /// Quotes a word and escapes its spaces, so that a parser can split at spaces without tracking quotes.
    /// </summary>
    private static string Quoted(string word)
    {
        StringBuilder quoted = new("\"");
        foreach (char c in word)
        {
            if (c is '\\' or '"')
                quoted.Append('\\').Append(c);
            else
                quoted.Append(SelectorRules.Spaces.Contains(c) ? $"\\x{(int)c:x2}" : c.ToString());
        }

        return quoted.Append('"').ToString();
    }
}
