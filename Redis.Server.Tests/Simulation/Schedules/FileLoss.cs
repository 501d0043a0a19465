using Raft.Core;
using Raft.Core.Tests.Harness;
using Raft.Storage;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Kills a node, and starts it with a <see cref="FileFault"/>. It must remember all that it had synced, or refuse to
/// start. It then gets the file back, because the other nodes may lose files too.
/// </summary>
internal sealed class FileLoss(SimulatedNode node)
{
    private Dictionary<string, byte[]> _older = [];
    private Loss? _loss;

    /// <summary>Whether the node is starting with such a fault.</summary>
    public bool IsPending => _loss is not null;

    /// <summary>Keeps the present files for <see cref="FileFault.Older"/>.</summary>
    public void CopyFiles() => _older = node.Disk.Contents();

    /// <summary>The number selects the file, and the place in it.</summary>
    public bool TryInject(FileFault fault, int place, SimulatedNode other)
    {
        RaftLog log = node.Server.Host.Replica.Files!.Log!;
        if (!log.Fsync || node.MayFailOnDisk || node.Damage.IsPresent)
            return false;

        EntryId synced = log.Durable == log.Base ? default : log.Durable; // a new base may not be synced yet
        long term = node.Server.Host.Replica.Files!.Identity.Term;
        node.Crash();
        string[] paths = [.. node.Disk.Paths.Where(HoldsRaftState)];
        string path = paths[place % paths.Length];
        byte[] intact = node.Disk[path].Content();
        int at = place % Math.Max(1, intact.AsSpan().TrimEnd((byte)0).Length);
        byte[]? foreign = other.Disk.Exists(path) ? other.Disk[path].Content() : null;
        node.Disk.Put(path, fault.Apply(intact, at, _older.GetValueOrDefault(path), foreign));
        _loss = new Loss(path, intact, synced, term);
        node.Start();
        return true;
    }

    public void AfterEvent()
    {
        if (_loss is not { } loss || !node.Server.Host.Replica.IsStarted)
            return;

        _loss = null;
        ReplicaFiles files = node.Server.Host.Replica.Files!;
        if (files.Log!.Last < loss.Synced || files.Identity.Term < loss.Term)
            throw new SimulationException("forgetful start", $"n{node.Id} runs without a part of {loss.Path}");
    }

    public void OnProcessEnded()
    {
        if (_loss is not null)
            node.Disk.Put(_loss.Path, _loss.Intact);

        _loss = null;
    }

    private static bool HoldsRaftState(string path) =>
        StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path)) is "raft.meta" or "log segment" or "snapshot";

    private sealed record Loss(string Path, byte[] Intact, EntryId Synced, long Term);
}
