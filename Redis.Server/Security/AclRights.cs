using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Security;

/// <summary>
/// How a user logs in, and what it may do. Built by <see cref="AclRules"/>, and never changed once a user has it.
/// </summary>
internal sealed class AclRights
{
    [ThreadStatic]
    private static List<KeyPosition>? _threadKeys;

    private byte[]? _rules;

    /// <summary>on: it may authenticate.</summary>
    public bool IsEnabled { get; set; }

    /// <summary>nopass: any password will do.</summary>
    public bool NeedsNoPassword { get; set; }

    /// <summary>skip-sanitize-payload. Kept and shown: here RESTORE checks every payload.</summary>
    public bool SkipsPayloadCheck { get; set; }

    /// <summary>SHA-256 of each password, 64 hexadecimal digits.</summary>
    public List<string> Passwords { get; private init; } = [];

    /// <summary>The user's own first, then those in parentheses.</summary>
    public List<AclSelector> Selectors { get; private init; } = [new AclSelector()];

    /// <summary>Everything is allowed, so no further check is needed.</summary>
    public bool IsUnrestricted { get; private set; }

    /// <summary>To be called when the last rule has been applied.</summary>
    public AclRights Complete()
    {
        IsUnrestricted = Selectors.Exists(selector => selector.IsUnrestricted);
        return this;
    }

    public AclRights Copy() => new()
    {
        IsEnabled = IsEnabled,
        NeedsNoPassword = NeedsNoPassword,
        SkipsPayloadCheck = SkipsPayloadCheck,
        Passwords = [.. Passwords],
        Selectors = [.. Selectors.Select(selector => selector.Copy())],
    };

    /// <summary>Whether the command may run with these arguments: one selector has to allow all of it.</summary>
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
        if (IsUnrestricted)
            return true;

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

    /// <summary>The rules as bytes, for entries that say on whose behalf they run.</summary>
    public byte[] RulesBytes() => _rules ??= AclText.Bytes(AclText.Rules(this));

    private static List<KeyPosition> FindKeys(Command command, CommandArgs args, int version)
    {
        List<KeyPosition> keys = _threadKeys ??= [];
        keys.Clear();
        if (command.Keys.Count > 0)
        {
            // False if the arguments are wrong, which the command will report. The keys found so far are checked all
            // the same.
            _ = KeyFinder.TryFind(command, args, keys, version);
        }

        return keys;
    }
}
