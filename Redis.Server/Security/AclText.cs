using System.Text;
using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Security;

/// <summary>
/// Users as text: the form of ACL LIST, of configuration files, and of messages between nodes. Chars are bytes
/// (Latin-1).
/// </summary>
internal static class AclText
{
    public static string Of(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    public static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    /// <summary>The arguments from <paramref name="first"/> on.</summary>
    public static string[] Of(CommandArgs args, int first)
    {
        string[] words = new string[args.Count - first];
        for (int i = 0; i < words.Length; i++)
            words[i] = Of(args[first + i]);

        return words;
    }

    /// <summary>The value of an option as text of this kind.</summary>
    public static string OfOption(string value) => Of(ByteText.Bytes(value));

    /// <summary>
    /// What <see cref="AclRules.Parse"/> reads: applied to a new user the rules give it these rights. No rule has a
    /// space in it.
    /// </summary>
    public static string Rules(AclRights rights) => Joined(List(rights, isStored: true));

    /// <summary>The same without the rules about absent commands, which release 0.2.0 cannot read.</summary>
    public static string PortableRules(AclRights rights) =>
        Joined(List(rights, static commands => commands.Rules.Where(rule => !AbsentCommands.AreNamedBy(rule)),
            isStored: true));

    /// <summary>
    /// Only what the user may do, without on, off and passwords; the same text for users who may do the same.
    /// </summary>
    public static string Permissions(AclRights rights, CommandTable table) =>
        Joined(Permitted(rights, commands => CommandRules.Of(commands, table), isStored: false));

    /// <summary>A user's name and rules as a line of a file.</summary>
    public static string Line(string name, AclRights rights) =>
        $"user {string.Join(' ', List(rights, isStored: true).SelectMany(WordsOf).Prepend(name).Select(word => IsPlain(word) ? word : Quoted(word)))}";

    /// <summary>All rules of a user, as ACL LIST shows them. A selector is one of them.</summary>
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
        selector.AllChannels ? "&*" : string.Join(' ', selector.Channels.Select(pattern => "&" + Of(pattern)));

    private static IEnumerable<string> List(AclRights rights, Func<CommandSet, IEnumerable<string>> describe,
        bool isStored) =>
        [.. Flags(rights), .. rights.Passwords.Select(hash => '#' + hash), .. Permitted(rights, describe, isStored)];

    private static string Joined(IEnumerable<string> rules) =>
        string.Join(' ', rules.Select(rule => HasSpace(rule) && !IsSelector(rule) ? Quoted(rule) : rule));

    private static IEnumerable<string> Permitted(AclRights rights, Func<CommandSet, IEnumerable<string>> describe,
        bool isStored) =>
    [
        .. Rules(rights.Selectors[0], describe, isStored),
        .. rights.Selectors.Skip(1)
            .Select(selector => $"({string.Join(' ', Rules(selector, describe, isStored).Select(InSelector))})"),
    ];

    private static IEnumerable<string> Rules(AclSelector selector, Func<CommandSet, IEnumerable<string>> describe,
        bool isStored) =>
    [
        .. selector.AllKeys ? ["~*"] : selector.Keys.Select(pattern => isStored ? pattern.StoredRule : pattern.Rule),
        .. selector.AllChannels ? ["&*"]
            : selector.Channels.Select(pattern => "&" + Of(pattern)).Prepend("resetchannels"),
        .. describe(selector.Commands),
    ];

    /// <summary>
    /// A rule in parentheses, where quotes have a meaning and a closing parenthesis would end the selector.
    /// </summary>
    private static string InSelector(string rule) => IsPlain(rule) && !rule.EndsWith(')') ? rule : Quoted(rule);

    private static bool IsSelector(string rule) => rule.StartsWith('(');

    /// <summary>In a file a selector is several words.</summary>
    private static string[] WordsOf(string rule) => IsSelector(rule) ? rule.Split(' ') : [rule];

    private static bool IsPlain(string word) =>
        word.Length > 0 && !HasSpace(word) && !word.AsSpan().ContainsAny('"', '\'');

    private static bool HasSpace(string word) => word.AsSpan().ContainsAny(SelectorRules.Spaces);

    /// <summary>
    /// Quoted, and with spaces escaped, so that a reader can split words without knowing about quotes.
    /// </summary>
    private static string Quoted(string word)
    {
        StringBuilder quoted = new("\"");
        foreach (char c in word)
        {
            quoted.Append(c is '\\' or '"' ? $"\\{c}" : SelectorRules.Spaces.Contains(c)
                ? $"\\x{(int)c:x2}" : c.ToString());
        }

        return quoted.Append('"').ToString();
    }
}
