using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>
/// RAFT.ONCE token command …: a request that takes effect once, however often it comes. It stands in the log as it
/// came, and what runs it looks at the command inside. With a token alone it stands among those of a transaction.
/// </summary>
internal static class OnceCommand
{
    /// <summary>The arguments of a request before the command inside.</summary>
    public const int HeadWords = 2;

    // Beyond this only the beginning and the end of the arguments count for OnceSum.Legacy.
    private const int MostSummed = 32 * 1024;

    /// <summary>Whoever may run the command inside may run this: it needs no right of its own.</summary>
    public static Command Row { get; } = new("raft.once", -HeadWords,
        CommandFlags.Write | CommandFlags.NoScript | CommandFlags.NoAuth | CommandFlags.MovableKeys
            | CommandFlags.NoMandatoryKeys | CommandFlags.Fast,
        AclCategories.None, static (context, _) => context.Reply.Ok(),
        Keys.Unknown(KeyFlags.ReadWrite | KeyFlags.Incomplete))
    {
        Since = GroupVersion.Once,
    };

    /// <summary>Whether there is another command inside.</summary>
    public static bool Carries(Command? command, CommandArgs args) => command == Row && args.Count > HeadWords;

    /// <summary>The command inside, or the arguments themselves.</summary>
    public static CommandArgs Proper(Command? command, CommandArgs args) =>
        Carries(command, args) ? args.From(HeadWords) : args;

    /// <summary>The request in the words of the log, whatever rename-command makes of them here.</summary>
    public static byte[] Build(ReadOnlySpan<byte> token, Command command, CommandArgs inside) =>
        FrameRewriting.Build([Row.OwnName, token.ToArray(), command.OwnName], inside, 1);

    /// <summary>
    /// Tells requests apart. EVALSHA is the same as EVAL with that script: clients try one after the other.
    /// </summary>
    [SuppressMessage("Security", "CA5350", Justification = "Redis names scripts by SHA-1.")]
    public static OnceSum SumOf(CommandContext context, Command command, CommandArgs inside)
    {
        int rest = 1;
        ulong sum = (ulong)context.Keyspace.Number;
        if (command.Has(CommandTraits.NamesScript) || command.Has(CommandTraits.NamesScriptDigest))
        {
            Span<byte> digest = stackalloc byte[SHA1.HashSizeInBytes];
            if (command.Has(CommandTraits.NamesScript))
                SHA1.HashData(inside[1], digest);
            else
                _ = Convert.FromHexString(System.Text.Encoding.Latin1.GetString(inside[1]), digest, out _, out _);

            sum = Mix(sum, SipHash.Hash(digest));
            rest = 2;
        }
        else
        {
            sum = Mix(sum, command.NameSum);
        }

        ReadOnlySpan<byte> tail = rest < inside.Count ? inside.Tail(rest) : default;
        return Complete(context, tail.IsEmpty ? sum : MixEnds(sum, tail), tail, command.AsksForRights);
    }

    /// <summary>The same of the requests of a transaction.</summary>
    /// <param name="context">Where it runs.</param>
    /// <param name="frames">Its requests.</param>
    /// <param name="asksForRights">Whether one of them has <see cref="Command.AsksForRights"/>.</param>
    public static OnceSum SumOf(CommandContext context, ReadOnlySpan<byte> frames, bool asksForRights) =>
        Complete(context, MixEnds((ulong)context.Keyspace.Number, frames), frames, asksForRights);

    /// <summary>
    /// Adds what release 0.2.0 left out: the middle of a long request, and the caller where the request does not name
    /// all that it reads. Other requests need no caller, since whoever may send them may read their answer. Users without
    /// restrictions count as one caller.
    /// </summary>
    private static OnceSum Complete(CommandContext context, ulong legacy, ReadOnlySpan<byte> bytes, bool asksForRights)
    {
        ulong sum = legacy;
        if (context.Version >= GroupVersion.StrictTokens)
        {
            if (bytes.Length > MostSummed)
                sum = Mix(sum, SipHash.Hash(bytes));

            if (asksForRights)
                sum = Mix(sum, context.Caller?.NameHash ?? 0);
        }

        return new OnceSum(sum, legacy);
    }

    private static ulong MixEnds(ulong sum, ReadOnlySpan<byte> frames)
    {
        sum = Mix(sum, (ulong)frames.Length);
        if (frames.Length > MostSummed)
        {
            sum = Mix(sum, SipHash.Hash(frames[^(MostSummed / 2)..]));
            frames = frames[..(MostSummed / 2)];
        }

        return Mix(sum, SipHash.Hash(frames));
    }

    private static ulong Mix(ulong sum, ulong next) =>
        (System.Numerics.BitOperations.RotateLeft(sum, 31) ^ next) * 0x9E3779B97F4A7C15;
}
