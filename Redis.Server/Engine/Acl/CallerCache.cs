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
    public ulong NameHash { get; } = SipHash.Hash(AclText.Bytes(Name ?? ""));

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

    private readonly Dictionary<string, Caller> _known = new(StringComparer.Ordinal);
    private byte[] _lastText = [];
    private Caller? _last;
    private int _version; // at which the known callers were parsed

    /// <summary>
    /// Serializes a caller for a log entry: "user NAME RULES", or only the rules at the group version of
    /// release 0.1.0.
    /// </summary>
    public static byte[] Serialize(AclUser user, int groupVersion)
    {
        byte[] rules = user.Rights.RulesBytes(groupVersion);
        return groupVersion >= GroupVersion.CallerNames
            ? [.. AclText.Bytes($"{NamePrefix}{user.Name} "), .. rules] : rules;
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
                caller = Read(key);
                if (_known.Count == MaxCached)
                    _known.Clear();

                _known.Add(key, caller);
            }

            _lastText = text.ToArray();
            _last = caller;
        }

        return _last;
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
