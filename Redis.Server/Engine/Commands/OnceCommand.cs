using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// RAFT.ONCE token command …: makes a request idempotent. The request is logged unmodified, and unwrapped when it is
/// applied. Inside a transaction, RAFT.ONCE with only a token applies to the whole transaction.
/// </summary>
/// <remarks>
/// The legacy fingerprint, that of release 0.2.0, is still computed, so that a retry finds its reply after an upgrade.
/// </remarks>
internal static class OnceCommand
{
    /// <summary>The number of arguments before the inner command.</summary>
    public const int PrefixArgumentCount = 2;

    /// <summary>Tokens of requests without keys belong to this slot. One slot for all keeps their order.</summary>
    public const int KeylessSlot = 0;

    // If the arguments are longer than this, the legacy fingerprint covers only their beginning and end.
    private const int MaxLegacyHashedBytes = 32 * 1024;

    /// <summary>
    /// The entry for the command table. RAFT.ONCE needs no ACL permission of its own; the inner command is checked
    /// instead.
    /// </summary>
    public static Command Row { get; } = new("raft.once", -PrefixArgumentCount,
        CommandFlags.Write | CommandFlags.NoScript | CommandFlags.NoAuth | CommandFlags.MovableKeys
            | CommandFlags.NoMandatoryKeys | CommandFlags.Fast,
        AclCategories.None, static (context, _) => context.Reply.Ok(),
        Keys.Unknown(KeyFlags.ReadWrite | KeyFlags.Incomplete))
    {
        Effect = EffectForm.None,
        Since = GroupVersion.Once,
    };

    /// <summary>Whether the request is a RAFT.ONCE that wraps another command.</summary>
    public static bool WrapsCommand(Command? command, CommandArgs args) =>
        command == Row && args.Count > PrefixArgumentCount;

    /// <summary>The arguments of the inner command, or <paramref name="args"/> if nothing is wrapped.</summary>
    public static CommandArgs Unwrap(Command? command, CommandArgs args) =>
        WrapsCommand(command, args) ? args.From(PrefixArgumentCount) : args;

    /// <summary>Builds "RAFT.ONCE token words… args…" for the log, which has no names from rename-command.</summary>
    public static byte[] Build(ReadOnlySpan<byte> token, ReadOnlySpan<byte[]> words, CommandArgs args) =>
        FrameRewriting.Build([Row.TopLevelName, token.ToArray(), .. words], args, 0);

    /// <summary>
    /// Computes a command's fingerprint. EVALSHA and EVAL of the same script get the same fingerprint, because clients
    /// fall back from one to the other.
    /// </summary>
    [SuppressMessage("Security", "CA5350", Justification = "Redis names scripts by SHA-1.")]
    public static RequestFingerprint FingerprintOf(CommandContext context, Command command, CommandArgs innerArgs)
    {
        int tailStart = 1;
        ulong sum = (ulong)context.Keyspace.Number;
        if (command.Has(CommandTraits.TakesScriptSource) || command.Has(CommandTraits.TakesScriptDigest))
        {
            Span<byte> digest = stackalloc byte[SHA1.HashSizeInBytes];
            if (command.Has(CommandTraits.TakesScriptSource))
                SHA1.HashData(innerArgs[1], digest);
            else
                _ = Convert.FromHexString(System.Text.Encoding.Latin1.GetString(innerArgs[1]), digest, out _, out _);

            sum = Mix(sum, SipHash.Hash(digest));
            tailStart = 2;
        }
        else
        {
            sum = Mix(sum, command.NameHash);
        }

        ReadOnlySpan<byte> tail = tailStart < innerArgs.Count ? innerArgs.Tail(tailStart) : default;
        return ExtendLegacyFingerprint(context, tail.IsEmpty ? sum : MixEnds(sum, tail), tail,
            command.NeedsCallerRights);
    }

    /// <summary>Computes a transaction's fingerprint.</summary>
    public static RequestFingerprint FingerprintOf(CommandContext context, ReadOnlySpan<byte> frames,
        bool needsCallerRights) =>
        ExtendLegacyFingerprint(context, MixEnds((ulong)context.Keyspace.Number, frames), frames, needsCallerRights);

    /// <summary>
    /// Derives the current fingerprint from the legacy one. The two are equal until all members support the current
    /// one. From then on, the current fingerprint covers all bytes of a long request. For a script or SORT, it covers
    /// the calling user too, because such a request can read keys that are not among its arguments. Without the user in
    /// the fingerprint, another user could fetch the stored reply and see those keys. All unrestricted users count as
    /// one user.
    /// </summary>
    /// <remarks>
    /// The fingerprint of any other request omits the user, because a user who may send such a request may also read
    /// its reply.
    /// </remarks>
    private static RequestFingerprint ExtendLegacyFingerprint(CommandContext context, ulong legacy,
        ReadOnlySpan<byte> bytes, bool needsCallerRights)
    {
        ulong sum = legacy;
        if (context.Version >= GroupVersion.StrictTokens)
        {
            if (bytes.Length > MaxLegacyHashedBytes)
                sum = Mix(sum, SipHash.Hash(bytes));

            if (needsCallerRights)
                sum = Mix(sum, context.Request.Caller?.NameHash ?? 0);
        }

        return new RequestFingerprint(sum, legacy);
    }

    /// <summary>Mixes in the length and the bytes; of a long input, only the beginning and the end.</summary>
    private static ulong MixEnds(ulong sum, ReadOnlySpan<byte> frames)
    {
        sum = Mix(sum, (ulong)frames.Length);
        if (frames.Length > MaxLegacyHashedBytes)
        {
            sum = Mix(sum, SipHash.Hash(frames[^(MaxLegacyHashedBytes / 2)..]));
            frames = frames[..(MaxLegacyHashedBytes / 2)];
        }

        return Mix(sum, SipHash.Hash(frames));
    }

    private static ulong Mix(ulong sum, ulong next) =>
        (System.Numerics.BitOperations.RotateLeft(sum, 31) ^ next) * 0x9E3779B97F4A7C15;
}
