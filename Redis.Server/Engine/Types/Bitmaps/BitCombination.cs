using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Computes the result of BITOP. Shorter sources are padded with zeros to the longest.</summary>
internal static class BitCombination
{
    // The index of the first source key, after the destination.
    private const int FirstSource = 3;

    // BITOP ONE works in pieces, and so needs no second array. Each piece looks up all sources, so they must be few.
    private const int PieceBytes = 8192;
    private const int MaxSourcesInPieces = 64;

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
    /// <remarks>The result may lie in the destination's buffer, so the caller must store it there.</remarks>
    public static RedisValue Compute(CommandContext context, CommandArgs args, BitOperation operation, int length)
    {
        // The result replaces the destination, so only its excess over the old value counts as new memory.
        context.Budget.OnReplacing(context.Keyspace, args[2]);
        if (operation == BitOperation.One)
            return InExactlyOne(context, args, length);
        if (operation is BitOperation.Diff or BitOperation.Diff1 or BitOperation.AndOr)
            return CombineFirstWithOthers(context, args, operation, length);

        RedisValue result = ReserveResult(context, args, FirstSource, length);
        Fold(context, args, operation, FirstSource, result.Buffer);
        if (operation == BitOperation.Not) // it has one source, which Fold has only copied
            Bitmap.Invert(result.Buffer);
        return result;
    }

    /// <summary>
    /// Charges a new string, but returns the destination's if nothing else will read that. A large new array costs
    /// several times as much as the operation. The argument <paramref name="readFirst"/> is read before any write.
    /// </summary>
    private static RedisValue ReserveResult(CommandContext context, CommandArgs args, int readFirst, int length)
    {
        RedisValue old = context.Databases.IsFrozen ? default : context.Keyspace.Peek(args[2]);
        bool isReusable = old.IsMutable && old.Buffer.Length == length && old.Length == length;
        for (int i = FirstSource; isReusable && i < args.Count; i++)
            isReusable = i == readFirst || !args[i].SequenceEqual(args[2]);
        if (!isReusable)
            return RedisValue.FromBuffer(context.Budget.NewArray<byte>(length), length);

        context.Budget.Charge(length);
        return old;
    }

    /// <summary>
    /// Combines the sources from the argument index <paramref name="from"/> on. A single source is simply copied and
    /// padded.
    /// </summary>
    private static void Fold(
        CommandContext context, CommandArgs args, BitOperation operation, int from, Span<byte> result)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (int i = from; i < args.Count; i++)
        {
            ReadOnlySpan<byte> source = Source(context, args[i], scratch);
            if (i == from)
                source.CopyTo(result);
            else
                Bitmap.Combine(operation, result, source);
            // Combine stops at the source's end. Only the copy and AND are affected by the zeros that pad it.
            if (i == from || operation == BitOperation.And)
                result[source.Length..].Clear();
        }
    }

    /// <summary>
    /// With X as the first source and Y as the OR of the other sources: DIFF is X AND NOT Y, DIFF1 is Y AND NOT X, and
    /// ANDOR is X AND Y.
    /// </summary>
    private static RedisValue CombineFirstWithOthers(
        CommandContext context, CommandArgs args, BitOperation operation, int length)
    {
        RedisValue result = ReserveResult(context, args, FirstSource + 1, length);
        context.Budget.ChargeTemporary(length); // earlier releases copy X, and all must refuse the same requests
        Fold(context, args, BitOperation.Or, FirstSource + 1, result.Buffer);
        ReadOnlySpan<byte> first = Source(context, args[FirstSource], stackalloc byte[Numbers.MaxIntegerLength]);
        if (operation == BitOperation.Diff1)
        {
            Bitmap.Combine(BitOperation.Diff, result.Buffer, first);
            return result;
        }

        if (operation == BitOperation.Diff)
            Bitmap.Invert(result.Buffer);
        Bitmap.Combine(BitOperation.And, result.Buffer, first);
        result.Buffer[first.Length..].Clear();
        return result;
    }

    /// <summary>BITOP ONE: the bits that are set in exactly one source.</summary>
    private static RedisValue InExactlyOne(CommandContext context, CommandArgs args, int length)
    {
        RedisValue result = context.Version < GroupVersion.ChargedResults
            ? RedisValue.FromBuffer(context.Budget.NewArray<byte>(length, isTemporary: true), length)
            : ReserveResult(context, args, FirstSource, length);

        // Earlier releases take two more arrays, and all must refuse the same requests.
        context.Budget.ChargeTemporary(length);
        if (args.Count - FirstSource > MaxSourcesInPieces)
        {
            FindInExactlyOne(context, args, result.Buffer, context.Budget.NewArray<byte>(length, isTemporary: true));
        }
        else
        {
            context.Budget.ChargeTemporary(length);
            FindInExactlyOne(context, args, result.Buffer, stackalloc byte[Math.Min(length, PieceBytes)]);
        }

        return result;
    }

    /// <summary>Fills the result in pieces of the length of <paramref name="seenTwice"/>.</summary>
    private static void FindInExactlyOne(
        CommandContext context, CommandArgs args, Span<byte> result, Span<byte> seenTwice)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (int start = 0, end; start < result.Length; start = end)
        {
            end = start + Math.Min(seenTwice.Length, result.Length - start);
            Span<byte> seen = result[start..end];
            ReadOnlySpan<byte> first = Clip(Source(context, args[FirstSource], scratch), start, end);
            first.CopyTo(seen);
            seen[first.Length..].Clear();
            seenTwice.Clear();
            for (int i = FirstSource + 1; i < args.Count; i++)
                Bitmap.Tally(seen, seenTwice, Clip(Source(context, args[i], scratch), start, end));
            Bitmap.Combine(BitOperation.Diff, seen, seenTwice);
        }

        static ReadOnlySpan<byte> Clip(ReadOnlySpan<byte> source, int start, int end) =>
            source[Math.Min(start, source.Length)..Math.Min(end, source.Length)];
    }

    /// <summary>A key's bytes; empty if it is absent. A value stored as an integer is formatted into scratch.</summary>
    private static ReadOnlySpan<byte> Source(CommandContext context, ReadOnlySpan<byte> key, Span<byte> scratch)
    {
        RedisValue value = context.Keyspace.Peek(key);
        return value.IsNone ? default : value.AsSpan(scratch);
    }
}
