using System.Collections.Concurrent;

namespace Redis.Server.Modules.Backups;

/// <summary>A storage program has failed or stalled, which says nothing about the file.</summary>
internal sealed class TransferException(string message, Exception? inner = null) : IOException(message, inner);

/// <summary>How the command-line tools read from a store.</summary>
/// <param name="Timeout">How long a storage program may make no progress.</param>
/// <param name="Retries">How often a failed transfer is repeated.</param>
internal sealed record DownloadOptions(TimeSpan Timeout, int Retries)
{
    /// <summary>A cloud provider's program takes a second to start, so several should run at once.</summary>
    public const int MaxConcurrent = 8;

    /// <summary>
    /// How many storage programs may run beside a process with this default heap. Each takes up to 64 MB, and together
    /// they get a third of the container. The container is 4/3 of the heap, which gives one program per 144 MB of heap.
    /// </summary>
    public static int ConcurrentFor(long heap) => (int)Math.Clamp(heap / (144L << 20), 1, MaxConcurrent);

    /// <summary>Opens a store, and adds the retries.</summary>
    public IBackupStore Open(string path, TextWriter error, CancellationToken stop) =>
        Wrap(BackupStores.Open(path, Timeout, stop), error, stop);

    /// <summary>Adds the retries. They are reported on standard error, so that a pipe gets only results.</summary>
    public IBackupStore Wrap(IBackupStore store, TextWriter error, CancellationToken stop) =>
        new RetryingStore(store, Retries, (message, pause) =>
        {
            error.WriteLine($"{message}. Trying again");
            Platform.Sleep(pause, stop);
        }, stop);
}

/// <summary>
/// Repeats the reads of a store that fail in transit. A reader may therefore be called several times, each time with
/// the file's beginning. Thread-safe if the store is.
/// </summary>
/// <param name="store">The store.</param>
/// <param name="retries">How often a failed transfer is repeated.</param>
/// <param name="wait">Reports a failure, and pauses before the next attempt.</param>
/// <param name="stop">Ends the retries.</param>
internal sealed class RetryingStore(
    IBackupStore store, int retries, Action<string, TimeSpan> wait, CancellationToken stop) : IBackupStore
{
    private const int MaxPauseSeconds = 30;

    // A file that has used up its retries gets one attempt from then on.
    private readonly ConcurrentDictionary<string, bool> _exhausted = [];

    public bool IsAtomic => store.IsAtomic;

    public long? FreeBytes => store.FreeBytes;

    public T List<T>(Func<IEnumerable<string>, T> read)
    {
        T result = default!;
        Retry("", () => result = store.List(read));
        return result;
    }

    public void Read(string name, Action<Stream> read) => Retry(name, () => store.Read(name, read));

    public void ReadStart(string name, Action<Stream> read) => Retry(name, () => store.ReadStart(name, read));

    public void Put(string name, Action<Stream> write, Action<Stream> check) => store.Put(name, write, check);

    public void Delete(string name) => store.Delete(name);

    /// <summary>
    /// Runs a transfer until it succeeds or its retries are used up. The name is empty for a listing.
    /// </summary>
    private void Retry(string name, Action transfer)
    {
        bool wasDamaged = false;
        for (int failures = 0; ; failures++)
        {
            stop.ThrowIfCancellationRequested();
            try
            {
                transfer();
                return;
            }
            catch (InvalidDataException) when (!wasDamaged && retries > 0 && !store.IsAtomic)
            {
                // A store that is not atomic is a storage program. It may exit with 0 after a broken transfer, so
                // damage counts only when it is seen twice.
                wasDamaged = true;
            }
            catch (TransferException exception)
            {
                // Whether the file still exists is checked only once, after the first retry has failed.
                if (failures >= retries || _exhausted.ContainsKey(name) || (failures == 1 && IsAbsent(name)))
                {
                    _exhausted[name] = true;
                    throw;
                }

                // The first retry is immediate. The pause then doubles from one second.
                int seconds = failures == 0 ? 0 : Math.Min(1 << Math.Min(failures - 1, 5), MaxPauseSeconds);
                wait(exception.Message, TimeSpan.FromSeconds(seconds));
            }
        }
    }

    /// <summary>
    /// Whether the store no longer lists the file, for example because a longer segment has replaced it. A program's
    /// failure does not distinguish that from a broken transfer.
    /// </summary>
    private bool IsAbsent(string name)
    {
        try
        {
            return name.Length > 0 && !store.List(names => names.Contains(name));
        }
        catch (IOException)
        {
            return false;
        }
    }
}
