using Raft.Core;

namespace Raft.Storage.Snapshots;

/// <summary>
/// Collects the chunks of the leader's snapshots in temporary files. It holds up to two snapshots, because the next one
/// may begin to arrive while another thread verifies and installs a complete one.
/// </summary>
internal sealed class IncomingSnapshots(SnapshotStore store, DataDirectory directory)
{
    private readonly Lock _gate = new();
    private Reception? _receiving; // the snapshot whose chunks are arriving
    private Reception? _awaitingInstall; // a snapshot that has arrived completely
    private long _receptionCount;
    private long _receivedBytes;

    /// <summary>The total size of all chunks stored so far. Readable from any thread.</summary>
    public long ReceivedBytes => Volatile.Read(ref _receivedBytes);

    /// <summary>Appends the next chunk. Offset 0 starts a new snapshot, and an I/O error drops this one.</summary>
    public void StoreChunk(SnapshotId snapshot, long offset, ReadOnlySpan<byte> chunk)
    {
        lock (_gate)
        {
            if (offset == 0)
            {
                _receiving?.Content.Dispose();
                _receptionCount++;
                string temporary = $"{store.Path}.{_receptionCount}{SnapshotStore.ReceivedSuffix}";
                _receiving = new Reception(snapshot,
                    new SnapshotStream(store, snapshot.Last, temporary, directory, reserve: 0));
            }

            if (_receiving is null || _receiving.Id != snapshot || _receiving.Content.Length != offset)
            {
                throw new InvalidOperationException(
                    $"A chunk of snapshot {snapshot} at {offset} does not follow what was received.");
            }

            try
            {
                _receiving.Content.Write(chunk);
                Volatile.Write(ref _receivedBytes, _receivedBytes + chunk.Length);
            }
            catch (IOException)
            {
                _receiving.Content.Dispose();
                _receiving = null;
                throw;
            }
        }
    }

    public void DropReceived()
    {
        lock (_gate)
        {
            _awaitingInstall?.Content.Dispose();
            _awaitingInstall = null;
        }
    }

    /// <summary>Discards both snapshots, once no more chunks can arrive.</summary>
    public void DropAll()
    {
        DropReceived();
        _receiving?.Content.Dispose();
    }

    /// <summary>Returns a completely received snapshot, detached so that further chunks cannot modify it.</summary>
    public SnapshotStream DetachReceived(SnapshotId snapshot)
    {
        lock (_gate)
        {
            if (_receiving is not null && _receiving.Id == snapshot && _receiving.Content.Length == snapshot.Size)
            {
                _awaitingInstall?.Content.Dispose();
                _awaitingInstall = _receiving;
                _receiving = null;
            }

            return _awaitingInstall is not null && _awaitingInstall.Id == snapshot
                ? _awaitingInstall.Content
                : throw new InvalidOperationException($"Snapshot {snapshot} was not received, or not all of it.");
        }
    }

    private sealed record Reception(SnapshotId Id, SnapshotStream Content);
}
