namespace Redis.Server.Modules.Backups;

/// <summary>
/// Checks a file while it is being written. A second thread reads from the file system what the writer has synced.
/// </summary>
internal sealed class ReadBack(string path, Action<Stream> check) : IDisposable
{
    private readonly object _gate = new();
    private BackgroundThread? _thread;
    private long _readableBytes;
    private bool _isAbandoned;
    private bool _hasPassed;

    public void OnSynced(long length)
    {
        SetReadable(length);
        _thread ??= BackgroundThread.Start("backup check", Follow);
    }

    /// <summary>Completes the check of the closed file, and throws if it fails.</summary>
    public void Finish()
    {
        SetReadable(long.MaxValue);
        _thread?.Join();
        if (_hasPassed)
            return;

        // The file was small, or is damaged, or its file system cannot read a file that is open for writing.
        using FileStream file = File.OpenRead(path);
        check(file);
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isAbandoned = true;
            Monitor.PulseAll(_gate);
        }

        _thread?.Join();
    }

    private void SetReadable(long length)
    {
        lock (_gate)
        {
            _readableBytes = length;
            Monitor.PulseAll(_gate);
        }
    }

    private void Follow()
    {
        try
        {
            using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, bufferSize: 0);
            using SyncedPart synced = new(file, this);
            check(synced);
            _hasPassed = true;
        }
        catch (Exception)
        {
            // Finish checks again, and reports the failure.
        }
    }

    /// <summary>Waits until bytes follow an offset, and returns their number. The writer's end ends the wait.</summary>
    private long WaitForBytesAfter(long offset)
    {
        lock (_gate)
        {
            while (!MayContinue())
                Platform.Wait(_gate, MayContinue);

            return _isAbandoned ? throw new OperationCanceledException() : _readableBytes - offset;
        }

        bool MayContinue() => _readableBytes > offset || _isAbandoned;
    }

    private sealed class SyncedPart(FileStream file, ReadBack owner) : StreamBase
    {
        public override int Read(Span<byte> buffer) =>
            file.Read(buffer[..(int)Math.Min(buffer.Length, owner.WaitForBytesAfter(file.Position))]);
    }
}
