using System.Buffers;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>Applies ACL SETUSER's key, channel and command rules to one ACL selector.</summary>
/// <param name="table">The command table.</param>
/// <param name="groupVersion">
/// Valkey's database rules, and rules that name commands this server lacks, are recognized only from
/// <see cref="GroupVersion.Redis88Details"/> on, because older members reject them.
/// </param>
internal sealed class SelectorRules(CommandTable table, int groupVersion)
{
    public static readonly SearchValues<char> Spaces = SearchValues.Create(" \t\n\v\f\r\0");

    // Earlier, a rule with a byte outside ASCII allowed nothing, and was stored with zeros from that byte on.
    private bool KeepsAllBytes => groupVersion >= GroupVersion.WholeSnapshots;

    public AclRuleError Apply(AclSelector selector, string rule)
    {
        switch (rule.ToLowerInvariant())
        {
            case "allkeys" or "~*":
                selector.AllKeys = true;
                selector.Keys.Clear();
                return AclRuleError.None;
            case "resetkeys":
                selector.AllKeys = false;
                selector.Keys.Clear();
                return AclRuleError.None;
            case "allchannels" or "&*":
                selector.AllChannels = true;
                selector.Channels.Clear();
                return AclRuleError.None;
            case "resetchannels":
                selector.AllChannels = false;
                selector.Channels.Clear();
                return AclRuleError.None;
            case "allcommands" or "+@all":
                selector.Commands.AllowAll();
                return AclRuleError.None;
            case "nocommands" or "-@all":
                selector.Commands.DenyAll();
                return AclRuleError.None;
            case "alldbs" when groupVersion >= GroupVersion.Redis88Details:
                return AclRuleError.None; // Valkey writes it for every user; here all users have all databases
            case "resetdbs" or ['d', 'b', '=', ..] when groupVersion >= GroupVersion.Redis88Details:
                return AclRuleError.Databases; // restricting a user to some databases is not supported
        }

        return rule switch
        {
            ['~', ..] => AddKeys(selector, KeyPermissions.All, rule[1..]),
            ['%', ..] => AddKeysWithPermissions(selector, rule),
            ['&', ..] => AddChannels(selector, rule[1..]),
            ['+' or '-', ..] => ChangeCommands(selector, rule),
            _ => AclRuleError.Syntax,
        };
    }

    private AclRuleError ChangeCommands(AclSelector selector, string rule)
    {
        if (RuleVersions.Of(rule) > groupVersion)
            return AclRuleError.UnknownCommand;

        // Such a rule has no effect. It is not recorded, because other shard groups may not know its command.
        if (Find(rule[1..].Split('|')[0]) is { } named && named.Has(CommandTraits.NeedsNoPermission))
            return named.Since > groupVersion ? AclRuleError.UnknownCommand : AclRuleError.None;

        AclRuleError error = rule switch
        {
            [_, '@', ..] => ChangeCategory(selector, rule),
            ['+', ..] when rule.Contains('|') => AllowSubcommandOrArgument(selector, rule[1..]),
            _ => ChangeCommand(selector, rule),
        };
        if (error == AclRuleError.UnknownCommand && groupVersion >= GroupVersion.Redis88Details
            && UnimplementedCommands.AreNamedBy(KeepsAllBytes ? rule.TrimEnd('\0') : rule))
        {
            error = AclRuleError.None;
        }

        if (error == AclRuleError.None)
            selector.Commands.RecordRule(KeepsAllBytes ? rule : WithZerosAfterAscii(rule));

        return error;
    }

