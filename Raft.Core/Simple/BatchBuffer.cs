namespace Raft.Core.Simple;

/// <summary>Collects the bytes of one batch. Its memory is reused, unless the batch was unusually large.</summary>
internal sealed class BatchBuffer
{
    private const int MaxKeptBytes = 16 << 20;

    private byte[] _bytes = [];
    private int _length;

    public Span<byte> Written => _bytes.AsSpan(0, _length);

    /// <summary>Appends bytes for the caller to fill.</summary>
    public Span<byte> Reserve(int count)
    {
        _length = checked(_length + count);
        if (_length > _bytes.Length)
            Array.Resize(ref _bytes, (int)Math.Min(_length * 3L / 2, Array.MaxLength));

        return _bytes.AsSpan(_length - count, count);
    }

    public void Clear()
    {
        _length = 0;
        if (_bytes.Length > MaxKeptBytes)
            _bytes = [];
    }
}
