using System.Collections;

namespace Redis.Server.Frontend.Statistics;

/// <summary>The arguments of HOTKEYS START.</summary>
internal sealed class HotKeyOptions
{
    private const int MaxKeys = 64;
    private const long MaxDuration = 1_000_000;

    /// <summary>METRICS CPU: whether CPU time is tracked per key.</summary>
    public bool CountsTime { get; private set; }

    /// <summary>METRICS NET: whether network bytes are tracked per key.</summary>
    public bool CountsBytes { get; private set; }

    /// <summary>COUNT: the number of keys to report.</summary>
    public int Count { get; private set; } = 10;

    /// <summary>DURATION: seconds until tracking stops by itself; 0 for no limit.</summary>
    public long DurationSeconds { get; private set; }

    /// <summary>SAMPLE: one in this many commands is counted.</summary>
    public long SampleRatio { get; private set; } = 1;

    /// <summary>SLOTS: the slots whose keys are counted; null for all.</summary>
    public BitArray? Slots { get; private set; }

    public bool IncludesSlot(int slot) => Slots is null || Slots[slot];

    /// <summary>Parses the command; returns null after writing an error reply.</summary>
    /// <param name="args">The whole command.</param>
    /// <param name="isSharded">Whether SLOTS is allowed.</param>
    /// <param name="reply">Receives the error.</param>
    public static HotKeyOptions? Parse(CommandArgs args, bool isSharded, RespWriter reply)
    {
        HotKeyOptions options = new();
        if (args.Count < 4 || !args.Is(2, "metrics"u8))
        {
            reply.Error("ERR METRICS parameter is required"u8);
            return null;
        }

        int at = 3;
        if (!options.TryParseMetrics(args, ref at, reply))
            return null;
        for (; at < args.Count; at += 2)
        {
            if (at + 1 == args.Count)
            {
                reply.Error(Errors.Syntax);
                return null;
            }

            if (args.Is(at, "slots"u8) && !isSharded)
            {
                reply.Error("ERR SLOTS parameter cannot be used in non-cluster mode"u8);
                return null;
            }

            bool isValid = args.Is(at, "slots"u8)
                ? options.TryParseSlots(args, ref at, reply) : options.TryParseNumericOption(args, at, reply);
            if (!isValid)
                return null;
        }

        return options;
    }

    /// <summary>Writes the selected slots as ranges, each as [slot] or [first, last].</summary>
    public void WriteSlots(RespWriter reply)
    {
        int header = reply.BeginDeferred();
        int ranges = 0;
        for (int first = 0; first < KeySlot.Count; first++)
        {
            if (!IncludesSlot(first))
                continue;
            int last = first;
            while (last + 1 < KeySlot.Count && IncludesSlot(last + 1))
                last++;
            reply.ArrayHeader(first == last ? 1 : 2);
            reply.Integer(first);
            if (last > first)
                reply.Integer(last);
            first = last;
            ranges++;
        }

        reply.EndDeferred(header, '*', ranges);
    }

    private static bool TryRead(ReadOnlySpan<byte> text, long min, long max, RespWriter reply, ReadOnlySpan<byte> error,
        out long value)
    {
        if (Numbers.TryParseInteger(text, out value) && value >= min && value <= max)
            return true;
        reply.Error(error);
        return false;
    }

    private bool TryParseMetrics(CommandArgs args, ref int at, RespWriter reply)
    {
        if (!TryRead(args[at++], 1, 2, reply, "ERR METRICS count must be > 0 and <= 2"u8, out long count))
            return false;
        int found = 0;
        for (; found < count && at < args.Count; found++, at++)
        {
            bool isTime = args.Is(at, "cpu"u8);
            if (!isTime && !args.Is(at, "net"u8))
                break;
            if (isTime ? CountsTime : CountsBytes)
            {
                reply.Error($"ERR METRICS {(isTime ? "CPU" : "NET")} defined more than once!");
                return false;
            }

            CountsTime |= isTime;
            CountsBytes |= !isTime;
        }

        if (found == count)
            return true;
        reply.Error(found == 0 && at < args.Count ? "ERR METRICS no valid metrics passed. Supported: CPU|NET"u8
            : "ERR METRICS count does not match number of metric types provided"u8);
        return false;
    }

    private bool TryParseNumericOption(CommandArgs args, int at, RespWriter reply)
    {
        ReadOnlySpan<byte> operand = args[at + 1];
        if (args.Is(at, "count"u8))
        {
            bool isValid = TryRead(operand, 1, MaxKeys, reply, "ERR COUNT must be between 1 and 64"u8, out long count);
            Count = (int)count;
            return isValid;
        }

        if (args.Is(at, "duration"u8))
        {
            bool isValid = TryRead(operand, 1, MaxDuration, reply, "ERR DURATION must be between 1 and 1000000"u8,
                out long seconds);
            DurationSeconds = seconds;
            return isValid;
        }

        if (args.Is(at, "sample"u8))
        {
            bool isValid = TryRead(operand, 1, int.MaxValue, reply, "ERR SAMPLE ratio must be positive"u8,
                out long ratio);
            SampleRatio = ratio;
            return isValid;
        }

        reply.Error(Errors.Syntax);
        return false;
    }

    private bool TryParseSlots(CommandArgs args, ref int at, RespWriter reply)
    {
        if (Slots is not null)
        {
            reply.Error("ERR SLOTS parameter already specified"u8);
            return false;
        }

        if (!TryRead(args[at + 1], 1, KeySlot.Count, reply, "ERR SLOTS count must be between 1 and 16384"u8,
            out long count))
        {
            return false;
        }

        if (count > args.Count - at - 2)
        {
            reply.Error("ERR not enough slot numbers provided"u8);
            return false;
        }

        Slots = new BitArray(KeySlot.Count);
        for (int i = 0; i < count; i++)
        {
            if (!TryRead(args[at + 2 + i], 0, KeySlot.Count - 1, reply, "ERR Invalid or out of range slot"u8,
                out long slot))
            {
                return false;
            }

            if (Slots[(int)slot])
            {
                reply.Error("ERR duplicate slot number"u8);
                return false;
            }

            Slots[(int)slot] = true;
        }

        at += (int)count; // the caller skips the keyword and the count
        return true;
    }
}
