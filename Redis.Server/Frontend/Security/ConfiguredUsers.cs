using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Loads a node's local ACL users from requirepass, the user directives or the aclfile, and writes them back.
/// </summary>
internal static class ConfiguredUsers
{
    private const string FileAndDirectivesError =
        "Configuring Redis with users defined in redis.conf and at the same setting an ACL file path is invalid. This setup is very likely to " +
        "lead to configuration errors and security holes, please define either an ACL file or declare users directly in your redis.conf, but not both.";

    private const string StoredPasswordError =
        "ACL SETUSER has made the default user replicated: change its password with ACL SETUSER default";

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

        HashSet<string> seen = new(StringComparer.Ordinal);
        ConfigurationErrors refusals = new();
        foreach (Directive directive in section.Users)
            refusals.Try(() => Add(users, seen, directive));

        refusals.ThrowIfAny();
        users.SetLocal(UserDirectory.DefaultName, WithRequirePass(users, users.Default.Name, users.Default.Rights));
        users.MarkSaved(users.All);
        users.MarkRequirePassSaved();
        users.Files.OnLoaded(users.Rules, section);

        if (users.UsesFile && LoadFile(users, options, options.InvalidUtf8Locations) is { } errors)
        {
            string reason = $"Aborting Redis startup because of ACL errors: {errors}";
            throw new ConfigurationException("the configuration", 0, $"aclfile {section.AclFile}", reason);
        }
    }

    /// <summary>Replaces the users by those of the aclfile. Returns null, or else the file's errors.</summary>
    public static string? LoadFile(UserDirectory users, ServerOptions options, List<string> notUtf8)
    {
        string path = options.ResolvePath(options.Security.AclFile);
        if (AclFile.Load(path, users.Rules, notUtf8, out Dictionary<string, AclRights> loaded) is { } errors)
            return errors;

        users.ReplaceLocal(loaded.ToDictionary(pair => pair.Key, pair => WithRequirePass(users, pair.Key, pair.Value)));
        return null;
    }

    /// <summary>
    /// Makes CONFIG SET requirepass change the default user. That cannot be rolled back, because it replaces passwords
    /// that requirepass has not set. So it happens only after the whole command has succeeded.
    /// </summary>
    public static void FollowRequirePass(UserDirectory users, ServerOptions options)
    {
        Option requirePass = options.Table.Find("requirepass")!;
        options.Table.OnApply(option => option == requirePass, _ => WouldIgnoreRequirePass(users, options)
            ? StoredPasswordError : null);
        options.Table.Changed += option =>
        {
            if (option == requirePass)
                users.SetDefaultPassword(options.Security.RequirePass);
        };
    }

    /// <summary>
    /// The error for a CONFIG SET that empties an empty requirepass while the group stores a password; otherwise null.
    /// The option would not change, so no callback would run, and OK would falsely confirm a removal.
    /// </summary>
    public static string? CheckRemoval(UserDirectory users, string option, string value)
    {
        bool removes = value.Length == 0 && option.Equals("requirepass", StringComparison.OrdinalIgnoreCase);
        return removes && users.RequirePassHash is null && users.DemandsStoredPassword
            ? OptionTable.Failed(option, $"{StoredPasswordError} nopass") : null;
    }

    /// <summary>
    /// The user directives for CONFIG REWRITE: the node's local users with their current rights, including replicated
    /// changes. Null if an aclfile is used.
    /// </summary>
    public static IReadOnlyList<string>? Lines(
        UserDirectory users, SecuritySection section, IReadOnlySet<string>? omitted = null)
    {
        if (users.UsesFile)
            return null;

        // The default user needs no directive if requirepass alone produces its current rules.
        UserDirectory requirePassOnly = new(users.Table, section);
        requirePassOnly.SetDefaultPassword(section.RequirePass);
        string impliedRules = AclText.Rules(requirePassOnly.Default.Rights);
        return
        [
            .. Rewritable(users, omitted)
                .Where(user => user.Name != UserDirectory.DefaultName || AclText.Rules(user.Rights) != impliedRules)
                .Select(user => ByteText.Decode(AclText.Bytes(AclText.Line(user.Name, user.Rights)))),
        ];
    }

    /// <summary>Rewrites the configuration file. Returns null on success, otherwise the error reply.</summary>
    /// <param name="users">The users of this node.</param>
    /// <param name="options">Its options.</param>
    /// <param name="mayBeStale">Whether the file's users may be newer than the node's, and so must stay.</param>
    /// <param name="writesDefaults">Whether options with their default value are written too.</param>
    public static string? Rewrite(
        UserDirectory users, ServerOptions options, bool mayBeStale, bool writesDefaults = false)
    {
        bool writesUsers = !mayBeStale && !users.UsesFile && options.ConfigFile is not null;
        string? refusal = writesUsers
            ? RewriteWithUsers(users, options, writesDefaults)
            : ConfigRewrite.Write(options, userLines: null, writesDefaults);
        if (refusal is not null)
            return refusal;

        users.MarkRequirePassSaved();
        users.Files.OnRewritten(users.Rules, options, writesUsers);
        return null;
    }

    private static string? RewriteWithUsers(UserDirectory users, ServerOptions options, bool writesDefaults)
    {
        // A user may be defined only once, so those of included files and of the command line are left out.
        ServerOptions next = options.Configured?.TryRead() ?? options;
        List<Directive> elsewhere = next.Security.Users.FindAll(line => line.Source != options.ConfigFile);
        foreach (Directive line in elsewhere)
        {
            if (HasLocalChange(users, line, options.Security.Users))
            {
                return $"ERR Rewriting config file: the user '{line.Words[1]}' has changed, but is defined in "
                    + $"{line.Source}: change it there";
            }
        }

        HashSet<string> omitted = [.. elsewhere.Select(NameOf)];
        if (ConfigRewrite.Write(options, Lines(users, options.Security, omitted), writesDefaults) is { } refusal)
            return refusal;

        users.MarkSaved(Rewritable(users, omitted));
        foreach (Directive line in elsewhere)
        {
            if (TryParse(users.Rules, line) is { } rights)
                users.MarkSaved([new AclUser(NameOf(line), rights)]);
        }

        return null;
    }

    private static bool WouldIgnoreRequirePass(UserDirectory users, ServerOptions options)
    {
        if (!users.IsReplicated(UserDirectory.DefaultName))
            return false;

        AclRights? stored = users.Known.Find(UserDirectory.DefaultName)?.Rights;

        // The stored password stays in force until all members have removed it.
        bool losesPeerLogin = options.PeerCredentials is null && users.Known.Announced.Members.Length > 1;
        bool mayRemove = stored is { NeedsNoPassword: true }
            || (users.Known.InheritsPasswords(AclUser.DefaultName) && !losesPeerLogin);
        if (users.RequirePassHash is not { } hash)
            return !mayRemove;

        return users.HasReplicatedPasswords(UserDirectory.DefaultName) && stored?.Passwords.Contains(hash) != true;
    }

    // FindForFile returns null for a user that ACL DELUSER has deleted, and OfType drops it.
    private static IEnumerable<AclUser> Rewritable(UserDirectory users, IReadOnlySet<string>? omitted) =>
        users.LocalUsers.Where(own => omitted?.Contains(own.Name) != true)
            .Select(own => users.FindForFile(own.Name)).OfType<AclUser>();

    /// <summary>Whether a command has changed the user outside the log, so that a restart would undo it.</summary>
    private static bool HasLocalChange(UserDirectory users, Directive line, List<Directive> atStartup)
    {
        string name = NameOf(line);
        List<Directive> loaded = atStartup.FindAll(one => NameOf(one) == name);
        if (loaded.Count == 0 || users.HasReplicatedPasswords(name))
            return false;

        return users.FindLocal(name) is not { } local || !loaded.Append(line).Any(
            one => TryParse(users.Rules, one) is { } rights
                && AclText.Rules(WithRequirePass(users, name, rights)) == AclText.Rules(local));
    }

    /// <summary>
    /// Unlike in Redis, requirepass counts even beside "user default nopass". CONFIG REWRITE and ACL SAVE write that
    /// line for a default user that has no password yet, so it does not say that none is wanted. A line with neither
    /// "nopass" nor a password is what "resetpass" leaves, so it has revoked requirepass.
    /// </summary>
    private static AclRights WithRequirePass(UserDirectory users, string name, AclRights rights) =>
        name == UserDirectory.DefaultName && rights.NeedsNoPassword && users.RequirePassHash is { } hash
            ? rights.WithPasswords([hash]) : rights;

    private static string NameOf(Directive user) => AclText.FromOption(user.Words[1]);

    private static AclRights? TryParse(AclRules rules, Directive user) =>
        rules.Apply(rules.NewUser(), [.. user.Words.Skip(2).Select(AclText.FromOption)], out AclRights rights) is null
            ? rights : null;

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
