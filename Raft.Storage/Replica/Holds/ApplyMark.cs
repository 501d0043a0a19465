using System.IO.MemoryMappedFiles;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Raft.Storage.Holds;

/// <summary>What is known about the deaths of a process in one entry.</summary>
[Flags]
internal enum Evidence : long
{
    /// <summary>The process just ended. It may have been killed for another reason.</summary>
    None = 0,

    /// <summary>The entry threw an exception.</summary>
    Failed = 1,

    /// <summary>The entry had been running for long.</summary>
    Slow = 2,

    /// <summary>The member was held at the entry before, and has tried again.</summary>
    Retried = 4,
}

/// <summary>
/// Records which command is being applied, in a way that outlives the process however it ends. The record is a few
/// words of a memory-mapped file, so marking a command is a store without a system call. Positions are those of
/// <see cref="EntryPart.Position"/>.
/// </summary>
/// <remarks>
/// The file is never synced. A power cut leaves an older version of its one sector, which is consistent in itself, so
/// a death may be forgotten but is not counted twice. The mapping lasts as long as this object, because a thread that
/// hangs in an entry may outlive the replica.
/// </remarks>
internal sealed unsafe class ApplyMark
{
    public const string FileName = "raft.applying";

    /// <summary>The length of the file, in words.</summary>
    public const int Length = 16;

    private const int DeathsToHold = 2;

    private readonly Page* _page;

    /// <summary>Keeps the mark in an array, which must be pinned.</summary>
    public ApplyMark(long[] words)
        : this(words, (Page*)Unsafe.AsPointer(ref MemoryMarshal.GetArrayDataReference(words)))
    {
    }

    private ApplyMark(object memory, Page* page)
    {
        Memory = memory;
        _page = page;
    }

    /// <summary>The command that is being applied, or 0.</summary>
    public long Running
    {
        get => Volatile.Read(ref _page->Running);
        set => Volatile.Write(ref _page->Running, value);
    }

    /// <summary>The last command that was applied, in this run or an earlier one.</summary>
    public long Passed => Volatile.Read(ref _page->Passed);

    /// <summary>The command in which the process has died last, or 0.</summary>
    public long Suspect => _page->Suspect;

    /// <summary>Whether it has died there so often that it must not try again by itself.</summary>
    public bool IsHeld => _page->Deaths >= DeathsToHold;

    public Evidence Evidence => _page->Evidence;

    /// <summary>Keeps the page from being collected or unmapped.</summary>
    internal object Memory { get; }

    /// <summary>A mark that ends with the process.</summary>
    public static ApplyMark InMemory() => new(GC.AllocateArray<long>(Length, pinned: true));

    /// <summary>Opens or creates a member's mark, and counts the death that it shows.</summary>
    /// <exception cref="IOException">The file cannot be created or mapped.</exception>
    public static ApplyMark Open(ReplicaFiles files)
    {
        ApplyMark mark = files.Directory.Disk is PosixDisk ? Map(files.Directory.PathOf(FileName))
            : Platform.Simulation?.MappedFile is { } simulated ? new ApplyMark(simulated) : InMemory();
        if (mark._page->StoreId != files.Identity.StoreId)
            *mark._page = new Page { StoreId = files.Identity.StoreId }; // new, or left by an earlier member

        mark.CountDeath();
        return mark;
    }

    /// <summary>Records that the running command has been applied.</summary>
    public void Pass()
    {
        long position = _page->Running;
        if (position > _page->Passed)
            Volatile.Write(ref _page->Passed, position);

        Running = 0;
    }

    /// <summary>Records that the running command has thrown an exception.</summary>
    public void NoteFailure() => _page->FailedAt = Running;

    public void NoteSlow(long position) => _page->SlowAt = position;

    /// <summary>Records the build and its memory. Returns true if they differ from those of the last run.</summary>
    public bool ChangeEnvironment(long environment) =>
        Interlocked.Exchange(ref _page->Environment, environment) != environment;

    /// <summary>Ends the hold. One more death in the same entry begins it again.</summary>
    public void AllowRetry()
    {
        if (IsHeld)
            (_page->Deaths, _page->Evidence) = (DeathsToHold - 1, Evidence | Evidence.Retried);
    }

    public void ClearSuspect() => (_page->Deaths, _page->Suspect, _page->Evidence) = (0, 0, Evidence.None);

    private static ApplyMark Map(string path)
    {
        const int bytes = Length * sizeof(long);
        using FileStream file = new(
            path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete, bufferSize: 0);
        if (file.Length < bytes)
            file.Write(new byte[bytes]); // allocates the block now: on a full disk, a store to a hole would be fatal

        using MemoryMappedFile mapped = MemoryMappedFile.CreateFromFile(
            file, mapName: null, capacity: 0, MemoryMappedFileAccess.ReadWrite, HandleInheritability.None,
            leaveOpen: true);
        MemoryMappedViewAccessor view = mapped.CreateViewAccessor(0, bytes);
        return new ApplyMark(view, (Page*)(view.SafeMemoryMappedViewHandle.DangerousGetHandle() + view.PointerOffset));
    }

    private void CountDeath()
    {
        long position = Running;
        if (position == 0)
            return;

        Evidence evidence = (_page->FailedAt == position ? Evidence.Failed : Evidence.None)
            | (_page->SlowAt == position ? Evidence.Slow : Evidence.None);

        // A heap that fills up over many entries does not run out at the same one each time. So a failure also counts
        // if it comes before the previous one.
        if (EntryPart.IndexOf(position) != EntryPart.IndexOf(Suspect)
            && !(position < Suspect && (evidence & Evidence).HasFlag(Evidence.Failed)))
        {
            ClearSuspect();
        }

        // A kill on the way to the suspect, as during a promise, must not pass its evidence to an earlier command.
        if (evidence == Evidence.None && position < Suspect)
            position = Suspect;

        (_page->Running, _page->FailedAt, _page->SlowAt) = (0, 0, 0);
        (_page->Suspect, _page->Deaths, _page->Evidence) = (position, _page->Deaths + 1, Evidence | evidence);
    }

    /// <summary>The layout of the file. The words after these are zero.</summary>
    [StructLayout(LayoutKind.Sequential, Size = Length * sizeof(long))]
    private struct Page
    {
        public long StoreId;
        public long Environment;
        public long Running;
        public long Passed;
        public long FailedAt;
        public long SlowAt;
        public long Suspect;
        public long Deaths;
        public Evidence Evidence;
    }
}
