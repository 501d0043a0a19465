using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Allocates Lua tables, functions and coroutines at deterministic addresses. When such an object is used as a table
/// key, Lua hashes the low 32 bits of its address. With a normal allocator, the order of pairs() and the timing of
/// table growth would therefore differ between replicas. Here each script allocates sequentially from the start of a
/// window (a 4 GiB-aligned range of addresses), which gives its objects the same low 32 bits on every replica.
/// </summary>
/// <remarks>
/// Addresses are not reused within a script, because reuse would depend on the garbage collector. A window reserves
/// address space only. Memory is committed in chunks of 64 KiB, and a chunk without live objects is returned to the
/// operating system.
/// </remarks>
internal sealed unsafe partial class ObjectSpace : IDisposable
{
    private const int Windows = 64;
    private const long WindowSize = 1L << 32;
    private const long ChunkSize = 64 << 10;

    private readonly nint _mapping;
    private readonly nint _start;
    private readonly Window[] _windows = new Window[Windows];
    private int _current;

    private ObjectSpace(nint mapping)
    {
        _mapping = mapping;
        _start = (nint)((mapping + WindowSize - 1) & ~(WindowSize - 1));
        for (int i = 0; i < Windows; i++)
            _windows[i] = new Window();
    }

    /// <summary>Whether new objects are allocated here: true during setup and while a script runs.</summary>
    public bool IsActive { get; set; } = true;

    /// <summary>
    /// Reserves the address space. This works only on 64-bit Linux. Elsewhere it returns null, and the order of object
    /// keys can differ between replicas.
    /// </summary>
    public static ObjectSpace? TryReserve()
    {
        const int Private = 2, Anonymous = 0x20, NoReserve = 0x4000;
        if (!OperatingSystem.IsLinux() || sizeof(nint) != 8)
            return null;
        nint mapping = Map(0, Length, Protection.None, Private | Anonymous | NoReserve, -1, 0);
        return mapping != -1 ? new ObjectSpace(mapping)
            : throw new PlatformNotSupportedException(
                "Scripts need 256 GB of addresses (not of memory), and the system does not give them. Is there a limit on virtual memory (ulimit -v)?");
    }

    /// <summary>Selects an empty window for a new script. Returns false if garbage must be collected first.</summary>
    public bool TryBegin()
    {
        IsActive = true;
        for (int i = 0; i < Windows; i++)
        {
            int candidate = (_current + i) % Windows;
            if (_windows[candidate].LiveObjects > 0)
                continue;
            _current = candidate;
            _windows[candidate].Next = 0;
            return true;
        }

        return false;
    }

    /// <summary>Allocates an object. Returns 0 if no window has space.</summary>
    public nint Allocate(long size)
    {
        // Align to 8 bytes, and start a new chunk if the object would cross a chunk boundary.
        size = (size + 7) & ~7L;
        Window window = _windows[_current];
        if (window.Next % ChunkSize + size > ChunkSize)
            window.Next = (window.Next + ChunkSize - 1) & ~(ChunkSize - 1);

        // A script that has filled its window continues in an empty one.
        if (window.Next + size > WindowSize)
        {
            if (!TryBegin())
                return 0;
            window = _windows[_current];
        }

        int chunk = (int)(window.Next / ChunkSize);
        nint at = Address(_current, window.Next);
        if (chunk == window.Chunks.Count)
            Commit(chunk);

        window.Chunks[chunk]++;
        window.LiveObjects++;
        window.Next += size;
        return at;
    }

    /// <summary>Frees an object. Returns false if the address was not allocated here.</summary>
    public bool TryRelease(nint at)
    {
        long offset = at - _start;
        if (offset is < 0 or >= Windows * WindowSize)
            return false;
        int number = (int)(offset / WindowSize);
        Window window = _windows[number];
        int chunk = (int)(offset % WindowSize / ChunkSize);
        window.LiveObjects--;
        // Return an empty chunk's memory, unless the current script still allocates from that chunk. Chunk 0 is kept,
        // because every script starts there.
        bool isFilled = number != _current || (chunk + 1) * ChunkSize <= window.Next;
        int objectsInChunk = --window.Chunks[chunk];
        if (objectsInChunk == 0 && isFilled && chunk > 0)
            Decommit(number, chunk);
        return true;
    }

    public void Dispose() => _ = Unmap(_mapping, Length);

    /// <summary>The size of the mapping. One extra window leaves space to align its start.</summary>
    private static nuint Length => unchecked((nuint)((Windows + 1) * WindowSize));

    private nint Address(int window, long offset) => (nint)(_start + window * WindowSize + offset);

    // Inlined, these two would make their callers prepare a native call on every path.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Commit(int chunk)
    {
        if (Protect(Address(_current, chunk * ChunkSize), (nuint)ChunkSize, Protection.ReadWrite) != 0)
            Environment.FailFast("The system has no memory left for a script that the other nodes run as well.");
        _windows[_current].Chunks.Add(0);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Decommit(int window, int chunk) =>
        _ = Advise(Address(window, chunk * ChunkSize), (nuint)ChunkSize, Advice.DoNotNeed);

    [LibraryImport("libc", EntryPoint = "mmap")]
    private static partial nint Map(nint at, nuint length, Protection protection, int flags, int file, nint offset);

    [LibraryImport("libc", EntryPoint = "mprotect")]
    private static partial int Protect(nint at, nuint length, Protection protection);

    [LibraryImport("libc", EntryPoint = "madvise")]
    private static partial int Advise(nint at, nuint length, Advice advice);

    [LibraryImport("libc", EntryPoint = "munmap")]
    private static partial int Unmap(nint at, nuint length);

    private enum Protection
    {
        None = 0,
        ReadWrite = 3,
    }

    private enum Advice
    {
        DoNotNeed = 4,
    }

    private sealed class Window
    {
        /// <summary>Offset of the next object.</summary>
        public long Next { get; set; }

        public int LiveObjects { get; set; }

        /// <summary>The number of live objects in each chunk that has been used.</summary>
        public List<int> Chunks { get; } = [];
    }
}
