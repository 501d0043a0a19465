using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Security;

/// <summary>The user on whose behalf a command runs.</summary>
/// <param name="Name">Null in entries that members of release 0.1.0 can read.</param>
/// <param name="Rights">What it might do when it called.</param>
/// <param name="Context">Where it runs: the group's version decides which arguments are keys.</param>
internal sealed record Caller(string? Name, AclRights Rights, CommandContext Context) : ICaller
{
    public ulong NameHash { get; } = SipHash.Hash(AclText.Bytes(Name ?? ""));

    public bool May(Command command, CommandArgs args) => !Rights.Check(command, args, Context.Version).IsDenied;

    public bool MayReadAnyKey(Command command, CommandArgs args) =>
        Rights.AllowsReadingAnyKey(command, args, Context.Version);

    public string? WhyNot(Command command, CommandArgs args, IRefusalWitness? witness)
    {
        AclDenial denial = Rights.Check(command, args, Context.Version);
        if (!denial.IsDenied)
            return null;

        (witness as IDenialWitness)?.Denied(denial.Reason, AclContext.Lua, denial.Object(command, args));
        return Name is not null ? denial.ReplyInScript(Name, command) : denial.ReplyInOldScript();
    }
}

/// <summary>
/// Reads rights that entries contain as text, for commands that run others or use keys that no argument names. An entry
/// is the same for all nodes, even if each has its own file of users. Application's turn only.
/// </summary>
internal sealed class CallerRights(CommandContext context)
{
    private const int Kept = 1000;
    private const string NameFollows = "user ";

    private readonly AclRules _rules = new(context.Table, newSeeAllChannels: false);
    private readonly Dictionary<string, Caller> _known = new(StringComparer.Ordinal);
    private byte[] _lastText = [];
    private Caller? _last;

    /// <summary>The text of an entry about this user: "user NAME RULES", and to older members its rules alone.</summary>
    public static byte[] TextOf(AclUser user, int groupVersion)
    {
        byte[] rules = user.Rights.RulesBytes();
        return groupVersion >= GroupVersion.CallerNames
            ? [.. AclText.Bytes($"{NameFollows}{user.Name} "), .. rules] : rules;
    }

    public Caller Parse(ReadOnlySpan<byte> text)
    {
        if (_last is null || !text.SequenceEqual(_lastText))
        {
            string shown = AclText.Of(text);
            if (!_known.TryGetValue(shown, out Caller? caller))
            {
                caller = Read(shown);
                if (_known.Count == Kept)
                    _known.Clear();

                _known.Add(shown, caller);
            }

            (_lastText, _last) = (text.ToArray(), caller);
        }

        return _last;
    }

    private Caller Read(string text)
    {
        if (!text.StartsWith(NameFollows, StringComparison.Ordinal))
            return new Caller(null, _rules.Parse(text), context);

        int end = text.IndexOf(' ', NameFollows.Length); // no name has a space in it
        return new Caller(text[NameFollows.Length..end], _rules.Parse(text[(end + 1)..]), context);
    }
}