    /// <summary>Applies a rule such as %R~pattern or %RW~pattern.</summary>
    private static AclRuleError AddKeysWithPermissions(AclSelector selector, string rule)
    {
        if (selector.AllKeys)
            return AclRuleError.KeysAfterAll;

        KeyPermissions permissions = KeyPermissions.None;
        int i = 1;
        for (; i < rule.Length && rule[i] != '~'; i++)
        {
            KeyPermissions permission = char.ToUpperInvariant(rule[i]) switch
            {
                'R' => KeyPermissions.Read,
                'W' => KeyPermissions.Write,
                _ => KeyPermissions.None,
            };
            if (permission == KeyPermissions.None || (permissions & permission) != 0)
                return AclRuleError.Syntax;

            permissions |= permission;
        }

        if (permissions == KeyPermissions.None)
            return AclRuleError.Syntax;

        // As in Redis, permissions without a tilde give the empty pattern.
        string pattern = i < rule.Length ? rule[(i + 1)..] : "";
        return AddKeys(selector, permissions, pattern);
    }

    private static AclRuleError AddKeys(AclSelector selector, KeyPermissions permissions, string pattern)
    {
        if (selector.AllKeys)
            return AclRuleError.KeysAfterAll;

        if (HasSpace(pattern))
            return AclRuleError.Syntax;

        byte[] glob = AclText.Bytes(pattern);
        int existing = selector.Keys.FindIndex(one => one.Glob.AsSpan().SequenceEqual(glob));
        if (existing >= 0)
        {
            KeyPattern known = selector.Keys[existing];
            selector.Keys[existing] = known with { Permissions = known.Permissions | permissions };
        }
        else
        {
            selector.Keys.Add(new KeyPattern(glob, permissions));
        }

        return AclRuleError.None;
    }

    private static AclRuleError AddChannels(AclSelector selector, string pattern)
    {
        if (selector.AllChannels)
            return AclRuleError.ChannelsAfterAll;

        if (HasSpace(pattern))
            return AclRuleError.Syntax;

        byte[] glob = AclText.Bytes(pattern);
        if (!selector.Channels.Exists(one => one.AsSpan().SequenceEqual(glob)))
            selector.Channels.Add(glob);

        return AclRuleError.None;
    }

    private AclRuleError ChangeCategory(AclSelector selector, string rule)
    {
        foreach ((AclCategories category, string name) in CommandInfo.Categories)
        {
            if (rule.AsSpan(2).Equals(name, StringComparison.OrdinalIgnoreCase))
            {
                selector.Commands.Change(table.Commands, category, rule[0] == '+');
                return AclRuleError.None;
            }
        }

        return AclRuleError.UnknownCommand;
    }

    private AclRuleError ChangeCommand(AclSelector selector, string rule)
    {
        if (Find(rule[1..]) is not { } command)
            return AclRuleError.UnknownCommand;

        selector.Commands.Change(command, rule[0] == '+');
        return AclRuleError.None;
    }

    /// <summary>
    /// Allows a subcommand (+config|get), or a first argument of a command without subcommands (+select|0).
    /// </summary>
    private AclRuleError AllowSubcommandOrArgument(AclSelector selector, string name)
    {
        int bar = name.LastIndexOf('|');
        string part = name[(bar + 1)..];
        if (Find(name[..bar]) is not { } command)
            return AclRuleError.UnknownCommand;

        if (command.Container is not null)
            return AclRuleError.FirstArgumentOfSubcommand;

        if (part.Length == 0)
            return AclRuleError.Syntax;

        if (command.Subcommands.Count == 0)
        {
            if (KeepsAllBytes || Ascii.IsValid(part))
                selector.Commands.AllowFirstArgument(command, part);
            return AclRuleError.None;
        }

        if (Find(name) is not { } subcommand)
            return AclRuleError.UnknownCommand;

        selector.Commands.Change(subcommand, allow: true);
        return AclRuleError.None;
    }

    private Command? Find(string name) => name.Split('|') switch
    {
        [var one] => table.Find(AclText.Bytes(one)),
        [var one, var two] when table.Find(AclText.Bytes(one)) is { Subcommands.Count: > 0 } container =>
            table.FindSubcommand(container, AclText.Bytes(two)),
        _ => null,
    };

    private static string WithZerosAfterAscii(string rule) =>
        string.Concat(rule.TakeWhile(char.IsAscii)).PadRight(rule.Length, '\0');

    private static bool HasSpace(string text) => text.AsSpan().ContainsAny(Spaces);
}
