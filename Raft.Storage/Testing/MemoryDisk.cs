namespace Raft.Storage.Testing;

/// <summary>In-memory files, which outlive the node that wrote them. Thread-safe.</summary>
internal sealed class MemoryDisk : IDisk
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Content> _files = [];
    private readonly HashSet<string> _locked = [];

    public bool Exists(string path)
    {
        lock (_lock)
            return _files.ContainsKey(path);
    }

    public void CreateDirectory(string path)
    {
        // Files are keyed by their full path, so directories need not exist.
    }

    public IReadOnlyList<string> List(string directory)
    {
        lock (_lock)
        {
            return [.. _files.Keys.Where(path => Path.GetDirectoryName(path) == directory)
                .Select(path => Path.GetFileName(path))];
        }
    }

    public IDiskFile Open(string path, DiskOpen how)
    {
        lock (_lock)
        {
            if (how == DiskOpen.Create)
                _files[path] = new Content();

            return _files.TryGetValue(path, out Content? content)
                ? new OpenFile(path, content) : throw new FileNotFoundException($"There is no '{path}'.", path);
        }
    }

    public void Rename(string from, string to)
    {
        lock (_lock)
        {
            if (!_files.Remove(from, out Content? content))
                throw new FileNotFoundException($"There is no '{from}'.", from);

            _files[to] = content;
        }
    }

    public void Delete(string path)
    {
        lock (_lock)
            _files.Remove(path);
    }

    public void SyncDirectory(string path)
    {
        // This disk loses no writes, so there is nothing to sync.
    }

    public IDisposable? Lock(string path)
    {
        lock (_lock)
        {
            _files.TryAdd(path, new Content());
            return _locked.Add(path) ? new FileLock(this, path) : null;
        }
    }

    private sealed class FileLock(MemoryDisk disk, string path) : IDisposable
    {
        public void Dispose()
        {
            lock (disk._lock)
                disk._locked.Remove(path);
        }
    }

    private sealed class Content
    {
        private readonly Lock _lock = new();
        private byte[] _bytes = [];

        public int Length { get; private set; }

        public int Read(Span<byte> buffer, long offset)
        {
            lock (_lock)
            {
                int count = (int)Math.Clamp(Length - offset, 0, buffer.Length);
                _bytes.AsSpan((int)Math.Min(offset, Length), count).CopyTo(buffer);
                return count;
            }
        }

        public void Write(ReadOnlySpan<byte> bytes, long offset)
        {
            lock (_lock)
            {
                int end = checked((int)(offset + bytes.Length));
                if (end > _bytes.Length)
                    Array.Resize(ref _bytes, Math.Max(end, 2 * _bytes.Length));

                bytes.CopyTo(_bytes.AsSpan((int)offset));
                Length = Math.Max(Length, end);
            }
        }
    }

    private sealed class OpenFile(string path, Content content) : IDiskFile
    {
        public string Path => path;

        public long Length => content.Length;

        public int Read(Span<byte> buffer, long offset) => content.Read(buffer, offset);

        public void Write(ReadOnlySpan<byte> bytes, long offset) => content.Write(bytes, offset);

        public void Sync()
        {
            // See SyncDirectory.
        }

        public void Dispose()
        {
            // There is no handle to close.
        }
    }
}
