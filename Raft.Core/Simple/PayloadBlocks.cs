namespace Raft.Core.Simple;

/// <summary>Copies payloads into shared blocks, so that a small command needs no allocation of its own.</summary>
internal sealed class PayloadBlocks
{
    private const int BlockSize = 64 * 1024; // too small for the large object heap

    private byte[] _block = [];
    private int _kept;
    private int _end;

    /// <summary>Returns a copy, which the next one may overwrite unless <see cref="KeepLastCopy"/> is called.</summary>
    public ReadOnlyMemory<byte> Copy(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length > BlockSize / 4)
            return bytes.ToArray();

        if (bytes.Length > _block.Length - _kept)
        {
            _block = GC.AllocateUninitializedArray<byte>(BlockSize);
            _kept = 0;
        }

        bytes.CopyTo(_block.AsSpan(_kept));
        _end = _kept + bytes.Length;
        return new ReadOnlyMemory<byte>(_block, _kept, bytes.Length);
    }

    public void KeepLastCopy() => _kept = _end;
}
