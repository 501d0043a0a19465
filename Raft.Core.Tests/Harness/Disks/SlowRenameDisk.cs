using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Harness;

/// <summary>A disk that can be made to delay the durability of spare files' renames.</summary>
internal sealed class SlowRenameDisk(IDisk disk) : DelegatingDisk(disk), IDisposable
{
    private readonly ManualResetEventSlim _mayGoOn = new(initialState: true);
    private volatile bool _hasRenamed;

    public void Hold() => _mayGoOn.Reset();

    public void GoOn() => _mayGoOn.Set();

    public override void Rename(string from, string to)
    {
        base.Rename(from, to);
        _hasRenamed |= from.EndsWith(SegmentFile.SpareSuffix, StringComparison.Ordinal);
    }

    public override void SyncDirectory(string path)
    {
        if (_hasRenamed)
            _mayGoOn.Wait(TimeSpan.FromSeconds(20));

        base.SyncDirectory(path);
    }

    public void Dispose() => _mayGoOn.Dispose();
}
