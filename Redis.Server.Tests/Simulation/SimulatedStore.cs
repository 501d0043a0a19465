using Raft.Core;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A destination of the log archive, in memory. Like a storage program it takes time, reports no sizes, and keeps the
/// truncated file of a process that is killed during an upload.
/// </summary>
internal sealed class SimulatedStore : IBackupStore
{
    private static readonly TimeSpan NormalLatency = TimeSpan.FromMilliseconds(2);

    public SortedDictionary<string, byte[]> Files { get; } = new(StringComparer.Ordinal);

    /// <summary>Options that a node gets when it starts with this store.</summary>
    public IReadOnlyList<(string Name, string Value)> Options { get; set; } = [];

    /// <summary>Called with each file before any of it is stored.</summary>
    public Action<string, byte[]>? Writing { get; set; }

    /// <summary>Called with each file that was written and verified.</summary>
    public Action<string, byte[]>? Stored { get; set; }

    public bool IsDown { get; set; }

    public long Capacity { get; set; } = long.MaxValue;

    public TimeSpan Latency { get; set; } = NormalLatency;

    /// <summary>How many files were read.</summary>
    public int Reads { get; private set; }

    public long Size => Files.Values.Sum(file => (long)file.Length);

    public List<ArchiveName> Archive => [.. Files.Keys.Select(ArchiveName.Parse).OfType<ArchiveName>()];

    public bool IsAtomic => false;

    /// <summary>Whether it reports its free space, as a directory does.</summary>
    public bool ReportsSpace { get; set; }

    public long? FreeBytes => ReportsSpace ? Capacity - Size : null;

    public void Heal() => (IsDown, Capacity, Latency) = (false, long.MaxValue, NormalLatency);

    /// <summary>Makes this the destination of a node that is starting.</summary>
    public void Attach(ServerOptions options)
    {
        options.Backups.OpenStore = (_, _, _) => this;
        if (Options.Count > 0)
            options.Table.Set(Options, mayChangeProtected: true);
    }

    /// <summary>
    /// What a restore of the latest moment replays: the newest intact snapshot's index, and the entries after it.
    /// </summary>
    public (long Start, List<LogEntry> Entries) ReadLatest(string groupId, Action<byte[]>? onSnapshot = null)
    {
        using StoreHistory source = new(this, default);
        History history = new([source]);
        string group = BackupName.ShortId(groupId);
        foreach (ReplayBase start in history.FindBases(group, RecoveryTarget.Latest))
        {
            using MemoryStream snapshot = new();
            try
            {
                start.CopyTo?.Invoke(snapshot);
            }
            catch (InvalidDataException)
            {
                continue;
            }

            if (start.CopyTo is not null)
                onSnapshot?.Invoke(snapshot.ToArray());

            snapshot.Position = 0;
            LogPoint last = start.CopyTo is null ? default : SnapshotFile.ReadPosition(snapshot).Last;
            return (last.Index, [.. history.Read(group, last.Index, last, [])]);
        }

        return (0, []);
    }

    public T List<T>(Func<IEnumerable<string>, T> read)
    {
        Transfer();
        return read([.. Files.Keys]);
    }

    public void Put(string name, Action<Stream> write, Action<Stream> check)
    {
        Transfer();
        using MemoryStream file = new();
        write(file);
        if (Size + file.Length > Capacity)
            throw new IOException("No space left on device");

        byte[] bytes = file.ToArray();
        Writing?.Invoke(name, bytes);
        Files[name] = bytes[..(bytes.Length / 2)];
        Transfer();
        Files[name] = bytes;
        Read(name, check);
        Stored?.Invoke(name, bytes);
    }

    public void Read(string name, Action<Stream> read)
    {
        Transfer();
        Reads++;
        using MemoryStream file = new(Files.GetValueOrDefault(name) ?? throw new FileNotFoundException(name));
        using HashingStream pipe = new(file); // cannot seek
        read(pipe);
    }

    public void ReadStart(string name, Action<Stream> read) => Read(name, read);

    public void Delete(string name)
    {
        Transfer();
        Files.Remove(name);
    }

    /// <summary>Only nodes wait. The wait throws in a process that was killed.</summary>
    private void Transfer()
    {
        if (Platform.IsSimulated)
            Platform.Sleep(Latency);

        if (IsDown)
            throw new IOException("the store is down");
    }
}
