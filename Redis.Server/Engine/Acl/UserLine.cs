namespace Redis.Server.Engine.Acl;

/// <summary>The parts of a user that change independently, so that an edit of one reverts no other.</summary>
internal enum LinePart
{
    Switch,
    Passwords,
    Permissions,
    RequirePass,

    /// <summary>The passwords that result from the line, requirepass and CONFIG SET (<see cref="Ballot"/>).</summary>
    Digests,

    /// <summary>The acl-pubsub-default with which the member has read the line.</summary>
    Channels,
}

/// <summary>What a node's files say about one user. The text is Latin-1, as in <see cref="AclText"/>.</summary>
/// <param name="Switch">"on" or "off".</param>
/// <param name="Passwords">"nopass", or else "resetpass" and the sorted hashes, separated by blanks.</param>
/// <param name="Permissions">
/// The other rules as they are written. Parsed rules would change with acl-pubsub-default or with the release, and
/// that would look like an edit.
/// </param>
/// <param name="RequirePass">The hash of requirepass for the default user; otherwise empty.</param>
internal sealed record UserLine(string Switch, string Passwords, string Permissions, string RequirePass)
{
    /// <summary>The value of each part if there is no line.</summary>
    public const string Absent = "";

    /// <summary>The value of each part if the user is not replicated. Its line then stays out of the log.</summary>
    public const string Withheld = "?";

    public const string On = "on";
    public const string NoPass = "nopass";

    private const char RuleSeparator = '\0';

    public static IReadOnlyList<LinePart> Parts { get; } =
        [LinePart.Switch, LinePart.Passwords, LinePart.Permissions, LinePart.RequirePass];

    public static UserLine None { get; } = new(Absent, Absent, Absent, Absent);

    public static UserLine Unlisted { get; } = new(Withheld, Withheld, Withheld, Withheld);

    public bool IsEnabled => Switch == On;

    public bool NeedsNoPassword => Passwords == NoPass;

    public string[] Hashes => Passwords.Split(' ')[1..];

    public string this[LinePart part] => part switch
    {
        LinePart.Switch => Switch,
        LinePart.Passwords => Passwords,
        LinePart.Permissions => Permissions,
        _ => RequirePass,
    };

    /// <summary>The value of <see cref="Passwords"/> for these hashes, or for their digests.</summary>
    public static string FormatPasswords(IEnumerable<string> hashes) =>
        string.Join(' ', hashes.Order(StringComparer.Ordinal).Prepend("resetpass"));

    /// <summary>Divides the rules of a line into its parts. Returns null if they are invalid.</summary>
    public static UserLine? TryCreate(AclRules parser, IReadOnlyList<string> words)
    {
        if (parser.Apply(parser.NewUser(), words, out AclRights rights) is not null)
            return null;

        _ = AclRules.TryJoinSelectors(words, out List<string> rules, out _); // the parser has checked them
        IEnumerable<string> permissions = rules.Skip(rules.FindLastIndex(rule => Is(rule, "reset")) + 1)
            .Where(rule => !AclRules.ChangesPasswords(rule) && !Is(rule, On) && !Is(rule, "off"));
        string passwords = rights.NeedsNoPassword ? NoPass : FormatPasswords(rights.Passwords);
        return new UserLine(
            rights.IsEnabled ? On : "off", passwords, string.Join(RuleSeparator, permissions.Prepend("-@all")), Absent);

        static bool Is(string rule, string word) => rule.Equals(word, StringComparison.OrdinalIgnoreCase);
    }

    /// <summary>Whether two values of a part mean the same, however permissions are written.</summary>
    public static bool AreSame(AclRules parser, LinePart part, string first, string second)
    {
        if (first == second || part != LinePart.Permissions)
            return first == second;

        return TryParsePermissions(parser, first) is { } one
            && TryParsePermissions(parser, second) is { } other && one.HasPermissionsOf(other);
    }

    /// <summary>A disabled user with the given <see cref="Permissions"/>; null if the parser refuses them.</summary>
    public static AclRights? TryParsePermissions(AclRules parser, string text) =>
        text != Absent && parser.Apply(parser.NewUser(), text.Split(RuleSeparator), out AclRights rights) is null
            ? rights : null;
}
