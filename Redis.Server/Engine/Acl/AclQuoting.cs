using System.Text;

namespace Redis.Server.Engine.Acl;

/// <summary>Joins ACL rules into text, and quotes those that a parser would otherwise misread.</summary>
internal static class AclQuoting
{
    /// <summary>Joins rules into a selector.</summary>
    public static string Parenthesize(IEnumerable<string> rules) =>
        $"({string.Join(' ', rules.Select(QuoteInSelector))})";

    /// <summary>Joins a user's rules. For example, <c>+echo|x y</c> becomes <c>"+echo|x\x20y"</c>.</summary>
    public static string JoinRules(IEnumerable<string> rules) =>
        string.Join(' ', rules.Select(rule => HasSpace(rule) && !IsSelector(rule) ? Quoted(rule) : rule));

    /// <summary>
    /// A line of an aclfile or configuration file. The file's parser removes one level of quotes from each word, so a
    /// quoted rule in a selector is quoted again: <c>("~c'd" -@all)</c> becomes <c>"(\"~c'd\"" -@all)</c>.
    /// </summary>
    public static string UserLine(string name, IEnumerable<string> rules)
    {
        IEnumerable<string> words = rules.SelectMany(WordsOf).Prepend(name);
        return "user " + string.Join(' ', words.Select(word => NeedsQuotes(word) ? Quoted(word) : word));
    }

    private static string QuoteInSelector(string rule)
    {
        bool wouldCloseSelector = rule.EndsWith(')');
        return NeedsQuotes(rule) || wouldCloseSelector ? Quoted(rule) : rule;
    }

    private static bool IsSelector(string rule) => rule.StartsWith('(');

    private static string[] WordsOf(string rule) => IsSelector(rule) ? rule.Split(' ') : [rule];

    private static bool NeedsQuotes(string word) =>
        word.Length == 0 || HasSpace(word) || word.AsSpan().ContainsAny('"', '\'');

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
