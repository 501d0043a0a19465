using System.Runtime.InteropServices;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Copies entry payloads out of the network's reused buffers, once, into reference-counted blocks. The log, the disk
/// writer, the peer connections and the state machine then share that copy. Used under the consensus lock.
/// </summary>
/// <param name="isPooled">
/// Whether to copy into pooled blocks. If false, each payload gets its own array, which a state machine may keep
/// indefinitely.
/// </param>
/// <param name="isolates">
/// Whether each payload gets a block of its own (<see cref="ReplicaOptions.IsolatesPayloads"/>).
/// </param>
internal sealed class PayloadPacker(bool isPooled, bool isolates = false)
{
    private readonly List<PayloadBlock> _full = [];
    private PayloadBlock? _block;

    /// <summary>
    /// Copies bytes. A pooled copy is valid until <see cref="ReleaseFullBlocks"/>, unless the caller takes a reference
    /// to its block.
    /// </summary>
    public ReadOnlyMemory<byte> Pack(ReadOnlySpan<byte> bytes) =>
        isPooled ? BlockFor(bytes.Length).Append(bytes) : bytes.ToArray();

    /// <summary>
    /// Replaces the payloads of a received request with copies, because the log keeps them. No copy is needed if
    /// <paramref name="mayKeepFrame"/> says that the buffer of the network message will not be reused.
    /// </summary>
    public AppendRequest Pack(in AppendRequest request, bool mayKeepFrame)
    {
        if (mayKeepFrame)
            return request;

        Span<LogEntry> entries = MemoryMarshal.AsMemory(request.Entries).Span;
        for (int i = 0; i < entries.Length; i++)
            entries[i] = entries[i] with { Payload = Pack(entries[i].Payload.Span) };

        return request;
    }

    /// <summary>A block with at least this much free space, which the caller fills and advances.</summary>
    public PayloadBlock BlockFor(int length)
    {
        if (_block is null || _block.Free < length)
        {
            if (_block is not null)
                _full.Add(_block);

            _block = isolates ? new PayloadBlock(new byte[length]) : PayloadBlock.Rent(length);
        }

        return _block;
    }

    /// <summary>
    /// Releases this packer's references to full blocks. Called after each input to Raft; by then, any component that
    /// still needs a payload holds its own reference to the block.
    /// </summary>
    public void ReleaseFullBlocks()
    {
        foreach (PayloadBlock block in _full)
            block.Release();

        _full.Clear();
    }
}
