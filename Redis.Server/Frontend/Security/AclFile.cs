using System.Text;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>Loads and saves the aclfile, which has one line "user NAME rules" per user.</summary>
internal static class AclFile
{
    /// <summary>Parses the whole file.</summary>
    /// <param name="path">The path of the file.</param>
    /// <param name="rules">The rule interpreter.</param>
    /// <param name="notUtf8">Receives the location of each line that is not valid UTF-8.</param>
    /// <param name="users">The loaded users by name, including the default user.</param>
    /// <returns>Null on success; otherwise all errors in the file, as <see cref="ByteText"/>.</returns>
    public static string? Load(string path, AclRules rules, List<string> notUtf8,
        out Dictionary<string, AclRights> users)
    {
        users = new Dictionary<string, AclRights>(StringComparer.Ordinal);
        string text;
        try
        {
            text = TextFile.ReadFile(path);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return $"Error loading ACLs, opening file '{path}': {exception.Message}";
        }

        StringBuilder errors = new();
        int number = 0;
        foreach (string line in TextFile.Lines(text))
        {
            number++;
            ParseLine(path, number, line.Trim(' ', '\t'), rules, users, errors);
            if (ByteText.HasEscapedBytes(line))
                notUtf8.Add($"{path}, line {number}");
        }

        if (errors.Length > 0)
        {
            return errors.Append(
                "WARNING: ACL errors detected, no change to the previously active ACL rules was performed").ToString();
        }

        // Add the default user, unless the file defines it.
        _ = rules.Apply(rules.NewUser(), UserDirectory.DefaultRules, out AclRights rights);
        users.TryAdd(UserDirectory.DefaultName, rights);
        return null;
    }

    /// <summary>Writes all users to the file, replacing it atomically.</summary>
    /// <exception cref="IOException">The file could not be written.</exception>
    public static void Save(string path, UserDirectory users)
    {
        StringBuilder text = new();
        foreach (AclUser user in users.All)
            text.Append(AclText.Line(user.Name, user.Rights)).Append('\n');

        AtomicFile.Write(path, AclText.Bytes(text.ToString()));
    }

    private static void ParseLine(string path, int number, string line, AclRules rules,
        Dictionary<string, AclRights> users, StringBuilder errors)
    {
        if (line is [] or ['#', ..])
            return;

        if (!TrySplit(line, out List<byte[]> words))
        {
            errors.Append($"{path}:{number}: unbalanced quotes in acl line. ");
        }
        else if (words.Count < 2 || AclText.Decode(words[0]) != "user")
        {
            errors.Append($"{path}:{number} should start with user keyword followed by the username. ");
        }
        else if (!AclRules.IsValidName(words[1]))
        {
            errors.Append($"'{path}:{number}: username '{ByteText.Decode(words[1])}' contains invalid characters. ");
        }
        else if (users.ContainsKey(AclText.Decode(words[1])))
        {
            errors.Append($"WARNING: Duplicate user '{ByteText.Decode(words[1])}' found on line {number}. ");
        }
        else if (!AclRules.TryJoinSelectors([.. words.Skip(2).Select(word => AclText.Decode(word))],
            out List<string> merged, out _))
        {
            errors.Append($"{path}:{number}: Unmatched parenthesis in selector definition.");
        }
        else
        {
            AclRights rights = rules.NewUser();
            if (TryApply($"{path}:{number}", merged, rules, rights, errors))
                users.Add(AclText.Decode(words[1]), rights.Complete());
        }
    }

    /// <summary>
    /// Splits a line into words. Redis splits at spaces and treats quotes as ordinary characters. But
    /// <see cref="Save"/> writes quoted strings, which may contain spaces. So quotes are interpreted if one appears at
    /// the start of a word or of a rule's value. Returns false if a word begins with an unbalanced quote.
    /// </summary>
    private static bool TrySplit(string line, out List<byte[]> words)
    {
        string[] spaceSeparated = line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries);
        if (spaceSeparated.Any(BeginsQuotedValue) && InlineCommand.TrySplit(ByteText.Encode(line), out words))
            return true;

        words = [.. spaceSeparated.Select(word => ByteText.Encode(word))];
        return !spaceSeparated.Any(word => word[0] is '"' or '\'');

        // A value can begin at the start of the word, after a one-character prefix such as '>', or after any of the
        // characters '~', '&', '|' and '('.
        static bool BeginsQuotedValue(string word)
        {
            int quote = word.AsSpan().IndexOfAny('"', '\'');
            if (quote < 0)
                return false;
            return quote <= 1 || word[quote - 1] is '~' or '&' or '|' or '(';
        }
    }

    /// <summary>
    /// Applies a user's rules; returns false if any is invalid. Every unknown command is reported, but only the first
    /// of the other errors, because later ones may be caused by it.
    /// </summary>
    private static bool TryApply(string place, List<string> merged, AclRules rules, AclRights rights,
        StringBuilder errors)
    {
        bool isValid = true, hasReportedError = false;
        foreach (string rule in merged)
        {
            AclRuleError error = rules.Apply(rights, rule);
            isValid &= error == AclRuleError.None;
            if (error == AclRuleError.UnknownCommand)
            {
                string text = ByteText.Decode(AclText.Bytes(rule));
                errors.Append($"{place}: Error in applying operation '{text}': {error.Text()}. ");
            }
            else if (error != AclRuleError.None && !hasReportedError)
            {
                errors.Append($"{place}: {error.Text()}. ");
                hasReportedError = true;
            }
        }

        return isValid;
    }
}
