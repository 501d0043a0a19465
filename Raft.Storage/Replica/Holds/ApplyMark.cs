using System.Runtime.InteropServices;

namespace Raft.Storage.Holds;

/// <summary>The signs that a log entry has caused the deaths of the process that was applying it.</summary>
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
/// Detects a crash loop that a committed command causes. The mark records which command is being applied, so that the
/// next run knows in which one the process has died: the "suspect". After two such deaths the member is held before
/// that entry, until it may retry or an operator skips the command. Commands are identified by their
/// <see cref="EntryPart.Position"/>, which grows in the order of the log.
/// </summary>
/// <remarks>
/// <para>
/// The mark is kept in memory, because a stalled disk must not stop the apply loop. Its file is written in the
/// background at each tick, and at once when a command throws. So a sudden death in a quick command leaves no trace.
/// The next start therefore writes the file around each command of its log that is not known to have been applied.
/// </para>
/// <code>
/// a running command that         is named in the file
/// was in the log at the start    before it runs, unless it has been applied before
/// is still running after a tick  at the next tick
/// throws                         at once
/// is any other                   only if the node stops during it
/// </code>
/// <para>
/// The file is never synced. A power cut leaves an older version of its one sector, which is consistent in itself, so
/// a death may be forgotten but is not counted twice.
/// </para>
/// </remarks>
internal sealed class ApplyMark
{
    public const string FileName = "raft.applying";

    /// <summary>The length of the file, in bytes.</summary>
    public const int Length = 128;

    private const int DeathsToHold = 2;
    private const int MinTickMilliseconds = 50;

    private readonly ApplyMarkFile<Page> _file;
    private Page _page;

    // The position that ends the last entry that was in the log when this run started, or the suspect's if later.
    private long _logEndAtStart;

    // The command that ran at the last tick, and the last one that has lasted from one tick to the next.
    private long _runningAtTick;
    private long _runningAtTwoTicks;
    private long _nextTickAt;

    /// <summary>Creates an empty mark that is kept only in memory.</summary>
    public ApplyMark() => _file = new ApplyMarkFile<Page>(PageToSave);

    /// <summary>The command that is being applied, or 0.</summary>
    public long Running => Volatile.Read(ref _page.Running);

    /// <summary>
    /// The highest command that counts as applied, in this run or an earlier one. An operator must force the skip of a
    /// command up to here, because its client may have got a reply.
    /// </summary>
    public long Passed => Volatile.Read(ref _page.Passed);

    /// <summary>The command in which the process has died last, or 0.</summary>
    public long Suspect => _page.Suspect;

    /// <summary>
    /// Whether the process has died in the suspect command so often that it must not try again by itself.
    /// </summary>
    public bool IsHeld => _page.Deaths >= DeathsToHold;

    public Evidence Evidence => _page.Evidence;

    /// <summary>Opens or creates a member's mark, and counts a death if the last run ended in a command.</summary>
    /// <param name="files">The member's files.</param>
    /// <param name="lastIndex">The last entry of its log.</param>
    /// <exception cref="IOException">The file cannot be created or read.</exception>
    public static ApplyMark Open(ReplicaFiles files, long lastIndex)
    {
        ApplyMark mark = Read(files);

        // Begin saves the mark before each new command up to this position. That includes the suspect, even if the log
        // now ends before it. Whole is the highest position within an entry.
        long lastKnownIndex = Math.Max(lastIndex, EntryPart.IndexOf(mark.Suspect));
        mark._logEndAtStart = EntryPart.PositionOf(lastKnownIndex, EntryPart.Whole);

        // The file lags behind the apply loop, so a killed run may have applied commands beyond Passed. Unless there is
        // a suspect, assume that it may have reached the end of the log. NoteFailure uses this bound.
        bool wasKilled = mark._page.IsOpen != 0;
        if (wasKilled && mark.Suspect == 0)
            mark._page.PossiblyAppliedThrough = mark._logEndAtStart;

        mark._page.IsOpen = 1;
        mark._file.Open(files.Directory);
        return mark;
    }

