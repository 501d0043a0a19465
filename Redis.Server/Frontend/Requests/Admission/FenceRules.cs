using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Turns "RAFT.FENCE token group argc arg… argc arg…" into its log entry (<see cref="FenceCommands"/>). The arguments
/// repeat the commands of the fenced request. They only route the fence, so no value or password of theirs is logged.
/// Network thread only.
/// </summary>
internal static class FenceRules
{
    private const int TokenAt = 1;
    private const int GroupAt = 2;
    private const int FirstCommandAt = 3;

    private static readonly byte[] SyntaxError = [(byte)'-', .. Errors.Syntax, .. "\r\n"u8];
    private static readonly byte[] Unfenced = [(byte)'-', .. ProxyProtocol.Unfenced, .. "\r\n"u8];

    /// <summary>Like RAFT.RELEASE, it is Logged and not Write, so a read-only or paused cluster serves it.</summary>
    public static Command Row { get; } = new(ProxyProtocol.FenceCommand, -FirstCommandAt,
        CommandFlags.Logged | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.Fast, AclCategories.None,
        handler: null)
    { Traits = CommandTraits.NeedsNoPermission };

    /// <summary>The hash slot of the fenced request; null if it has no keys.</summary>
    public static int? SlotOf(CommandTable commands, CommandArgs args) =>
        FindTarget(commands, args, sender: null) is { Key: { } key } ? KeySlot.Of(key) : null;

    /// <summary>Returns the internal command and its frame, or null and the error reply.</summary>
    public static (Command? Command, byte[] Bytes) Rewrite(
        ClientConnection client, ITopology? topology, CommandArgs args)
    {
        bool isToken = args[TokenAt].Length is > 0 and <= StoredReplies.MaxTokenBytes;
        if (!isToken || FindTarget(client.Commands, args, client.Info) is not { } target)
            return (null, SyntaxError);

        // A request without keys runs in the group of the node that it was sent to.
        bool staysInItsGroup = target is { Key: null, IsShared: false };
        if (staysInItsGroup && topology is not null && !IsNamed(topology.Own, args[GroupAt]))
            return (null, Unfenced);

        Command fence = target.IsShared && topology is not null ? FenceCommands.AtCoordinator : FenceCommands.ByKey;
        byte[][] words = [fence.TopLevelName, FenceCommands.FirstArgument(isRationed: !target.IsPermittedWrite)];
        if (target.Key is { } key)
            words = [.. words, key];

        return (fence, OnceCommand.Build(args[TokenAt], words, args: default));
    }

    private static bool IsNamed(ShardGroup group, ReadOnlySpan<byte> id) =>
        Ascii.Equals(id, Uri.EscapeDataString(group.Id));

    /// <summary>Null if a number of arguments is wrong.</summary>
    private static Target? FindTarget(CommandTable commands, CommandArgs args, ClientInfo? sender)
    {
        List<KeyPosition> keys = [];
        byte[]? firstKey = null;
        bool isPermittedWrite = false;
        bool isShared = args.Count > FirstCommandAt;
        for (int at = FirstCommandAt; at < args.Count;)
        {
            if (!Numbers.TryParseInteger(args[at++], out long count) || count < 1 || count > args.Count - at)
                return null;

            CommandArgs call = new(args.Frame, args.Ranges.Slice(at, (int)count));
            at += call.Count;
            call = UnwrappedRequest.SkipRaftPrefixes(commands, call);

            // An unknown or malformed command has not run anywhere.
            if (commands.Lookup(call) is not { } command || !command.Accepts(call.Count))
                continue;

            keys.Clear();
            if (firstKey is null && KeyFinder.TryFind(command, call, keys) && keys.Count > 0)
                firstKey = call[keys[0].Position].ToArray();

            isPermittedWrite |= StoresToken(command) && sender?.CheckRights(command, call).IsDenied == false;
            isShared &= command.IsForAllGroups || ChangesUsers(command);
        }

        return new Target(firstKey, isShared && firstKey is null, isPermittedWrite);
    }

    private static bool StoresToken(Command command) => ChangesUsers(command)
        || (command.EntersLog && command != OnceCommand.Row && !command.Has(CommandTraits.NeedsNoPermission));

    private static bool ChangesUsers(Command command) =>
        command is LocalCommand { Role: LocalRole.SetUser or LocalRole.DeleteUser };

    /// <param name="Key">The request's first key.</param>
    /// <param name="IsShared">Whether the request changes only users, functions or scripts.</param>
    /// <param name="IsPermittedWrite">Whether the sender could store the token by running one of the commands.</param>
    private readonly record struct Target(byte[]? Key, bool IsShared, bool IsPermittedWrite);
}
