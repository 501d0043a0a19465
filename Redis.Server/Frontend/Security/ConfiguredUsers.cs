using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Loads a node's local ACL users from requirepass, the user directives or the aclfile. Unless an aclfile is used, ACL
/// SETUSER creates replicated users, which are stored in the Raft log and override local users of the same name.
/// </summary>
internal static class ConfiguredUsers
{
    private const string FileAndDirectivesError =
        "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This setup is very likely to " +
        "lead to configuration errors and security holes, please define either an ACL file or declare users directly in your redis.conf, but not both.";

    /// <exception cref="ConfigurationException">
    /// A rule is invalid, or both an aclfile and user directives are configured.
    /// </exception>
    public static void Load(UserDirectory users, ServerOptions options)
    {
        SecuritySection section = options.Security;
        if (section.AclFile.Length > 0 && section.Users.Count > 0)
        {
            throw new ConfigurationException(
                "the configuration", 0, $"aclfile {section.AclFile}", FileAndDirectivesError);
        }

        if (section.RequirePass.Length > 0)
            users.SetDefaultPassword(section.RequirePass);

        HashSet<string> seen = new(StringComparer.Ordinal);
        ConfigurationErrors refusals = new();
        foreach (Directive directive in section.Users)
            refusals.Try(() => Add(users, seen, directive));

        refusals.ThrowIfAny();

        if (users.UsesFile)
        {
            string path = options.ResolvePath(section.AclFile);
            if (AclFile.Load(path, users.Rules, options.InvalidUtf8Locations, out Dictionary<string, AclRights> loaded)
                is { } errors)
            {
                string reason = $"Aborting Redis startup because of ACL errors: {errors}";
                throw new ConfigurationException("the configuration", 0, $"aclfile {section.AclFile}", reason);
            }

            users.ReplaceLocal(loaded);
        }
    }

    /// <summary>
    /// Applies a changed requirepass to this node's default user, and returns null. If the default user is replicated,
    /// returns an error instead, because only ACL SETUSER may change that user.
    /// </summary>
    public static string? Reconfigure(UserDirectory users, SecuritySection section)
    {
        if (!users.UsesFile && users.Replicated.TryFind(UserDirectory.DefaultName, out _))
        {
            return "ACL SETUSER has made the default user replicated: change its password with ACL SETUSER default";
        }

        users.SetDefaultPassword(section.RequirePass);
        return null;
    }

    /// <summary>
    /// The user directives for CONFIG REWRITE: the node's local users with their current rights, including replicated
    /// changes. Null if an aclfile is used.
    /// </summary>
    public static IReadOnlyList<string>? Lines(UserDirectory users, SecuritySection section)
    {
        if (users.UsesFile)
            return null;

        // The default user needs no directive if requirepass alone produces its current rules.
        UserDirectory requirePassOnly = new(users.Table, section);
        requirePassOnly.SetDefaultPassword(section.RequirePass);
        string impliedRules = AclText.Rules(requirePassOnly.Default.Rights);
        return
        [
            // Find returns null for a user that ACL DELUSER has deleted, and OfType drops it.
            .. users.LocalUsers.Select(own => users.Find(own.Name)).OfType<AclUser>()
                .Where(user => user.Name != UserDirectory.DefaultName || AclText.Rules(user.Rights) != impliedRules)
                .Select(user => ByteText.Decode(AclText.Bytes(AclText.Line(user.Name, user.Rights)))),
        ];
    }

    private static void Add(UserDirectory users, HashSet<string> seen, Directive directive)
    {
        string[] words = [.. directive.Arguments.Select(word => AclText.FromOption(word))];
        AclRules rules = users.Rules;
        if (!AclRules.IsValidName(AclText.Bytes(words[0])))
            throw InvalidDirective(directive, words[0], AclRules.InvalidName["ERR ".Length..]);

        if (!seen.Add(words[0]))
        {
            throw InvalidDirective(
                directive, words[0], "Duplicate user found. A user can only be defined once in config files");
        }

        if (!AclRules.TryJoinSelectors([.. words.Skip(1)], out List<string> merged, out string unmatched))
        {
            throw InvalidDirective(
                directive, unmatched, $"Unmatched parenthesis in acl selector starting at '{unmatched}'.");
        }

        AclRights rights = rules.NewUser();
        foreach (string rule in merged)
        {
            AclRuleError error = rules.Apply(rights, rule);
            if (error != AclRuleError.None)
                throw InvalidDirective(directive, rule, error.Text());
        }

        users.SetLocal(words[0], rights.Complete());
    }

    /// <summary>
    /// Builds the error for an invalid user directive. The rules are redacted, because they may contain passwords. Even
    /// a word without the password prefix "&gt;" may be a mistyped password, so only recognizable rules and the user
    /// name are shown.
    /// </summary>
    private static ConfigurationException InvalidDirective(Directive directive, string word, string reason)
    {
        string name = directive.Arguments[0];
        bool isSafeToShow = word is ['+' or '-' or '~' or '%' or '&' or '(', ..] || word == AclText.FromOption(name);
        string shownWord = isSafeToShow ? word : "(hidden)";
        Directive redacted = directive with { Text = $"user {name} (hidden)" };
        return redacted.ToException($"Error in user declaration '{shownWord}': {reason}");
    }
}