    /// <summary>A copy of the mark that a member's next start will find.</summary>
    /// <exception cref="IOException">The file cannot be read.</exception>
    public static ApplyMark Read(ReplicaFiles files)
    {
        byte[]? bytes = ReadFile(files.Directory);
        ApplyMark mark = new();
        if (!MemoryMarshal.TryRead(bytes, out mark._page) || mark._page.StoreId != files.Identity.StoreId)
            mark._page = new Page { StoreId = files.Identity.StoreId }; // new, or left by an earlier member

        mark.CountDeathOfLastRun();
        return mark;
    }

    /// <summary>Removes what a stopped member's mark says about entries that its log has lost.</summary>
    public static void ForgetAfter(ReplicaFiles files, long lastIndex)
    {
        ApplyMark mark = Read(files);
        long end = EntryPart.PositionOf(lastIndex, EntryPart.Whole);
        if (mark.Suspect <= end && mark.Passed <= end && mark._page.PossiblyAppliedThrough <= end)
            return;

        if (mark.Suspect > end)
            mark.ClearSuspect();

        mark._page.Passed = Math.Min(mark.Passed, end);
        mark._page.PossiblyAppliedThrough = Math.Min(mark._page.PossiblyAppliedThrough, end);
        mark._file.Open(files.Directory);
        mark.Save();
        mark._file.Close();
    }

    /// <summary>Called before a command is applied. End follows, or NoteFailure if it throws.</summary>
    public void Begin(long position)
    {
        Volatile.Write(ref _page.Running, position);
        // The last run may have died in this command without a trace, so record it before it runs.
        if (WasInLogAtStart(position) && position > _page.Passed)
            Save();
    }

    /// <summary>Records that the running command has been applied, or else that it is postponed or abandoned.</summary>
    public void End(bool isApplied)
    {
        long position = _page.Running;
        bool isReplay = position <= _page.Passed;
        if (isApplied && !isReplay)
            Volatile.Write(ref _page.Passed, position);

        Volatile.Write(ref _page.Running, 0);
        if (isReplay)
            return;

        // If the file still named this command as running, a later kill would be blamed on it.
        if (WasInLogAtStart(position))
            Save(); // Begin has written it to the file
        else if (position == Volatile.Read(ref _runningAtTwoTicks))
            _file.SaveWithTimeout(); // a tick may have written it; a stalled disk delays this call only briefly
    }

    /// <summary>Saves the mark in the background if it has changed. The time is in monotonic milliseconds.</summary>
    public void OnTick(long now)
    {
        if (now < _nextTickAt)
            return;

        _nextTickAt = now + MinTickMilliseconds;
        long position = Running;
        if (position == _runningAtTick && position != 0)
            Volatile.Write(ref _runningAtTwoTicks, position);

        _runningAtTick = position;
        _file.SaveInBackgroundIfChanged();
    }

    /// <summary>Leaves the mark for the next run. A stop that abandons a command counts as a death.</summary>
    public void Close()
    {
        // Treat the running command as one that has lasted two ticks, so that PageToSave does not leave it out.
        Volatile.Write(ref _runningAtTwoTicks, Running);
        _page.IsOpen = 0;
        _file.SaveWithTimeout();
        _file.Close();
    }

    /// <summary>Records that the running command has thrown an exception.</summary>
    public void NoteFailure()
    {
        // A killed run may have applied this command and replied to its client, without recording that. So the command
        // counts as applied, and only a forced skip can remove it.
        if (Running <= _page.PossiblyAppliedThrough)
            _page.Passed = Math.Max(Passed, Running);

        _page.FailedCommand = Running;
        Save();
    }

    /// <summary>Records the command that has been running for long, or 0 if there is none.</summary>
    public void NoteSlow(long position) => _page.SlowCommand = position;

    /// <summary>Records a hash of the build and the memory size. Returns true if the last run had another.</summary>
    public bool RecordEnvironment(long environment) =>
        Interlocked.Exchange(ref _page.Environment, environment) != environment;

