using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Counting distinct elements: https://redis.io/docs/latest/commands/?group=hyperloglog</summary>
/// <remarks>
/// As in Redis, PFCOUNT of one key caches the estimate in the value. A read must not change replicated state, so if the
/// cached estimate is stale, the leader proposes the PFCOUNT as a log entry, and every replica stores the estimate when
/// it applies that entry. A follower that serves a PFCOUNT only computes the estimate.
/// </remarks>
internal static class HyperLogLogCommands
{
    // The Lua instructions that a calling script is charged for an estimate, apart from reading the registers.
    private const int EstimateCost = 100;

    private static ReadOnlySpan<byte> NotHyperLogLog => "WRONGTYPE Key is not a valid HyperLogLog string value."u8;

    private static ReadOnlySpan<byte> Corrupted => "INVALIDOBJ Corrupted HLL object detected"u8;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("pfadd", -2, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.HyperLogLog,
            PfAdd,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Insert)),
        new("pfcount", -2, CommandFlags.ReadOnly | CommandFlags.MayReplicate, AclCategories.HyperLogLog, PfCount,
            Keys.Range(1, -1, KeyFlags.ReadWrite | KeyFlags.Access)) { Effect = EffectForm.ChangedString },
        new("pfmerge", -2, CommandFlags.Write | CommandFlags.DenyOom, AclCategories.HyperLogLog, PfMerge,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Access | KeyFlags.Insert),
            Keys.Range(2, -1, KeyFlags.ReadOnly | KeyFlags.Access)),
        new("pfdebug", 3, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Admin, AclCategories.HyperLogLog,
            PfDebug,
            Keys.At(2, KeyFlags.ReadWrite | KeyFlags.Access)) { Effect = EffectForm.AlwaysVerbatim },
        new("pfselftest", 1, CommandFlags.Admin, AclCategories.HyperLogLog, PfSelfTest),
    ];

    public static void PfAdd(CommandContext context, CommandArgs args)
    {
        if (!TryWrite(context, args[1], out RedisValue value, out int keyIndex))
            return;
        bool isNew = value.IsNone;
        HyperLogLogEditor editor = new(
            isNew ? HyperLogLog.Create() : context.Keyspace.BufferForWrite(value, 0, value.Length)[..value.Length],
            context.Options.HllSparseMaxBytes);
        bool isChanged = isNew;
        bool isCorrupt = false;
        for (int i = 2; i < args.Count && !isCorrupt; i++)
        {
            (int register, byte count) = HllHash.Locate(args[i]);
            HllChange change = editor.Raise(register, count);
            isChanged |= change == HllChange.Raised;
            isCorrupt = change == HllChange.Corrupt;
        }

        if (isCorrupt)
        {
            if (isChanged) // the registers that were raised before stay raised
                StoreEdits(context, args[1], keyIndex, editor);
            context.Reply.Error(Corrupted);
            return;
        }

        if (isChanged)
        {
            HyperLogLog.Invalidate(editor.Value); // the cached estimate
            StoreEdits(context, args[1], keyIndex, editor);
            context.Keyspace.SignalModified(args[1], EventClass.String, "pfadd"u8);
        }

        context.Reply.Integer(isChanged);
    }

    public static void PfCount(CommandContext context, CommandArgs args)
    {
        if (args.Count > 2)
        {
            Span<byte> maxima = stackalloc byte[HyperLogLog.Registers];
            maxima.Clear();
            if (TryMerge(context, args, maxima, out _))
                context.Reply.Integer((long)HyperLogLog.Count(maxima));
            return;
        }

        if (!TryRead(context, args[1], out ReadOnlySpan<byte> value))
            return;
        if (value.IsEmpty)
        {
            context.Reply.Integer(0);
            return;
        }

        if (!HyperLogLog.TryGetCached(value, out ulong cardinality))
        {
            context.Request.Work += Math.Min(value.Length, WorkCost.Registers) + EstimateCost;
            if (!HyperLogLog.TryCount(value, out cardinality))
            {
                context.Reply.Error(Corrupted);
                return;
            }

            // A read on the leader (MayWriteBack) runs again as a log entry, which then stores the estimate.
            context.Request = context.Request with { NeedsWriteBack = context.Step.MayWriteBack };
            if (context.Step.IsApplying)
                StoreEstimate(context, args[1], cardinality);
        }

        context.Reply.Integer((long)cardinality);
    }

    /// <summary>Whether a value is a HyperLogLog whose estimate PFCOUNT would store.</summary>
    public static bool LacksEstimate(RedisValue value)
    {
        if (!value.IsString || value.IsInteger)
            return false;

        ReadOnlySpan<byte> bytes = value.Buffer[..value.Length];
        return HyperLogLog.IsValid(bytes) && !HyperLogLog.TryGetCached(bytes, out _);
    }

    private static void StoreEstimate(CommandContext context, ReadOnlySpan<byte> key, ulong cardinality)
    {
        if (!TryWrite(context, key, out RedisValue value, out int keyIndex))
            return;
        byte[] bytes = value.Buffer[..value.Length].ToArray();
        HyperLogLog.Cache(bytes, cardinality);
        context.Keyspace.Store(keyIndex, RedisValue.FromBuffer(bytes, bytes.Length));
        context.Keyspace.SignalModified(key);
    }

    public static void PfMerge(CommandContext context, CommandArgs args)
    {
        Span<byte> maxima = stackalloc byte[HyperLogLog.Registers];
        maxima.Clear();
        if (!TryMerge(context, args, maxima, out bool anyDense)
            || !TryWrite(context, args[1], out RedisValue value, out int keyIndex))
        {
            return;
        }

        Span<byte> destination = value.IsNone
            ? HyperLogLog.Create()
            : context.Keyspace.BufferForWrite(value, 0, value.Length)[..value.Length];
        HyperLogLogEditor editor = new(destination, context.Options.HllSparseMaxBytes);
        if (anyDense && !editor.TryMakeDense())
        {
            context.Reply.Error(Corrupted);
            return;
        }

        editor.RaiseAll(maxima);
        HyperLogLog.Invalidate(editor.Value);
        StoreEdits(context, args[1], keyIndex, editor);
        context.Keyspace.SignalModified(args[1], EventClass.String, "pfadd"u8);
        context.Reply.Ok();
    }

    public static void PfDebug(CommandContext context, CommandArgs args)
    {
        if (!TryWrite(context, args[2], out RedisValue value, out int keyIndex))
            return;
        if (value.IsNone)
        {
            context.Reply.Error("ERR The specified key does not exist"u8);
            return;
        }

        ReadOnlySpan<byte> subcommand = args[1];
        Span<byte> bytes = value.Buffer[..value.Length];
        if (Ascii.EqualsIgnoreCase(subcommand, "getreg"u8))
        {
            if (TryStoreDense(context, keyIndex, ref bytes, out _))
                ReplyRegisters(context.Reply, bytes[HyperLogLog.HeaderLength..]);
        }
        else if (Ascii.EqualsIgnoreCase(subcommand, "decode"u8))
        {
            if (HyperLogLog.IsSparse(bytes))
                context.Reply.BulkString(Describe(bytes[HyperLogLog.HeaderLength..]));
            else
                context.Reply.Error("ERR HLL encoding is not sparse"u8);
        }
        else if (Ascii.EqualsIgnoreCase(subcommand, "encoding"u8))
        {
            context.Reply.SimpleString(HyperLogLog.IsSparse(bytes) ? "sparse"u8 : "dense"u8);
        }
        else if (Ascii.EqualsIgnoreCase(subcommand, "todense"u8))
        {
            if (TryStoreDense(context, keyIndex, ref bytes, out bool isConverted))
                context.Reply.Integer(isConverted);
        }
        else
        {
            context.Reply.Error("ERR Unknown PFDEBUG subcommand '"u8, subcommand, "'"u8);
        }
    }

    /// <summary>PFSELFTEST always replies OK; the test suite covers the implementation instead.</summary>
    public static void PfSelfTest(CommandContext context, CommandArgs args) => context.Reply.Ok();

    private static bool TryStoreDense(CommandContext context, int keyIndex, ref Span<byte> bytes, out bool isConverted)
    {
        isConverted = HyperLogLog.IsSparse(bytes);
        if (!isConverted)
            return true;
        byte[]? dense = HyperLogLog.ToDense(bytes);
        if (dense == null)
        {
            context.Reply.Error(Corrupted);
            return false;
        }

        context.Keyspace.Store(keyIndex, RedisValue.FromBuffer(dense, dense.Length));
        bytes = dense;
        return true;
    }

    private static void ReplyRegisters(RespWriter reply, ReadOnlySpan<byte> registers)
    {
        reply.ArrayHeader(HyperLogLog.Registers);
        for (int i = 0; i < HyperLogLog.Registers; i++)
            reply.Integer(HllDense.Get(registers, i));
    }

    /// <summary>
    /// Formats sparse registers as PFDEBUG DECODE does: v for a run of values, z or Z for a run of zeros.
    /// </summary>
    private static string Describe(ReadOnlySpan<byte> runs)
    {
        StringBuilder text = new();
        foreach (HllSparse.Run run in new HllSparse.Runs(runs))
        {
            string kind = run.Value != 0
                ? string.Create(CultureInfo.InvariantCulture, $"v:{run.Value},{run.Length} ")
                : string.Create(CultureInfo.InvariantCulture, $"{(run.Size == 1 ? 'z' : 'Z')}:{run.Length} ");
            text.Append(kind);
        }

        return text.ToString().TrimEnd(' ');
    }

    /// <summary>
    /// Merges the registers of all named keys, including PFMERGE's destination, into <paramref name="maxima"/>. Returns
    /// false after replying with an error.
    /// </summary>
    private static bool TryMerge(CommandContext context, CommandArgs args, Span<byte> maxima, out bool anyDense)
    {
        anyDense = false;
        context.Request.Work += WorkCost.Registers; // a script also pays for the caller's pass over the maxima
        for (int i = 1; i < args.Count; i++)
        {
            if (!TryRead(context, args[i], out ReadOnlySpan<byte> value))
                return false;
            if (value.IsEmpty)
                continue;
            context.Request.Work += WorkCost.Registers;
            anyDense |= !HyperLogLog.IsSparse(value);
            if (HyperLogLog.TryMergeInto(value, maxima))
                continue;
            context.Reply.Error(Corrupted);
            return false;
        }

        return true;
    }

    /// <summary>
    /// Finds the HyperLogLog at a key; empty if it is absent. Returns false after replying with an error.
    /// </summary>
    private static bool TryRead(CommandContext context, ReadOnlySpan<byte> key, out ReadOnlySpan<byte> bytes)
    {
        bytes = default;
        if (!context.TryReadString(key, out RedisValue value))
            return false;
        if (value.IsNone)
            return true;
        // An integer-encoded string has no buffer and cannot be a HyperLogLog.
        bytes = value.IsInteger ? default : value.Buffer[..value.Length];
        return TryCheckFormat(context, bytes);
    }

    /// <summary>
    /// Finds a HyperLogLog for writing, and its position in the key table (<paramref name="keyIndex"/>, negative if
    /// absent). Returns false after replying with an error if the key holds something else.
    /// </summary>
    private static bool TryWrite(CommandContext context, ReadOnlySpan<byte> key, out RedisValue value, out int keyIndex)
    {
        if (!context.TryWriteString(key, out value, out keyIndex))
            return false;
        if (value.IsNone)
            return true;

        if (!TryCheckFormat(context, value.IsInteger ? default : value.Buffer[..value.Length]))
            return false;

        // As in Redis, convert the string to the raw encoding, in which it can be modified in place.
        value = value.Resize(value.Length);
        context.Keyspace.Store(keyIndex, value);
        return true;
    }

    /// <summary>Returns false after replying with an error.</summary>
    private static bool TryCheckFormat(CommandContext context, ReadOnlySpan<byte> bytes)
    {
        if (HyperLogLog.IsValid(bytes))
            return true;
        context.Reply.Error(NotHyperLogLog);
        return false;
    }

    /// <summary>
    /// Stores a new key, or the buffer that the editor has switched to. Otherwise the editor has changed the stored
    /// value in place.
    /// </summary>
    private static void StoreEdits(
        CommandContext context, ReadOnlySpan<byte> key, int keyIndex, in HyperLogLogEditor editor)
    {
        byte[]? replaced = editor.Replacement;
        if (keyIndex < 0)
            context.Keyspace.Set(key, RedisValue.FromBuffer(replaced ?? editor.Value.ToArray(), editor.Value.Length));
        else if (replaced != null)
            context.Keyspace.Store(keyIndex, RedisValue.FromBuffer(replaced, editor.Value.Length));
    }
}
