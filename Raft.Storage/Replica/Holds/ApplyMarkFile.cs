using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Raft.Storage.Disk;

namespace Raft.Storage.Holds;

/// <summary>
/// Writes the file of an <see cref="ApplyMark"/>, which tells the next run in which command the process has died. The
/// file holds the bytes of one struct, and is overwritten without a sync. Saves do nothing unless it is open.
/// </summary>
/// <param name="currentPage">Returns what the file should hold now.</param>
internal sealed class ApplyMarkFile<TPage>(Func<TPage> currentPage)
    where TPage : unmanaged, IEquatable<TPage>
{
    private const int SaveTimeoutMilliseconds = 200;

    private readonly Lock _saving = new();
    private SafeFileHandle? _file; // null before Open, and in a simulation
    private bool _isOpen;
    private TPage _saved;
    private volatile Task _backgroundSave = Task.CompletedTask;

    /// <exception cref="IOException">The file cannot be created.</exception>
    public void Open(DataDirectory directory)
    {
        if (directory.Disk is PosixDisk)
        {
            PrivateFile.EnsureExists(directory.PathOf(ApplyMark.FileName));
            _file = File.OpenHandle(directory.PathOf(ApplyMark.FileName), FileMode.OpenOrCreate, FileAccess.Write,
                FileShare.ReadWrite | FileShare.Delete);
        }

        _isOpen = true;
    }

    public void Close()
    {
        _isOpen = false;
        _file?.Dispose();
    }

    /// <summary>Writes the file on this thread.</summary>
    public void Save()
    {
        lock (_saving)
        {
            if (!_isOpen)
                return;

            _saved = currentPage();
            ReadOnlySpan<byte> bytes = MemoryMarshal.AsBytes(new ReadOnlySpan<TPage>(in _saved));
            try
            {
                if (_file is not null)
                    RandomAccess.Write(_file, bytes, 0);
                else if (Platform.Simulation?.MarkFile is { } simulated)
                    bytes.CopyTo(simulated);
            }
            catch (Exception exception)
                when (exception is IOException or UnauthorizedAccessException or ObjectDisposedException)
            {
                _saved = default; // the next tick tries again, and the log reports a disk that has failed
            }
        }
    }

    /// <summary>Saves on another thread and waits briefly, so that a stalled disk cannot hang the caller.</summary>
    public void SaveWithTimeout() => SaveInBackground().Wait(SaveTimeoutMilliseconds);

    /// <summary>Called at each tick. Does nothing while an earlier save is running.</summary>
    public void SaveInBackgroundIfChanged()
    {
        if (_backgroundSave.IsCompleted && !currentPage().Equals(_saved))
            _ = SaveInBackground();
    }

    private Task SaveInBackground()
    {
        if (_file is null)
        {
            Save();
            return Task.CompletedTask;
        }

        // Saves run one after another, so that a stalled disk occupies only one thread.
        TaskCompletionSource saved = new();
        Task previousSave = Interlocked.Exchange(ref _backgroundSave, saved.Task);
        previousSave.ContinueWith(_ => SharedThreads.Files.Post(() =>
        {
            Save();
            saved.SetResult();
        }), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        return saved.Task;
    }
}