    /// <summary>Ends the hold. One more death in the same entry begins it again.</summary>
    public void AllowRetry()
    {
        if (IsHeld)
        {
            _page.Deaths = DeathsToHold - 1;
            _page.Evidence |= Evidence.Retried;
        }
    }

    public void ClearSuspect()
    {
        _page.Deaths = 0;
        _page.Suspect = 0;
        _page.Evidence = Evidence.None;
    }

    /// <summary>Writes the file on this thread.</summary>
    public void Save() => _file.Save();

    private static byte[]? ReadFile(DataDirectory directory)
    {
        string path = directory.PathOf(FileName);
        if (directory.Disk is not PosixDisk)
            return Platform.Simulation?.MarkFile;

        if (!File.Exists(path))
            return null;

        // Windows refuses File.ReadAllBytes while a running member has the file open.
        using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        byte[] bytes = new byte[file.Length];
        file.ReadExactly(bytes);
        return bytes;
    }

    private bool WasInLogAtStart(long position) => position <= _logEndAtStart;

    /// <summary>Leaves out a quick running command, because the file would still name it long after its end.</summary>
    private Page PageToSave()
    {
        long position = Running;
        bool isRecorded = WasInLogAtStart(position)
            || position == _runningAtTwoTicks || position == _page.FailedCommand;
        return _page with { Running = isRecorded ? position : 0 };
    }

    /// <summary>
    /// After the file is read: blames the end of the last run on the command that was running, if any.
    /// </summary>
    private void CountDeathOfLastRun()
    {
        long position = Running;
        if (position == 0)
            return;

        Evidence evidence = EvidenceAgainst(position);
        ClearRunningCommand();

        // A command that has been applied before is known to end. Unless it has thrown, the process was merely killed.
        if (position > Passed || evidence.HasFlag(Evidence.Failed))
            Blame(position, evidence);
    }

    private Evidence EvidenceAgainst(long position) =>
        (_page.FailedCommand == position ? Evidence.Failed : Evidence.None)
        | (_page.SlowCommand == position ? Evidence.Slow : Evidence.None);

    private void ClearRunningCommand()
    {
        _page.Running = 0;
        _page.FailedCommand = 0;
        _page.SlowCommand = 0;
    }

    /// <summary>Counts a death in a command, and updates the suspect. An unrelated death restarts the count.</summary>
    private void Blame(long position, Evidence evidence)
    {
        if (!RepeatsLastDeath(position, evidence))
            ClearSuspect();

        // The process may be killed in an earlier command of the suspect's entry, for example while it waits for the
        // decision on a skip. The suspect then stays the same, so that its evidence is not attributed to that command.
        if (evidence == Evidence.None && position < Suspect)
            position = Suspect;

        _page.Suspect = position;
        _page.Deaths++;
        _page.Evidence |= evidence;
    }

    /// <summary>Whether this death adds to the suspect's count, instead of starting a new count.</summary>
    private bool RepeatsLastDeath(long position, Evidence evidence)
    {
        if (EntryPart.IndexOf(position) == EntryPart.IndexOf(Suspect))
            return true;

        // A heap that fills up over many entries does not run out at the same one each time. So a death in an earlier
        // entry than the suspect's also counts, if both commands threw an exception.
        bool haveBothFailed = (evidence & _page.Evidence).HasFlag(Evidence.Failed);
        return haveBothFailed && position < Suspect;
    }

    /// <summary>The layout of the file. The words after these are zero.</summary>
    [StructLayout(LayoutKind.Sequential, Size = Length)]
    private record struct Page
    {
        public long StoreId;
        public long Environment;
        public long Running;
        public long Passed;
        public long FailedCommand; // the command that has thrown, or 0
        public long SlowCommand; // the command that is running for long, or 0
        public long Suspect;
        public long Deaths;
        public Evidence Evidence;

        // 1 unless the process has stopped cleanly.
        public long IsOpen;

        // A run that was killed may have applied the commands up to here after its last tick.
        public long PossiblyAppliedThrough;
    }
}
