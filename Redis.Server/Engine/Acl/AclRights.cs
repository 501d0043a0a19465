using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// A user's credentials and permissions. Built by <see cref="AclRules"/>, and immutable once assigned to a user.
/// </summary>
internal sealed class AclRights
{
    [ThreadStatic]
    private static List<KeyPosition>? _threadKeys;

    private SerializedRules? _rules;

    /// <summary>The "on" flag: the user may authenticate.</summary>
    public bool IsEnabled { get; set; }

    /// <summary>The "nopass" flag: any password is accepted.</summary>
    public bool NeedsNoPassword { get; set; }

    /// <summary>
    /// The "skip-sanitize-payload" flag. It is stored and listed only: RESTORE always validates its payload.
    /// </summary>
    public bool SkipsPayloadCheck { get; set; }

    /// <summary>SHA-256 of each password, 64 hexadecimal digits.</summary>
    public List<string> Passwords { get; private init; } = [];

    /// <summary>The root selector, followed by the selectors given in parentheses.</summary>
    public List<AclSelector> Selectors { get; private init; } = [new AclSelector()];

    /// <summary>Everything is allowed, so no further check is needed.</summary>
    public bool IsUnrestricted { get; private set; }

    private bool AllowsLogin => IsEnabled && (NeedsNoPassword || Passwords.Count > 0);

    /// <summary>
    /// Whether these rights may allow something that earlier ones did not. That includes a login, but not one with
    /// another password.
    /// </summary>
    public bool MayExceed(AclRights earlier)
    {
        bool opensLogin = AllowsLogin && (!earlier.AllowsLogin || (NeedsNoPassword && !earlier.NeedsNoPassword));
        return opensLogin || !earlier.IncludesPermissionsOf(this);
    }

    /// <summary>Whether both allow the same commands, keys and channels, however their rules are written.</summary>
    public bool HasPermissionsOf(AclRights other) => IncludesPermissionsOf(other) && other.IncludesPermissionsOf(this);

    /// <summary>Whether both accept the same passwords, in any order.</summary>
    public bool HasCredentialsOf(AclRights other) =>
        NeedsNoPassword == other.NeedsNoPassword && Passwords.ToHashSet().SetEquals(other.Passwords);

    /// <summary>Computes <see cref="IsUnrestricted"/>. Must be called after the last rule has been applied.</summary>
    public AclRights Complete()
    {
        IsUnrestricted = Selectors.Exists(selector => selector.IsUnrestricted);
        return this;
    }

    /// <summary>Whether the user may log in with the password that has this hash.</summary>
    public bool Accepts(string hash) => IsEnabled && (NeedsNoPassword || Passwords.Contains(hash));

    /// <summary>These rights with other passwords; unchanged if there are none.</summary>
    public AclRights WithPasswords(IReadOnlyList<string> hashes) =>
        hashes.Count == 0 ? this : WithCredentials(hashes, isOpen: false);

    /// <summary>These rights with exactly these passwords, and with "nopass" if <paramref name="isOpen"/>.</summary>
    public AclRights WithCredentials(IReadOnlyList<string> hashes, bool isOpen)
    {
        if (NeedsNoPassword == isOpen && hashes.SequenceEqual(Passwords))
            return this;

        AclRights rights = Copy();
        rights.NeedsNoPassword = isOpen;
        rights.Passwords.Clear();
        rights.Passwords.AddRange(hashes);
        return rights.Complete();
    }

    /// <summary>These rights, enabled or disabled.</summary>
    public AclRights WithSwitch(bool isEnabled)
    {
        if (IsEnabled == isEnabled)
            return this;

        AclRights rights = Copy();
        rights.IsEnabled = isEnabled;
        return rights.Complete();
    }

    public AclRights Copy() => new()
    {
        IsEnabled = IsEnabled,
        NeedsNoPassword = NeedsNoPassword,
        SkipsPayloadCheck = SkipsPayloadCheck,
        Passwords = [.. Passwords],
        Selectors = [.. Selectors.Select(selector => selector.Copy())],
    };

    /// <summary>
    /// Checks a command call. A single selector must allow the command and all of its keys and channels. Returns
    /// default if the call is allowed, and otherwise the denial of the selector that came closest to allowing it.
    /// </summary>
    public AclDenial Check(Command command, CommandArgs args, int version = GroupVersion.Newest)
    {
        if (IsUnrestricted)
            return default;

        List<KeyPosition> keys = FindKeys(command, args, version);
        AclDenial closest = new(AclReason.Command, 0);
        foreach (AclSelector selector in Selectors)
        {
            AclDenial denial = selector.Check(command, args, keys);
            if (!denial.IsDenied)
                return default;

            // A higher reason, or a later argument, means that the selector passed more checks.
            if (denial.Reason > closest.Reason
                || (denial.Reason == closest.Reason && denial.Position > closest.Position))
            {
                closest = denial;
            }
        }

        return closest;
    }

    /// <summary>Whether the command may read keys that its arguments do not name (BY and GET of SORT).</summary>
    public bool AllowsReadingAnyKey(Command command, CommandArgs args, int version)
    {
        List<KeyPosition> keys = FindKeys(command, args, version);
        foreach (AclSelector selector in Selectors)
        {
            if (selector.ReadsAllKeys && !selector.Check(command, args, keys).IsDenied)
                return true;
        }

        return false;
    }

    public bool AllowsChannel(ReadOnlySpan<byte> channel, bool isPattern = false)
    {
        foreach (AclSelector selector in Selectors)
        {
            if (selector.AllowsChannel(channel, isPattern))
                return true;
        }

        return false;
    }

    /// <summary>The serialized rules, for log entries that carry their caller's permissions.</summary>
    public byte[] RulesBytes(int groupVersion)
    {
        SerializedRules? rules = _rules;
        if (rules?.Version != groupVersion)
            _rules = rules = new SerializedRules(groupVersion, AclText.Bytes(AclText.Rules(this, groupVersion)));

        return rules.Bytes;
    }

    private static List<KeyPosition> FindKeys(Command command, CommandArgs args, int version)
    {
        List<KeyPosition> keys = _threadKeys ??= [];
        keys.Clear();
        if (command.Keys.Count > 0)
        {
            // TryFind fails on malformed arguments, which the command itself reports. The keys found so far are still
            // checked.
            _ = KeyFinder.TryFind(command, args, keys, version);
        }

        return keys;
    }

    private bool IncludesPermissionsOf(AclRights other) =>
        other.Selectors.TrueForAll(selector => Selectors.Exists(own => own.Includes(selector)));

    private sealed record SerializedRules(int Version, byte[] Bytes);
}
