using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// An in-memory disk that can lose power before any change, tear unsynced writes, and fail. Every change (write, sync,
/// create, rename, delete) is one step.
/// </summary>
internal sealed class FaultyDisk : IDisk
{
    private readonly List<Action<Dictionary<string, FaultyFile>>> _unsyncedNames = [];
    private Dictionary<string, FaultyFile> _names = [];
    private Dictionary<string, FaultyFile> _durableNames = [];
    private bool _isLocked;
    private int _life;

    /// <summary>Changes made since the disk was made.</summary>
    public int Steps { get; private set; }

    /// <summary>How often a file was read.</summary>
    public int Reads { get; private set; }

    /// <summary>How much was read.</summary>
    public long BytesRead { get; private set; }

    /// <summary>The step before which the power is cut; 0 for never.</summary>
    public int CutAt { get; set; }

    /// <summary>This step fails; none when it is 0.</summary>
    public int FailAt { get; set; }

    /// <summary>A path to which no file can be renamed; null for none.</summary>
    public string? FailingPath { get; set; }

    /// <summary>The maximum total size of all files.</summary>
    public long Capacity { get; set; } = long.MaxValue;

    /// <summary>The free space that is reported whatever the files hold; null for the real one.</summary>
    public long? ReportedFreeBytes { get; set; }

    public FaultyFile this[string path] => _names[Key(path)];

    public IEnumerable<string> Paths => _names.Keys.Order(StringComparer.Ordinal);

    /// <summary>Restarts after a crash. Files opened before it become unusable.</summary>
    public void Crash(CrashKind kind, Random random)
    {
        if (kind == CrashKind.Killed)
        {
            Restart();
            return;
        }

        int kept = kind switch
        {
            CrashKind.Kept or CrashKind.NamesOnly => _unsyncedNames.Count,
            CrashKind.Torn => random.Next(_unsyncedNames.Count + 1),
            _ => 0,
        };
        _unsyncedNames.Take(kept).ToList().ForEach(change => change(_durableNames));
        foreach (FaultyFile file in _names.Values.Union(_durableNames.Values))
            file.Crash(kind, random);

        _unsyncedNames.Clear();
        _names = new Dictionary<string, FaultyFile>(_durableNames);
        Restart();
    }

    /// <summary>Kills and restarts the process. Its writes stay visible, synced or not.</summary>
    public void Restart()
    {
        _life++;
        _isLocked = false;
        CutAt = 0;
        FailAt = 0;
    }

    /// <summary>A copy of a disk that has just crashed.</summary>
    public FaultyDisk Clone()
    {
        FaultyDisk copy = new() { Steps = Steps };
        copy._names = _names.ToDictionary(n => n.Key, n => n.Value.Clone());
        copy._durableNames = new Dictionary<string, FaultyFile>(copy._names);
        return copy;
    }

    /// <summary>A copy of each file's content, by path.</summary>
    public Dictionary<string, byte[]> Contents() => Paths.ToDictionary(path => path, path => _names[path].Content());

    /// <summary>The paths that were created, changed or deleted since a call of <see cref="Contents"/>.</summary>
    public IEnumerable<string> ChangedSince(Dictionary<string, byte[]> before) => Paths.Union(before.Keys).Where(path =>
        !Exists(path) || !before.TryGetValue(path, out byte[]? old) || !old.SequenceEqual(this[path].Content()));

    /// <summary>Durably sets a file's content from outside the node. Null deletes the file.</summary>
    public void Put(string path, byte[]? content)
    {
        path = Key(path);
        _names.Remove(path);
        if (content is not null)
        {
            _names[path] = new FaultyFile();
            _names[path].Replace(content);
        }

        _unsyncedNames.Clear();
        _durableNames = new Dictionary<string, FaultyFile>(_names);
    }

    public bool Exists(string path) => _names.ContainsKey(Key(path));

    public void CreateDirectory(string path)
    {
    }

    public IReadOnlyList<string> List(string directory) =>
        [.. _names.Keys.Where(path => Key(Path.GetDirectoryName(path)!) == Key(directory))
            .Select(path => Path.GetFileName(path)!)];

