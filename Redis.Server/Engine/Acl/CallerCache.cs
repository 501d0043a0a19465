using System.Globalization;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Acl;

/// <summary>The user on whose behalf a command runs.</summary>
/// <param name="Name">The user name; null in entries of release 0.1.0.</param>
/// <param name="Rights">The user's permissions when the request was received.</param>
/// <param name="Context">Supplies the group version, which determines which arguments are keys.</param>
internal sealed record Caller(string? Name, AclRights Rights, CommandContext Context) : ICaller
{
    private readonly ulong _nameHash = SipHash.Hash(AclText.Bytes(Name ?? ""));

    // A node that renames nothing names no caller for an unrestricted user, and a retry there must match its token.
    public ulong NameHash => Rights.IsUnrestricted && Names is not null ? 0 : _nameHash;

    public CommandNames? Names { get; init; }

    public bool CanRun(Command command, CommandArgs args) => !Rights.Check(command, args, Context.Version).IsDenied;

    public bool CanReadAnyKey(Command command, CommandArgs args) =>
        Rights.AllowsReadingAnyKey(command, args, Context.Version);

    /// <summary>Returns the error reply if the user may not run this command from a script; otherwise null.</summary>
    public string? CheckScriptCall(Command command, CommandArgs args)
    {
        AclDenial denial = Rights.Check(command, args, Context.Version);
        if (!denial.IsDenied)
            return null;

        Context.Observers.OnDenied(denial.Reason, AclContext.Lua, denial.Object(command, args));
        return Name is not null ? denial.ReplyInScript(Name, command) : denial.LegacyReplyInScript();
    }
}

/// <summary>
/// Parses and caches the caller permissions embedded in log entries. Scripts and SORT check permissions while they are
/// applied, and every node must reach the same result, even if each has a different aclfile. The entry therefore
/// carries the caller's permissions. Used only by the apply thread.
/// </summary>
internal sealed class CallerCache(CommandContext context)
{
    private const int MaxCached = 1000;
    private const string NamePrefix = "user ";

    // The disabled commands follow the rules, in the form of a selector that allows nothing, which is how earlier group
    // versions read them. No user's own selector looks like it, as those contain blanks.
    private const string DisabledPrefix = " (~disabled:";

    // The renamed commands precede them in the same form, with one of these prefixes.
    private const string RenamedPrefix = " (~renamed:";
    private const string AliasedPrefix = " (~aliased:";

    private readonly Dictionary<string, Caller> _known = new(StringComparer.Ordinal);
    private byte[] _lastText = [];
    private Caller? _last;
    private int _version; // at which the known callers were parsed

    /// <summary>
    /// Serializes a caller for a log entry: "user NAME RULES", or only the rules at the group version of
    /// release 0.1.0. The result of <see cref="Format"/> may follow.
    /// </summary>
    public static byte[] Serialize(AclUser user, int groupVersion, ReadOnlySpan<byte> names = default)
    {
        byte[] rules = user.Rights.RulesBytes(groupVersion);
        return groupVersion >= GroupVersion.CallerNames
            ? [.. AclText.Bytes($"{NamePrefix}{user.Name} "), .. rules, .. names] : [.. rules, .. names];
    }

    /// <summary>The end of a serialized caller; empty if no command is disabled or renamed.</summary>
    public static byte[] Format(CommandNames names)
    {
        // ReadNames finds the renamed commands only before this list, so it follows them even if it is empty.
        string disabled = $"{DisabledPrefix}{string.Join(',', names.Disabled)})";
        if (names.Renamed.Count == 0)
            return names.Disabled.Length == 0 ? [] : AclText.Bytes(disabled);

        string renamed = string.Join(',', names.Renamed.Select(pair => $"{pair.Key:x}={pair.Value}"));
        return AclText.Bytes($"{(names.KeepsOriginals ? AliasedPrefix : RenamedPrefix)}{renamed}){disabled}");
    }

    public Caller Parse(ReadOnlySpan<byte> text)
    {
        if (_version != context.Version)
        {
            _version = context.Version;
            _known.Clear();
            _last = null;
        }

        if (_last is null || !text.SequenceEqual(_lastText))
        {
            string key = AclText.Decode(text);
            if (!_known.TryGetValue(key, out Caller? caller))
            {
                caller = Read(key) with { Names = ReadNames(key) };
                if (_known.Count == MaxCached)
                    _known.Clear();

                _known.Add(key, caller);
            }

            _lastText = text.ToArray();
            _last = caller;
        }

        return _last;
    }

    /// <summary>Removes the list with this prefix from the end of the text. Returns null if it is not there.</summary>
    private static string[]? TakeList(ref string text, string prefix)
    {
        int start = text.LastIndexOf(prefix, StringComparison.Ordinal);
        if (start < 0 || text.IndexOf(' ', start + prefix.Length) >= 0)
            return null;

        string list = text[(start + prefix.Length)..^1];
        text = text[..start];
        return list.Split(',', StringSplitOptions.RemoveEmptyEntries);
    }

    private CommandNames? ReadNames(string text)
    {
        if (_version < GroupVersion.DisabledCommands || TakeList(ref text, DisabledPrefix) is not { } disabled)
            return null;
        if (_version < GroupVersion.RenamedCommands)
            return new CommandNames(disabled, Renamed: [], KeepsOriginals: true);

        string[]? aliased = TakeList(ref text, AliasedPrefix);
        Dictionary<ulong, string> renamed = [];
        foreach (string[] pair in (aliased ?? TakeList(ref text, RenamedPrefix) ?? []).Select(one => one.Split('=')))
            renamed[ulong.Parse(pair[0], NumberStyles.HexNumber, CultureInfo.InvariantCulture)] = pair[1];

        return new CommandNames(disabled, renamed, KeepsOriginals: aliased is not null);
    }

    private Caller Read(string text)
    {
        AclRules rules = AclRules.ForSerialized(context.Table, _version);
        if (!text.StartsWith(NamePrefix, StringComparison.Ordinal))
            return new Caller(null, rules.Parse(text), context);

        int end = text.IndexOf(' ', NamePrefix.Length); // user names contain no spaces
        return new Caller(text[NamePrefix.Length..end], rules.Parse(text[(end + 1)..]), context);
    }
}
