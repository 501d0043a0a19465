using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Computes the result of BITOP. Shorter sources are padded with zeros to the longest.</summary>
/// <remarks>One array of each operation is charged as data, though not always the one that is returned.</remarks>
internal static class BitCombination
{
    // The index of the first source key, after the destination.
    private const int FirstSource = 3;

    /// <summary>
    /// Parses an operation's name. Returns false if it is unknown, or newer than <paramref name="groupVersion"/>.
    /// </summary>
    public static bool TryParse(ReadOnlySpan<byte> name, int groupVersion, out BitOperation operation)
    {
        (operation, int since) =
            Ascii.EqualsIgnoreCase(name, "and"u8) ? (BitOperation.And, GroupVersion.Oldest)
            : Ascii.EqualsIgnoreCase(name, "or"u8) ? (BitOperation.Or, GroupVersion.Oldest)
            : Ascii.EqualsIgnoreCase(name, "xor"u8) ? (BitOperation.Xor, GroupVersion.Oldest)
            : Ascii.EqualsIgnoreCase(name, "not"u8) ? (BitOperation.Not, GroupVersion.Oldest)
            : Ascii.EqualsIgnoreCase(name, "diff"u8) ? (BitOperation.Diff, GroupVersion.Redis88)
            : Ascii.EqualsIgnoreCase(name, "diff1"u8) ? (BitOperation.Diff1, GroupVersion.Redis88)
            : Ascii.EqualsIgnoreCase(name, "andor"u8) ? (BitOperation.AndOr, GroupVersion.Redis88)
            : Ascii.EqualsIgnoreCase(name, "one"u8) ? (BitOperation.One, GroupVersion.Redis88)
            : (default, int.MaxValue);
        return since <= groupVersion;
    }

    /// <summary>Combines the sources, which must be strings or absent, into <paramref name="length"/> bytes.</summary>
    public static byte[] Compute(CommandContext context, CommandArgs args, BitOperation operation, int length)
    {
        // The result replaces the destination, so only its excess over the old value counts as new memory.
        context.Budget.OnReplacing(context.Keyspace, args[2]);
        switch (operation)
        {
            case BitOperation.One:
                return InExactlyOne(context, args, length);
            case BitOperation.Diff or BitOperation.Diff1 or BitOperation.AndOr:
                return CombineFirstWithOthers(context, args, operation, length);
            case BitOperation.Not:
                // NOT has one source, so this only copies it.
                byte[] inverted = Fold(context, args, BitOperation.Or, FirstSource, length);
                Bitmap.Invert(inverted);
                return inverted;
            default:
                return Fold(context, args, operation, FirstSource, length);
        }
    }

    /// <summary>
    /// Combines up to <paramref name="count"/> sources, starting at the argument index <paramref name="from"/>. A
    /// single source is simply copied and padded.
    /// </summary>
    private static byte[] Fold(CommandContext context, CommandArgs args, BitOperation operation, int from, int length,
        int count = int.MaxValue, bool isTemporary = false)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        byte[] result = context.Budget.NewArray<byte>(length, isTemporary);
        for (int i = from; i < args.Count && i - from < count; i++)
        {
            ReadOnlySpan<byte> source = Source(context, args[i], scratch);
            if (i == from)
                source.CopyTo(result);
            else
                Bitmap.Combine(operation, result, source);
            // Combine stops at the source's end. Only AND is affected by the zeros that pad it.
            if (operation == BitOperation.And)
                result.AsSpan(source.Length).Clear();
        }

        return result;
    }

    /// <summary>
    /// With X as the first source and Y as the OR of the other sources: DIFF is X AND NOT Y, DIFF1 is Y AND NOT X, and
    /// ANDOR is X AND Y.
    /// </summary>
    private static byte[] CombineFirstWithOthers(
        CommandContext context, CommandArgs args, BitOperation operation, int length)
    {
        byte[] others = Fold(context, args, BitOperation.Or, FirstSource + 1, length);
        byte[] first = Fold(context, args, BitOperation.Or, FirstSource, length, count: 1, isTemporary: true);
        if (operation == BitOperation.Diff1)
        {
            Bitmap.Combine(BitOperation.Diff, others, first);
            return others;
        }

        Bitmap.Combine(operation == BitOperation.AndOr ? BitOperation.And : BitOperation.Diff, first, others);
        return first;
    }

    /// <summary>BITOP ONE: the bits that are set in exactly one source.</summary>
    private static byte[] InExactlyOne(CommandContext context, CommandArgs args, int length)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        byte[] seen = context.Budget.NewArray<byte>(length, isTemporary: context.Version < GroupVersion.ChargedResults);
        byte[] seenTwice = context.Budget.NewArray<byte>(length, isTemporary: true);
        byte[] seenAgain = context.Budget.NewArray<byte>(length, isTemporary: true);
        for (int i = FirstSource; i < args.Count; i++)
        {
            ReadOnlySpan<byte> source = Source(context, args[i], scratch);

            // seenAgain = seen & source; seenTwice |= seenAgain; seen |= source. The result is seen & ~seenTwice.
            seen.AsSpan(0, source.Length).CopyTo(seenAgain);
            Bitmap.Combine(BitOperation.And, seenAgain, source);
            Bitmap.Combine(BitOperation.Or, seenTwice, seenAgain.AsSpan(0, source.Length));
            Bitmap.Combine(BitOperation.Or, seen, source);
        }

        Bitmap.Combine(BitOperation.Diff, seen, seenTwice);
        return seen;
    }

    /// <summary>A key's bytes; empty if it is absent. A value stored as an integer is formatted into scratch.</summary>
    private static ReadOnlySpan<byte> Source(CommandContext context, ReadOnlySpan<byte> key, Span<byte> scratch)
    {
        RedisValue value = context.Keyspace.Peek(key);
        return value.IsNone ? default : value.AsSpan(scratch);
    }
}