    /// <summary>How many files were opened and not closed.</summary>
    public int OpenFiles { get; private set; }

    public IDiskFile Open(string path, DiskOpen how)
    {
        string key = Key(path);
        if (how == DiskOpen.Create)
        {
            Step("create", path);
            FaultyFile created = new();
            ChangeNames(names => names[key] = created);
        }

        if (!_names.TryGetValue(key, out FaultyFile? file))
            throw new FileNotFoundException($"No such file : '{path}'", path);

        OpenFiles++;
        return new Handle(this, path, file);
    }

    public void Rename(string from, string to)
    {
        if (to == FailingPath)
            throw new IOException($"Input/output error in rename : '{from}'");

        (from, to) = (Key(from), Key(to));
        Step("rename", from);
        FaultyFile file = _names.TryGetValue(from, out FaultyFile? found)
            ? found : throw new FileNotFoundException(from);
        ChangeNames(names =>
        {
            names.Remove(from);
            names[to] = file;
        });
    }

    public void Delete(string path)
    {
        path = Key(path);
        if (_names.ContainsKey(path))
        {
            Step("delete", path);
            ChangeNames(names => names.Remove(path));
        }
    }

    public void SyncDirectory(string path)
    {
        Step("sync", path);
        _unsyncedNames.Clear();
        _durableNames = new Dictionary<string, FaultyFile>(_names);
    }

    public long FreeBytes(string directory) => ReportedFreeBytes
        ?? (Capacity == long.MaxValue ? Capacity : Math.Max(0, Capacity - _names.Values.Sum(file => file.Length)));

    public IDisposable? Lock(string path)
    {
        if (_isLocked)
            return null;

        path = Key(path);
        if (!_names.ContainsKey(path))
            ChangeNames(names => names[path] = new FaultyFile());

        _isLocked = true;
        return new Held(this);
    }

    /// <summary>Files are named "/data/x" on every system, although Windows makes "C:\data\x" of that.</summary>
    private static string Key(string path) =>
        OperatingSystem.IsWindows() ? path[(path.IndexOf(':') + 1)..].Replace('\\', '/') : path;

    private void ChangeNames(Action<Dictionary<string, FaultyFile>> change)
    {
        change(_names);
        _unsyncedNames.Add(change);
    }

    private void Step(string what, string path)
    {
        Steps++;
        if (Steps == CutAt)
            throw new PowerCutException();

        if (Steps == FailAt)
            throw new IOException($"Input/output error in {what} : '{path}'");
    }

    private void Reserve(FaultyFile file, long length, string path)
    {
        if (length > file.Length && _names.Values.Sum(f => f.Length) + length - file.Length > Capacity)
            throw new IOException($"No space left on device : '{path}'");
    }

    private sealed class Held(FaultyDisk disk) : IDisposable
    {
        private readonly int _life = disk._life;

        public void Dispose()
        {
            if (disk._life == _life)
                disk._isLocked = false;
        }
    }

    private sealed class Handle(FaultyDisk disk, string path, FaultyFile file) : IDiskFile
    {
        private readonly int _life = disk._life;

        public string Path => path;

        public long Length => Alive().Length;

        public int Read(Span<byte> buffer, long offset)
        {
            disk.Reads++;
            int count = Alive().Read(buffer, offset);
            disk.BytesRead += count;
            return count;
        }

        public void Write(ReadOnlySpan<byte> bytes, long offset)
        {
            Alive();
            disk.Reserve(file, offset + bytes.Length, path);
            try
            {
                disk.Step("write", path);
            }
            catch (PowerCutException)
            {
                file.Write(bytes, offset); // part of the write may be durable
                throw;
            }

            file.Write(bytes, offset);
        }

        public void Sync()
        {
            Alive();
            try
            {
                disk.Step("sync", path);
            }
            catch (IOException)
            {
                file.FailSync();
                throw;
            }

            file.Sync();
        }

        public void Dispose() => disk.OpenFiles--;

        private FaultyFile Alive() => disk._life == _life
            ? file
            : throw new InvalidOperationException($"'{path}' is used by a process that has ended.");
    }
}
