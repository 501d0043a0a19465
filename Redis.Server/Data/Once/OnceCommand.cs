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

    // Beyond this only the beginning and the end of the arguments count for the sum.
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
    public static ulong SumOf(Command command, CommandArgs inside, int database)
    {
        int rest = 1;
        ulong sum = (ulong)database;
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

        return rest < inside.Count ? SumOf(inside.Tail(rest), sum) : sum;
    }

    /// <summary>The same of the requests of a transaction.</summary>
    public static ulong SumOf(ReadOnlySpan<byte> frames, ulong database)
    {
        ulong sum = Mix(database, (ulong)frames.Length);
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
