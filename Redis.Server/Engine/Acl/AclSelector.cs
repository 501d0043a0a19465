using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// An ACL selector: a set of commands, keys and channels that are allowed together. Immutable once assigned to a user.
/// </summary>
internal sealed class AclSelector
{
    public CommandSet Commands { get; private init; } = new();

    public bool AllKeys { get; set; }

    public List<KeyPattern> Keys { get; private init; } = [];

    public bool AllChannels { get; set; }

    public List<byte[]> Channels { get; private init; } = [];

    public bool IsUnrestricted => AllKeys && AllChannels && Commands.IsAll;

    public bool ReadsAllKeys => AllKeys
        || Keys.Exists(pattern => (pattern.Permissions & KeyPermissions.Read) != 0 && pattern.Glob is [(byte)'*']);

    public AclSelector Copy() => new()
    {
        Commands = Commands.Copy(),
        AllKeys = AllKeys,
        Keys = [.. Keys],
        AllChannels = AllChannels,
        Channels = [.. Channels],
    };

    /// <summary>Whether this selector evidently allows all that another does. Patterns count only if equal.</summary>
    public bool Includes(AclSelector other) => Commands.Includes(other.Commands)
        && (AllKeys || (!other.AllKeys && other.Keys.TrueForAll(HasPattern)))
        && (AllChannels || (!other.AllChannels && other.Channels.TrueForAll(HasChannel)));

    /// <summary>
    /// Checks the command, then its keys, then its channels. Returns the first denial with the position of the denied
    /// argument, or the default value if everything is allowed.
    /// </summary>
    public AclDenial Check(Command command, CommandArgs args, List<KeyPosition> keys)
    {
        if (!Commands.Allows(command, args))
            return new AclDenial(AclReason.Command, 0);

        if (!AllKeys)
        {
            foreach (KeyPosition key in keys)
            {
                if ((key.Flags & KeyFlags.NotKey) == 0 && !AllowsKey(args[key.Position], key.Flags))
                    return new AclDenial(AclReason.Key, key.Position);
            }
        }

        return !AllChannels && command.Has(CommandFlags.PubSub) ? CheckChannels(command, args) : default;
    }

    private bool HasPattern(KeyPattern other) => Keys.Exists(
        pattern => pattern.Permissions.HasFlag(other.Permissions) && pattern.Glob.AsSpan().SequenceEqual(other.Glob));

    private bool HasChannel(byte[] pattern) => AllowsChannel(pattern, isPattern: true);

    private bool AllowsKey(ReadOnlySpan<byte> key, KeyFlags use)
    {
        KeyPermissions needed = (use & KeyFlags.Access) != 0 ? KeyPermissions.Read : KeyPermissions.None;
        if ((use & (KeyFlags.Insert | KeyFlags.Delete | KeyFlags.Update)) != 0)
            needed |= KeyPermissions.Write;
        foreach (KeyPattern pattern in Keys)
        {
            if ((pattern.Permissions & needed) == needed && Glob.Matches(pattern.Glob, key))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether the selector allows a channel. As in Redis, a PSUBSCRIBE pattern must equal an allowed pattern
    /// literally.
    /// </summary>
    public bool AllowsChannel(ReadOnlySpan<byte> channel, bool isPattern)
    {
        if (AllChannels)
            return true;

        foreach (byte[] pattern in Channels)
        {
            if (isPattern ? channel.SequenceEqual(pattern) : Glob.Matches(pattern, channel))
                return true;
        }

        return false;
    }

    /// <summary>Publishing and subscribing need permission for the channel; unsubscribing is always allowed.</summary>
    private AclDenial CheckChannels(Command command, CommandArgs args)
    {
        int last = ChannelCount(command, args);
        for (int i = 1; i <= last; i++)
        {
            if (!AllowsChannel(args[i], isPattern: command.Has(CommandTraits.TakesChannelPatterns)))
                return new AclDenial(AclReason.Channel, i);
        }

        return default;
    }

    /// <summary>The number of channels to check. They directly follow the command's name.</summary>
    private static int ChannelCount(Command command, CommandArgs args)
    {
        if (command.Has(CommandTraits.TakesChannels))
            return args.Count - 1;

        return command.Has(CommandTraits.TakesChannel) ? 1 : 0;
    }
}
