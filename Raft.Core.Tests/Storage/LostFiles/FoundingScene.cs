using NUnit.Framework;
using Raft.Storage;
using Machine = Raft.Core.Tests.Harness.SimulatedRaftNode<long>;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>Machines that lose files and databases, and the number of writes that their cluster must have.</summary>
internal sealed class FoundingScene : IDisposable
{
    private long _writes;

    /// <summary>Starts no node. The first one's database already has <c>rows</c> writes.</summary>
    public FoundingScene(MachineKind kind, int nodes = 3, long rows = 0)
    {
        Databases = [.. Enumerable.Range(0, nodes).Select(_ => new StoredCount())];
        Databases[0].Count = rows;
        _writes = rows;
        Cluster = new(nodes, id => Workload.Create(kind, Databases[id - 1]),
            options => options with { ApplicationVersion = 1 });
    }

    public SimulatedNodes<long> Cluster { get; }

    public StoredCount[] Databases { get; }

    public List<Machine> Nodes => [.. Cluster.Nodes];

    public Machine this[int id] => Cluster[id];

    /// <summary>Forms the cluster, and gives all nodes one write.</summary>
    public void Form(MemberRole third = MemberRole.Voter)
    {
        foreach (Machine node in third == MemberRole.Voter ? [] : Nodes)
        {
            MemberRole role = node.Id == 3 ? third : MemberRole.Voter;
            node.ConfigureNode = options => options with { Role = role, Members = [.. options.Members.Take(2)] };
        }

        Cluster.Form();
        Write(1);
        Cluster.RunFor(500);
    }

    public void Write(int id) => Workload.Write(this[id], ++_writes);

    /// <summary>Kills a node, and deletes the files whose names begin with one of the words.</summary>
    public void Lose(int id, string prefixes)
    {
        this[id].Crash();
        foreach (string path in prefixes.Split(' ').SelectMany(prefix => PathsOf(id, prefix)))
            this[id].Disk.Put(path, null);
    }

    public string[] PathsOf(int id, string prefix) =>
        [.. this[id].Disk.Paths.Where(path => path.StartsWith($"/data/{prefix}", StringComparison.Ordinal))];

    /// <summary>Leaves a node with an empty directory, and a database without a checkpoint.</summary>
    public void Wipe(int id, long rows = 0)
    {
        Lose(id, "");
        Databases[id - 1] = new StoredCount { Count = rows };
    }

    public string? AcceptLoss(int id) => this[id].CallOffline(options => RaftNode.AcceptLossAsync(options)).Result;

    /// <summary>Starts a node unless it runs, and returns why it stops.</summary>
    public string RefusalOf(int id)
    {
        Machine machine = this[id];
        machine.MayFail = true;
        machine.Start();
        Cluster.RunUntil(() => machine.Node.Completion.IsFaulted);
        machine.Crash();
        machine.MayFail = false;
        return machine.Node.Completion.Exception!.InnerException!.Message;
    }

    /// <summary>Starts these nodes. They must take one more write, and all have it and the earlier ones.</summary>
    public void AssertAllWritesAt(params int[] ids)
    {
        Array.ForEach(ids, id => this[id].Start());
        Cluster.RunUntil(() => ids.All(id => this[id].Node.IsReady));
        Write(ids[0]);
        Assert.That(ids.Select(id => Workload.CountAt(this[id])).ToArray(), Is.All.EqualTo(_writes));
    }

    public void Dispose() => Cluster.Dispose();
}
