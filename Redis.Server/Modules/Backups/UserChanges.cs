namespace Redis.Server.Modules.Backups;

/// <summary>
/// Tells the operator how a restore has changed the users. It brings back the backup's passwords, including one that
/// was revoked because it had leaked.
/// </summary>
internal static class UserChanges
{
    private const string Warning = "WARNING: users are now as in the backup, which may undo a revocation";
    private const int MaxNames = 20;

    /// <summary>Compares two replies of ACL LIST; either is null if it was refused.</summary>
    /// <returns>Null if nothing has changed.</returns>
    public static string? Describe(IReadOnlyList<string>? before, IReadOnlyList<string>? after)
    {
        if (before is null || after is null)
            return $"{Warning}. This login cannot list them{(before is null ? "" : " any more")}";

        Dictionary<string, string[]> old = Parse(before), present = Parse(after);
        IEnumerable<string> Differing(bool inPasswords) => old.Keys.Intersect(present.Keys).Where(name =>
            !Rules(old[name], inPasswords).SequenceEqual(Rules(present[name], inPasswords)));
        string changes = List("Other passwords", Differing(inPasswords: true))
            + List("Other permissions", Differing(inPasswords: false))
            + List("Added", present.Keys.Except(old.Keys)) + List("Removed", old.Keys.Except(present.Keys));
        return changes.Length > 0 ? Warning + changes : null;
    }

    /// <summary>Each line is "user NAME RULE …".</summary>
    private static Dictionary<string, string[]> Parse(IReadOnlyList<string> lines) =>
        lines.Select(line => line.Split(' ')).ToDictionary(words => words[1], words => words[2..]);

    private static IEnumerable<string> Rules(string[] rules, bool arePasswords) =>
        rules.Where(rule => IsPasswordRule(rule) == arePasswords);

    private static bool IsPasswordRule(string rule) => rule is "nopass" or ['#', ..];

    private static string List(string heading, IEnumerable<string> users)
    {
        string[] names = [.. users.Order(StringComparer.Ordinal)];
        if (names.Length == 0)
            return "";

        string rest = names.Length > MaxNames ? $" and {names.Length - MaxNames} more" : "";
        return $". {heading}: {string.Join(", ", names.Take(MaxNames))}{rest}";
    }
}
