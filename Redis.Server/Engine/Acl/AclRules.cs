using System.Buffers;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Applies ACL rules to an <see cref="AclRights"/> under construction. A user's first selector gets the rules outside
/// parentheses, and each "(...)" adds another. See
/// https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl/
/// </summary>
/// <param name="table">The commands under their original names: rename-command does not affect the ACL.</param>
/// <param name="allChannelsByDefault">Whether acl-pubsub-default is allchannels.</param>
/// <param name="groupVersion">
/// Pass the group version when the rules come from a log entry, so that all members accept the same rules.
/// </param>
internal sealed class AclRules(CommandTable table, bool allChannelsByDefault, int groupVersion = GroupVersion.Newest)
{
    public const string InvalidName = "ERR Usernames can't contain spaces or null characters";
    public const string CannotRemoveDefault = "ERR The 'default' user cannot be removed";

    private static readonly SearchValues<byte> Spaces = SearchValues.Create(" \t\n\v\f\r\0"u8);

    public static bool IsValidName(ReadOnlySpan<byte> name) => !name.ContainsAny(Spaces);

    /// <summary>Whether a rule sets, adds or removes passwords.</summary>
    public static bool ChangesPasswords(string rule) =>
        rule.ToLowerInvariant() is ['>' or '<' or '#' or '!', ..] or "nopass" or "resetpass" or "reset";

    /// <summary>For serialized rules in a log entry, which may name unimplemented commands at any version.</summary>
    public static AclRules ForSerialized(CommandTable table, int groupVersion) =>
        new(table, allChannelsByDefault: false, Math.Max(groupVersion, GroupVersion.Redis88Details));

    /// <summary>The rights of a newly created user: disabled, with no passwords and no permissions.</summary>
    public AclRights NewUser()
    {
        AclRights rights = new();
        rights.Selectors[0].AllChannels = allChannelsByDefault;
        return rights;
    }

    /// <summary>
    /// Applies the rules of ACL SETUSER to a copy of the rights. Returns null on success, or else the error.
    /// </summary>
    public string? Apply(AclRights before, IReadOnlyList<string> rules, out AclRights after)
    {
        after = before.Copy();
        if (!TryJoinSelectors(rules, out List<string> merged, out string unmatched))
            return $"Unmatched parenthesis in acl selector starting at '{unmatched}'.";

        foreach (string rule in merged)
        {
            AclRuleError error = Apply(after, rule);
            if (error != AclRuleError.None)
                return $"Error in ACL SETUSER modifier '{rule}': {error.Text()}";
        }

        after.Complete();
        return null;
    }

    /// <summary>Whether any rule is invalid regardless of the user it is applied to.</summary>
    public bool HasInvalidRule(IReadOnlyList<string> rules)
    {
        if (!TryJoinSelectors(rules, out List<string> merged, out _))
            return true;

        return merged.Exists(rule => Apply(NewUser(), rule)
            is AclRuleError.Syntax or AclRuleError.UnknownCommand or AclRuleError.BadHash
            or AclRuleError.FirstArgumentOfSubcommand or AclRuleError.Databases);
    }

    /// <summary>Parses rules serialized by <see cref="AclText.Rules(AclRights)"/>.</summary>
    public AclRights Parse(string text)
    {
        List<string> words = SplitStoredRules(text);
        // If a selector is not closed, Apply gets the words as they are, and reports that.
        List<string> rules =
            TryJoinSelectors(words, out List<string> merged, out _) ? [.. merged.Select(Unquoted)] : words;
        if (Apply(NewUser(), rules, out AclRights rights) is { } error)
            throw new FormatException($"A user's rules cannot be read: {error}");

        return rights;
    }

