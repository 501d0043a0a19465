using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.InteropServices;

namespace Raft.Storage;

/// <summary>
/// A pooled, reference-counted block of memory that holds the payloads of many log entries. The producer holds one
/// reference while it fills the block. The log holds a reference for each cached entry, and a transport holds a
/// reference for each queued message. Releasing the last reference returns the block to the pool.
/// </summary>
/// <remarks>
/// One thread fills a block; any thread may retain and release it. Only the bytes are reused, and never this object, so
/// memory that outlives its references throws instead of showing other payloads.
/// </remarks>
internal sealed class PayloadBlock : MemoryManager<byte>
{
    /// <summary>Bytes of a block, unless a single payload needs more.</summary>
    public const int StandardCapacity = 64 * 1024;

    // The pool holds at most 2 MiB, enough for the entries appended between two batches. More is not needed, because in
    // the steady state the log releases blocks as fast as it takes them.
    private const int MaxPooled = 32;

    private static readonly ConcurrentQueue<byte[]> Pool = new();

    private readonly byte[] _bytes;
    private int _length;
    private int _references = 1;

    /// <summary>Creates a block with one reference, which owns the array.</summary>
    internal PayloadBlock(byte[] bytes) => _bytes = bytes;

    /// <summary>The block's size in bytes.</summary>
    public int Capacity => _bytes.Length;

    /// <summary>Bytes still free.</summary>
    public int Free => _bytes.Length - _length;

    /// <summary>Returns an empty block with one reference, which the caller owns.</summary>
    /// <param name="capacity">The minimum size. A block is never smaller than <see cref="StandardCapacity"/>.</param>
    public static PayloadBlock Rent(int capacity = StandardCapacity)
    {
        if (capacity <= StandardCapacity && Pool.TryDequeue(out byte[]? idle))
            return new PayloadBlock(idle);

        return new PayloadBlock(BufferPool.Allocate(Math.Max(capacity, StandardCapacity)));
    }

    /// <summary>Adds a reference to the block that backs the memory. Does nothing for other memory.</summary>
    public static void Retain(ReadOnlyMemory<byte> memory)
    {
        if (MemoryMarshal.TryGetMemoryManager(memory, out PayloadBlock? block))
            block.Retain();
    }

    /// <summary>Releases a reference to the block that backs the memory. Does nothing for other memory.</summary>
    public static void Release(ReadOnlyMemory<byte> memory)
    {
        if (MemoryMarshal.TryGetMemoryManager(memory, out PayloadBlock? block))
            block.Release();
    }

    /// <summary>Adds a reference. The block must still be referenced, by the caller or by someone else.</summary>
    public void Retain()
    {
        int references = Interlocked.Increment(ref _references);
        Invariant.Check(references > 1, "a released block is not used again");
    }

    /// <summary>Releases a reference.</summary>
    /// <exception cref="InvalidOperationException">The block was released more often than it was retained.</exception>
    public void Release()
    {
        int left = Interlocked.Decrement(ref _references);
        if (left == 0)
        {
            if (_bytes.Length == StandardCapacity && Pool.Count < MaxPooled)
                Pool.Enqueue(_bytes);
        }
        else if (left < 0)
        {
            throw new InvalidOperationException("A payload block was released more often than it was retained.");
        }
    }

    /// <summary>
    /// Appends a copy of the bytes to the block. The returned memory is valid while a reference is held.
    /// </summary>
    /// <exception cref="ArgumentException">The bytes do not fit (<see cref="Free"/>).</exception>
    public ReadOnlyMemory<byte> Append(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_bytes.AsSpan(_length));
        return Advance(bytes.Length);
    }

    /// <summary>The free part, for a producer that fills it itself and then calls <see cref="Advance"/>.</summary>
    public Memory<byte> FreeMemory => CreateMemory(_length, Free);

    /// <summary>Marks the next <paramref name="count"/> free bytes as filled and returns them.</summary>
    public ReadOnlyMemory<byte> Advance(int count)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan((uint)count, (uint)Free);
        ReadOnlyMemory<byte> filled = CreateMemory(_length, count);
        _length += count;
        return filled;
    }

    /// <inheritdoc/>
    public override Span<byte> GetSpan() => Volatile.Read(ref _references) > 0
        ? _bytes
        : throw new ObjectDisposedException(nameof(PayloadBlock),
            "A payload was read after its last reference was released.");

    /// <inheritdoc/>
    public override MemoryHandle Pin(int elementIndex = 0) => _bytes.AsMemory(elementIndex).Pin();

    /// <inheritdoc/>
    public override void Unpin()
    {
        // The handle that Pin returned holds the array's own pin.
    }

    /// <inheritdoc/>
    protected override void Dispose(bool disposing) => Release();
}
