namespace Redis.Server.Engine.Types;

/// <summary>
/// Updates the registers of one HyperLogLog. A dense HyperLogLog is changed in place. A sparse HyperLogLog can grow, so
/// it is edited in a copy, which the caller must store (<see cref="Replacement"/>).
/// </summary>
internal ref struct HyperLogLogEditor
{
    private readonly int _maxSparse;
    private Span<byte> _value;
    private byte[]? _copy;

    // Each search continues from the one before, so that rising registers take one pass over the runs.
    private HllSparse.RunStart _searchFrom;

    /// <param name="value">A valid HyperLogLog, changed in place if dense.</param>
    /// <param name="maxSparse">hll-sparse-max-bytes</param>
    public HyperLogLogEditor(Span<byte> value, int maxSparse)
    {
        _value = value;
        _maxSparse = maxSparse;
    }

    public readonly Span<byte> Value => _value;

    /// <summary>The new array if the value had to be copied; otherwise null.</summary>
    public readonly byte[]? Replacement => _copy;

    /// <summary>Sets a register to <paramref name="count"/> if that is greater than its current value.</summary>
    /// <remarks>
    /// After a change, the caller must invalidate the cached estimate. Only the sparse path does so itself.
    /// </remarks>
    public HllChange Raise(int register, byte count)
    {
        if (!HyperLogLog.IsSparse(_value))
            return RaiseDense(register, count);
        Reserve(HllSparse.MaxGrowth);
        int end = _value.Length;
        HllChange change =
            HllSparse.Raise(_copy!, HyperLogLog.HeaderLength, ref end, register, count, _maxSparse, ref _searchFrom);
        if (change == HllChange.NeedsDense)
            return TryMakeDense() ? RaiseDense(register, count) : HllChange.Corrupt;
        _value = _copy.AsSpan(0, end);
        if (change == HllChange.Raised)
            HyperLogLog.Invalidate(_value);
        return change;
    }

    /// <summary>Raises each register i to <paramref name="maxima"/>[i], which must not be lower than it.</summary>
    public void RaiseAll(scoped ReadOnlySpan<byte> maxima)
    {
        // The sparse bytes depend on the order of the changes, so they are made one by one, as in Redis.
        for (int register = 0; HyperLogLog.IsSparse(_value); register++)
        {
            int zeros = maxima[register..].IndexOfAnyExcept((byte)0);
            if (zeros < 0)
                return;
            register += zeros;
            Raise(register, maxima[register]);
        }

        HllDense.SetAll(_value[HyperLogLog.HeaderLength..], maxima);
    }

    /// <summary>Converts to the dense encoding. Returns false if the sparse registers are corrupt.</summary>
    public bool TryMakeDense()
    {
        if (!HyperLogLog.IsSparse(_value))
            return true;
        if (HyperLogLog.ToDense(_value) is not { } dense)
            return false;
        _copy = dense;
        _value = dense;
        return true;
    }

    private readonly HllChange RaiseDense(int register, byte count)
        => HllDense.Raise(_value[HyperLogLog.HeaderLength..], register, count) ? HllChange.Raised : HllChange.None;

    private void Reserve(int extraBytes)
    {
        if (_copy != null && _copy.Length - _value.Length >= extraBytes)
            return;
        _copy = new byte[_value.Length + extraBytes + (_value.Length / 2)];
        _value.CopyTo(_copy);
        _value = _copy.AsSpan(0, _value.Length);
    }
}
