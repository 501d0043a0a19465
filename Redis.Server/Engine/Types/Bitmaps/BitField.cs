namespace Redis.Server.Engine.Types;

internal enum BitFieldOverflow
{
    Wrap,
    Saturate,
    Fail,
}

/// <summary>A BITFIELD type such as i16 or u8, and its arithmetic.</summary>
internal readonly record struct BitField(bool IsSigned, int Width)
{
    private ulong Mask => ulong.MaxValue >> (64 - Width);

    private long Max => (long)(IsSigned ? Mask >> 1 : Mask);

    private long Min => IsSigned ? ~Max : 0;

    /// <summary>Reads the field's value at a bit offset.</summary>
    public long Get(ReadOnlySpan<byte> bytes, long bit) => Narrow(Bitmap.GetField(bytes, bit, Width));

    public void Set(Span<byte> bytes, long bit, long value) => Bitmap.SetField(bytes, bit, Width, (ulong)value);

    /// <summary>
    /// Adds with the given overflow behaviour. Returns false if the sum does not fit and the behaviour is FAIL.
    /// <paramref name="value"/> itself may be out of range, because BITFIELD SET calls this with the new value and an
    /// increment of 0. The overflow checks reproduce those of Redis, including their own 64-bit wraparound near the
    /// minimum value.
    /// </summary>
    public bool TryAdd(long value, long increment, BitFieldOverflow overflow, out long result)
    {
        bool isOver = Overflows(value, increment);
        bool isUnder = !isOver && Underflows(value, increment);
        long sum = unchecked(value + increment);
        if (!isOver && !isUnder)
        {
            result = sum;
            return true;
        }

        if (overflow == BitFieldOverflow.Saturate)
            result = isOver ? Max : Min;
        else
            result = Narrow((ulong)sum);
        return overflow != BitFieldOverflow.Fail;
    }

    private bool Overflows(long value, long increment)
    {
        if (!IsSigned)
            return (ulong)value > (ulong)Max || (increment > 0 && increment > Max - value);

        long margin = unchecked(Max - value);

        // For i64, the subtraction wraps around if the value is negative, so 'margin' is ignored in that case. The
        // Underflows method makes the same checks for the minimum.
        bool isMarginExact = Width != 64 || (value >= 0 && increment > 0);
        return value > Max || (isMarginExact && increment > margin);
    }

    private bool Underflows(long value, long increment)
    {
        if (!IsSigned)
            return increment < 0 && increment < -value;

        long margin = unchecked(Min - value);
        bool isMarginExact = Width != 64 || (value < 0 && increment < 0);
        return value < Min || (isMarginExact && increment < margin);
    }

    /// <summary>Keeps the low <see cref="Width"/> bits, and sign-extends them if the type is signed.</summary>
    private long Narrow(ulong bits)
    {
        int unused = 64 - Width;
        return IsSigned ? (long)(bits << unused) >> unused : (long)((bits << unused) >> unused);
    }
}
