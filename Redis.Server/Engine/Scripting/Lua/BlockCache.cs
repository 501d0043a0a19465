using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Keeps the small blocks that Lua frees for its next allocations, because each call of the C library's allocator is
/// another transition out of managed code. Lua passes the size with every block, so blocks need no header.
/// </summary>
/// <remarks>Lua never hashes the addresses of these blocks, so scripts cannot observe their reuse.</remarks>
internal unsafe struct BlockCache
{
    private const int Granularity = 8;
    private const int MaxBlockSize = 1024;
    private const int MaxBytesPerSize = 32 << 10;

    private FreeLists _lists;

    public nint Allocate(nuint size)
    {
        if (size > MaxBlockSize)
            return SystemResize(0, size);
        ref FreeList list = ref ListOf(size);
        nint block = list.First;
        if (block == 0)
            return SystemResize(0, Capacity(size));
        list.First = *(nint*)block;
        list.Bytes -= Capacity(size);
        return block;
    }

    public nint Resize(nint block, nuint oldSize, nuint newSize)
    {
        if (oldSize > MaxBlockSize && newSize > MaxBlockSize)
            return SystemResize(block, newSize);
        nint moved = Allocate(newSize);
        NativeMemory.Copy((void*)block, (void*)moved, Math.Min(oldSize, newSize));
        Free(block, oldSize);
        return moved;
    }

    public void Free(nint block, nuint size)
    {
        if (size > MaxBlockSize || ListOf(size).Bytes >= MaxBytesPerSize)
        {
            SystemFree(block);
            return;
        }

        ref FreeList list = ref ListOf(size);
        *(nint*)block = list.First;
        list.First = block;
        list.Bytes += Capacity(size);
    }

    /// <summary>Returns all cached blocks to the system.</summary>
    public void Clear()
    {
        for (nuint size = Granularity; size <= MaxBlockSize; size += Granularity)
        {
            while (ListOf(size).First != 0)
                SystemFree(Allocate(size));
        }
    }

    private static nuint Capacity(nuint size) => (size + Granularity - 1) / Granularity * Granularity;

    [UnscopedRef]
    private ref FreeList ListOf(nuint size) => ref _lists[(int)((size - 1) / Granularity)];

    // Inlined, these two would make their callers prepare a native call on every path.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void SystemFree(nint block) => NativeMemory.Free((void*)block);

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static nint SystemResize(nint block, nuint size)
    {
        try
        {
            return (nint)NativeMemory.Realloc((void*)block, size);
        }
        catch (OutOfMemoryException)
        {
            // Failing the allocation would fail the script on this replica only, and the replicas would diverge.
            Environment.FailFast("The system has no memory left for a script that the other nodes run as well.");
            return 0;
        }
    }

    /// <summary>Blocks of one capacity, each of which begins with the address of the next.</summary>
    private struct FreeList
    {
        public nint First;
        public nuint Bytes;
    }

    [InlineArray(MaxBlockSize / Granularity)]
    private struct FreeLists
    {
        private FreeList _first;
    }
}