    /// <summary>Splits the text at spaces, and repairs what older releases wrote ambiguously.</summary>
    private static List<string> SplitStoredRules(string text)
    {
        List<string> words = [];
        foreach (string word in text.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        {
            string previous = words.Count > 0 ? words[^1] : "";
            if (StandsForReadWriteAll(previous, word))
                words[^1] = previous.Replace("~*", KeyPattern.ReadWriteAll, StringComparison.Ordinal);

            if (ContinuesFirstArgument(previous, word))
                words[^1] = $"{previous} {word}";
            else
                words.Add(word);
        }

        return words;
    }

    // Releases before 0.3.0 stored %RW~* as ~*. No key pattern may follow a real ~*, which tells the two apart.
    private static bool StandsForReadWriteAll(string rule, string next) =>
        (rule is "~*" or "(~*") && next.TrimStart('"') is ['~' or '%', ..];

    // Release 0.1.0 did not escape spaces in a rule that allows a specific first argument, as in "+select|a b".
    // Only command rules and selectors can follow such a rule, so any other word is part of the argument.
    private static bool ContinuesFirstArgument(string rule, string next) =>
        rule is ['+', ..] && rule.Contains('|') && next[0] is not ('+' or '-' or '(' or '"');

    /// <summary>
    /// Joins the words of each parenthesized selector into one rule. If a selector is not closed, returns false and its
    /// first word in <paramref name="unmatched"/>.
    /// </summary>
    public static bool TryJoinSelectors(IReadOnlyList<string> rules, out List<string> merged, out string unmatched)
    {
        merged = [];
        unmatched = "";
        string? openSelector = null;
        foreach (string rule in rules)
        {
            if (openSelector is not null)
            {
                openSelector = $"{openSelector} {rule}";
                if (rule.EndsWith(')'))
                {
                    merged.Add(openSelector);
                    openSelector = null;
                }
            }
            else if (rule.StartsWith('(') && !rule.EndsWith(')'))
            {
                openSelector = rule;
                unmatched = rule;
            }
            else
            {
                merged.Add(rule);
            }
        }

        return openSelector is null;
    }

    private static string Unquoted(string rule) =>
        rule[0] == '"' && InlineCommand.TrySplit(AclText.Bytes(rule), out List<byte[]> words)
            ? AclText.Decode(words[0]) : rule;

    public AclRuleError Apply(AclRights rights, string rule)
    {
        switch (rule.ToLowerInvariant())
        {
            case "":
                return AclRuleError.None;
            case "on":
                rights.IsEnabled = true;
                return AclRuleError.None;
            case "off":
                rights.IsEnabled = false;
                return AclRuleError.None;
            case "nopass":
                rights.NeedsNoPassword = true;
                rights.Passwords.Clear();
                return AclRuleError.None;
            case "skip-sanitize-payload":
                rights.SkipsPayloadCheck = true;
                return AclRuleError.None;
            case "sanitize-payload":
                rights.SkipsPayloadCheck = false;
                return AclRuleError.None;
            case "resetpass":
                rights.NeedsNoPassword = false;
                rights.Passwords.Clear();
                return AclRuleError.None;
            case "clearselectors":
                rights.Selectors.RemoveRange(1, rights.Selectors.Count - 1);
                return AclRuleError.None;
            case "reset":
                Reset(rights);
                return AclRuleError.None;
            default:
                return ApplyPrefixed(rights, rule);
        }
    }

    private AclRuleError ApplyPrefixed(AclRights rights, string rule)
    {
        switch (rule[0])
        {
            case '>':
                return AddPassword(rights, AclPassword.Hash(AclText.Bytes(rule[1..])));
            case '#':
                return AddPassword(rights, rule[1..]);
            case '<':
                return RemovePassword(rights, AclPassword.Hash(AclText.Bytes(rule[1..])));
            case '!':
                return RemovePassword(rights, rule[1..]);
            case '(' when rule[^1] == ')':
                return AddSelector(rights, rule);
            default:
                return new SelectorRules(table, groupVersion).Apply(rights.Selectors[0], rule);
        }
    }

    private static AclRuleError AddPassword(AclRights rights, string hash)
    {
        if (!AclPassword.IsHash(hash))
            return AclRuleError.BadHash;

        if (!rights.Passwords.Contains(hash))
            rights.Passwords.Add(hash);

        rights.NeedsNoPassword = false;
        return AclRuleError.None;
    }

    private static AclRuleError RemovePassword(AclRights rights, string hash)
    {
        if (!AclPassword.IsHash(hash))
            return AclRuleError.BadHash;
        if (rights.Passwords.Remove(hash))
            return AclRuleError.None;
        return AclRuleError.NoSuchPassword;
    }

    private AclRuleError AddSelector(AclRights rights, string rule)
    {
        AclSelector selector = new() { AllChannels = allChannelsByDefault };
        if (!InlineCommand.TrySplit(AclText.Bytes(rule[1..^1]), out List<byte[]> words))
            words = []; // as in Redis, a line with an unbalanced quote counts as empty

        SelectorRules rules = new(table, groupVersion);
        foreach (byte[] word in words)
        {
            AclRuleError error = rules.Apply(selector, AclText.Decode(word));
            if (error != AclRuleError.None)
                return error;
        }

        rights.Selectors.Add(selector);
        return AclRuleError.None;
    }

    private void Reset(AclRights rights)
    {
        rights.IsEnabled = rights.NeedsNoPassword = false;
        rights.SkipsPayloadCheck = false;
        rights.Passwords.Clear();
        rights.Selectors.Clear();
        rights.Selectors.Add(new AclSelector { AllChannels = allChannelsByDefault });
    }
}
