using System.Buffers.Text;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Keeps the whole process within its container. The runtime limits only the managed heap, and keeps garbage and empty
/// regions up to that limit, even while Lua or OpenSSL need the memory. The kernel would then kill the process. So near
/// the limit, this class does a "release": it trims the C heap and compacts the managed one. Thread-safe.
/// </summary>
/// <remarks>
/// The container's size is inferred from the heap limit, so the real container may be larger (see IsOutgrown).
/// </remarks>
/// <param name="container">The container's limit.</param>
/// <param name="measure">Returns the resident bytes that the kernel cannot drop.</param>
/// <param name="release">Returns all unused memory to the kernel. It stops the process for a moment.</param>
internal sealed class ResidentLimit(long container, Func<long> measure, Action release)
{
    // Small allocations trigger a check only when they add up to CheckIntervalBytes. Memory is released MarginBytes
    // below the limit, because the process may grow by that much between two checks.
    private const long CheckIntervalBytes = 1 << 20;
    private const long MarginBytes = 12 << 20;
    private const int PageBytes = 4096;

    // Another release is worth its pause only after the process has grown by this part of the container.
    private const int GrowthDivisor = 64;

    // Replaces GrowthDivisor for a process that has outgrown its assumed container (see IsOutgrown).
    private const int OutgrownDivisor = 4;

    private readonly Lock _gate = new();
    // The limit of the process: the container, less what the kernel and the program's code need.
    private readonly long _limit = HeapBudget.ResidentFor(container);

    // No memory is released again below this resident size.
    private long _nextReleaseAt;
    private long _uncheckedBytes;

    // The resident size at the last check, and the least one since the last release.
    private long _resident;
    private long _leastSinceRelease;

    /// <summary>
    /// The limit of this process; null without a heap limit, or outside Linux. A heap that the operator has chosen is
    /// assumed to be in the smallest container that fits it.
    /// </summary>
    public static ResidentLimit? OfProcess { get; } = Create();

    public long Container => container;

    /// <summary>The bytes left below the limit at the last check, with garbage counted as used.</summary>
    public long FreeNow => _limit - Volatile.Read(ref _resident);

    /// <summary>
    /// The bytes left below the limit with garbage counted as free, as of the last release. Releases are frequent near
    /// the limit, so a small value is up to date, whereas a large one may be stale.
    /// </summary>
    public long FreeAfterRelease => _limit - Volatile.Read(ref _leastSinceRelease);

    /// <summary>
    /// Whether the process exceeds its assumed container and is still alive, so the real limit must be higher.
    /// </summary>
    public bool IsOutgrown => Volatile.Read(ref _leastSinceRelease) > container;

    private long ReleaseThreshold => _limit - MarginBytes;

    /// <summary>Releases memory if that is due. Returns false if the bytes then still do not fit.</summary>
    /// <param name="bytes">The coming allocation; 0 to check only what has been allocated.</param>
    public bool MakeSpaceFor(long bytes)
    {
        lock (_gate)
        {
            bool isSmall = bytes is > 0 and < CheckIntervalBytes;
            if (isSmall)
            {
                _uncheckedBytes += bytes;
                if (_uncheckedBytes < CheckIntervalBytes)
                    return true;
            }

            MeasureResident();
            long bytesUntilRelease = Math.Max(_nextReleaseAt, ReleaseThreshold) - _resident;
            return bytes <= bytesUntilRelease || ReleaseFor(bytes);
        }
    }

    /// <summary>Releases memory now, and returns whether the bytes fit.</summary>
    public bool ReleaseFor(long bytes)
    {
        lock (_gate)
        {
            ReleaseNow();
            return bytes <= FreeNow || IsOutgrown;
        }
    }

    public void ReleaseNow()
    {
        lock (_gate)
        {
            release();
            long resident = measure();
            _nextReleaseAt = NextReleaseAfter(resident);
            _resident = resident;
            _leastSinceRelease = resident;
        }
    }

    /// <summary>
    /// Writes to each page of a new, zeroed buffer, because the kernel counts a page only after its first write.
    /// Otherwise the process would seem small, until a collection moves these pages and adds all of them at once.
    /// </summary>
    public static void Touch(Span<byte> zeros)
    {
        for (long at = 0; at < zeros.Length; at += PageBytes)
            zeros[(int)at] = 0;
    }

    private void MeasureResident()
    {
        long resident = measure();
        _uncheckedBytes = 0;

        // If the process has shrunk, the size for the next release falls with it.
        _nextReleaseAt = Math.Min(_nextReleaseAt, NextReleaseAfter(resident));
        _resident = resident;
        _leastSinceRelease = Math.Min(_leastSinceRelease, resident);
    }

    private long NextReleaseAfter(long resident) =>
        resident + (container / (resident > container ? OutgrownDivisor : GrowthDivisor));

    private static ResidentLimit? Create()
    {
        const string path = "/proc/self/status";
        if (!NodeHeap.OfProcess.IsLimited || !File.Exists(path))
            return null;

        // It stays open, because a node may run out of descriptors.
        SafeFileHandle status = File.OpenHandle(path);
        ResidentLimit limit = new(HeapBudget.ContainerFor(NodeHeap.OfProcess.Bytes), () => Measure(status), Compact);

        // Space is made for twice the length, because a long request or entry is copied at least once more before the
        // apply loop makes space for it.
        Platform.AllocatingLargeBuffer = BufferPool.AllocatingLarge = length => limit.MakeSpaceFor(2L * length);
        return limit;
    }

    private static long Measure(SafeFileHandle status)
    {
        Span<byte> text = stackalloc byte[4096];
        text = text[..RandomAccess.Read(status, text, fileOffset: 0)];

        // The runtime maps compiled code as shared memory.
        return BytesOf(text, "RssAnon:"u8) + BytesOf(text, "RssShmem:"u8);

        static long BytesOf(ReadOnlySpan<byte> text, ReadOnlySpan<byte> field)
        {
            int at = text.IndexOf(field);
            if (at < 0)
                return 0;
            ReadOnlySpan<byte> value = text[(at + field.Length)..].TrimStart(" \t"u8);
            return Utf8Parser.TryParse(value, out long kilobytes, out _) ? kilobytes << 10 : 0;
        }
    }

    private static unsafe void Compact()
    {
        // glibc keeps the small blocks that Lua and OpenSSL have freed. Other C libraries lack the function.
        if (NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "malloc_trim", out nint trim))
            _ = ((delegate* unmanaged<nuint, int>)trim)(0);

        // This comes second, because a collection takes memory before it returns any.
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
    }
}
