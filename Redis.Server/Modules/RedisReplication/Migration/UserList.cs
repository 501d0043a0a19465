namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>A line of ACL LIST.</summary>
/// <param name="Name">The user's name.</param>
/// <param name="Rules">Its rules, with each selector as one word.</param>
/// <param name="Rights">What they mean; null if this server cannot take them over.</param>
/// <param name="Fault">Why it cannot.</param>
internal sealed record ListedUser(string Name, IReadOnlyList<string> Rules, AclRights? Rights, string Fault);

/// <summary>The users of one side, parsed as a node would, so that logins can be judged before any is copied.</summary>
internal sealed class UserList(IReadOnlyList<ListedUser> users, CommandTable commands)
{
    public IReadOnlyList<ListedUser> All => users;

    public static UserList Parse(IEnumerable<string> lines, CommandTable commands)
    {
        AclRules parser = new(commands, allChannelsByDefault: false);
        ILookup<string, string[]> byKind =
            lines.Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries)).ToLookup(words => words[0]);
        Dictionary<string, string[]> roles = byKind["role"].ToDictionary(words => words[1], words => words[2..]);
        return new([.. byKind["user"].Select(words => ParseLine(ExpandRoles(words, roles)))], commands);

        ListedUser ParseLine(string line)
        {
            string[] words = line.Split(' ');
            string? fault = parser.Apply(parser.NewUser(), [.. words[2..].Select(AclText.FromOption)], out var rights);
            if (line.Contains('\uFFFD', StringComparison.Ordinal))
                fault = "its name or its rules are not UTF-8";

            _ = AclRules.TryJoinSelectors(words[2..], out List<string> rules, out _);
            return new(words[1], rules, fault is null ? rights : null, fault ?? "");
        }
    }

    public ListedUser? Find(string name) => users.FirstOrDefault(user => user.Name == name);

    /// <summary>The other side's users that this side lacks.</summary>
    public IEnumerable<ListedUser> Lacking(UserList other) => other.All.Where(user => Find(user.Name) is null);

    /// <summary>This side's users once it has those that it lacks.</summary>
    public UserList CompletedBy(UserList other) =>
        new([.. users, .. Lacking(other).Where(user => user.Rights is not null)], commands);

    /// <summary>How this side's user of the same name differs; empty if it does not.</summary>
    public IEnumerable<string> DifferencesFrom(ListedUser other)
    {
        if (Find(other.Name)?.Rights is not { } own || other.Rights is not { } rights)
            yield break;

        if (!own.HasCredentialsOf(rights))
            yield return "passwords";
        if (!own.HasPermissionsOf(rights))
            yield return "permissions";
        if (own.IsEnabled != rights.IsEnabled)
            yield return "being enabled";
    }

    /// <summary>Whether every client that logs in as this user of the other side can do the same here.</summary>
    public bool AdmitsClientsOf(ListedUser other)
    {
        if (Find(other.Name)?.Rights is not { IsEnabled: true } own)
            return false;

        return other.Rights switch
        {
            null => true, // the operator has created it, and its passwords cannot be compared
            { NeedsNoPassword: true } => own.NeedsNoPassword,
            { } rights => !RefusesPlainAuth(other.Name, own) && rights.Passwords.TrueForAll(own.Accepts),
        };
    }

    /// <summary>Whether a replica with this login may follow this side.</summary>
    public bool AdmitsReplica(ReplicaLogin login)
    {
        if (Find(login.EffectiveUser)?.Rights is not { } rights)
            return false;

        bool sendsPlainAuth = login is { User: "", Password.Length: > 0 };
        if (sendsPlainAuth && RefusesPlainAuth(login.EffectiveUser, rights))
            return false;

        return rights.Accepts(AclPassword.Hash(ByteText.Encode(login.Password)))
            && FindDenied(login.EffectiveUser, "PSYNC ? -1", "REPLCONF ACK 0", "PING") is null;
    }

    /// <summary>The first of these requests that a user may not send. Null also for an unknown user.</summary>
    public string? FindDenied(string user, params IEnumerable<string> requests) =>
        Find(user)?.Rights is { } rights ? requests.FirstOrDefault(request => IsDenied(rights, request)) : null;

    /// <summary>A role of Valkey 9.2 adds its rights to those of a user, exactly as selectors do.</summary>
    private static string ExpandRoles(string[] user, Dictionary<string, string[]> roles)
    {
        const string prefix = "role=";
        return string.Join(' ', user.SelectMany((word, i) => i > 1 && word.StartsWith(prefix, StringComparison.Ordinal)
            ? word[prefix.Length..].Split(',').Select(SelectorsOf) : [word]));

        // An unknown role stays a rule that this server refuses.
        string SelectorsOf(string role)
        {
            if (!roles.TryGetValue(role, out string[]? rules))
                return prefix + role;

            string[] own = [.. rules.TakeWhile(rule => rule[0] != '(')];
            return string.Join(' ', [$"({string.Join(' ', own)})", .. rules[own.Length..]]);
        }
    }

    /// <summary>AUTH with only a password is an error if the default user needs none.</summary>
    private static bool RefusesPlainAuth(string name, AclRights rights) =>
        name == UserDirectory.DefaultName && rights.NeedsNoPassword;

    private bool IsDenied(AclRights rights, string request)
    {
        CommandArgs args = RequestParser.ArgsOf(RespClient.Request(request.Split(' ')));
        return rights.Check(commands.Lookup(args)!, args).IsDenied;
    }
}
