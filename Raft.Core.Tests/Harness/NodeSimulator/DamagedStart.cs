using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Kills a node, and starts it with a <see cref="FileFault"/>. It must either remember all that it had made durable, or
/// refuse to start. In that case it gets the file back, because the other nodes' files are damaged too.
/// </summary>
internal sealed class DamagedStart(NodeWorld world, CheckedNode node)
{
    private Dictionary<string, byte[]> _atStart = [];
    private Damage? _damage;

    /// <summary>Whether the node is starting with a damaged file.</summary>
    public bool IsPending => _damage is not null;

    /// <param name="other">The node whose file it may get.</param>
    public void Inject(CheckedNode other)
    {
        // A disk error may have kept the node from noting what it has synced.
        if (!node.Answers || !node.SeesAllMembers || node.Disk.FailAt != 0)
            return;

        ReplicaFiles files = node.Node.Member.Replica.Files!;
        RaftLog log = files.Log!;
        EntryId synced = log.Durable == log.Base ? default : log.Durable; // a new base may not be synced yet
        Metadata identity = files.Identity;
        node.Crash();

        string path = world.Random.GetItems(node.Disk.Paths.Where(MayBeDamaged).ToArray(), 1)[0];
        FileFault fault = world.Random.GetItems(Enum.GetValues<FileFault>(), 1)[0];
        byte[] intact = node.Disk[path].Content();
        int at = world.Random.Next(intact.AsSpan().TrimEnd((byte)0).Length);
        byte[]? foreign = other.Disk.Exists(path) ? other.Disk[path].Content() : null;
        world.Trace($"n{node.Id} {path}: {fault} at {at}");
        node.Disk.Put(path, fault.Apply(intact, at, _atStart.GetValueOrDefault(path), foreign));
        _damage = new Damage(path, intact, synced, identity);
        node.Start();
    }

    public void OnStarted(ReplicaFiles files)
    {
        if (_damage is { Identity: var before } damage)
        {
            Metadata now = files.Identity;
            bool keepsVote = now.Term == before.Term && (before.VotedFor == 0 || now.VotedFor == before.VotedFor);
            Rule.Holds(now.Term > before.Term || keepsVote, $"n{node.Id} starts without its vote");

            // Another node's snapshot rightly replaces entries that were never committed.
            Rule.Holds(files.Log!.Last.Index >= damage.Synced.Index || files.Log.Last.Term > damage.Synced.Term,
                $"n{node.Id} starts without entries that it had synced");
        }

        _damage = null;
        _atStart = node.Disk.Contents();
    }

    public void OnProcessEnded()
    {
        if (_damage is not null)
            node.Disk.Put(_damage.Path, _damage.Intact);

        _damage = null;
    }

    /// <summary>A database with an older snapshot stops only in the replay, and must then be rebuilt.</summary>
    private bool MayBeDamaged(string path) => StoredFile.RowOf(StoredFile.OfNode, Path.GetFileName(path)) switch
    {
        "raft.meta" or "raft.durable" or "log segment" => true,
        "snapshot" => !world.Settings.IsDurable,
        _ => false,
    };

    private sealed record Damage(string Path, byte[] Intact, EntryId Synced, Metadata Identity);
}
