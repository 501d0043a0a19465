using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>Types commands into three processes of the example ThreeCallbacks.</summary>
internal sealed class ThreeCallbacksProcesses(string program, string[] addresses, string directory) : IDisposable
{
    private static readonly string Padding = new('x', 50_000); // 25 writes cause a snapshot

    private readonly Dictionary<int, ExampleProcess> _nodes = [];
    private int _written;

    public static void Check(string program, string[] addresses, string directory)
    {
        using ThreeCallbacksProcesses cluster = new(program, addresses, directory);
        cluster.Run();
    }

    public void Dispose() => Kill([.. _nodes.Keys]);

    private void Run()
    {
        Start(1, 2, 3);
        Assert.That(_nodes[1].Ask("set a b", ""), Is.EqualTo("NotLeader"), "empty storage founds no cluster");
        Assert.That(_nodes[1].Ask("bootstrap", ""), Is.EqualTo("Succeeded"));
        AskLeader("add 2");
        AskLeader("add 3");
        Write(5);
        Kill(AskLeader("set a b"));
        Write(30);

        // After this restart, the old leader can catch up only from a snapshot.
        Kill([.. _nodes.Keys]);
        Start(1, 2, 3);
        Write(1);
        foreach (ExampleProcess node in _nodes.Values)
        {
            for (int key = _written - 1; key >= 0; key--)
                node.AskUntil($"get {key}", $"={key}{Padding}");

            Assert.That(node.Ask("bootstrap", ""), Is.EqualTo("Rejected"));
        }

        Kill(1, 2, 3);
        for (int id = 1; id <= 3; id++)
            Assert.That(File.ReadAllText(Path.Combine(directory, $"node-{id}", "raft")), Does.Not.Contain("set 0 "));
    }

    private void Write(int count)
    {
        for (int end = _written + count; _written < end; _written++)
            AskLeader($"set {_written} {_written}{Padding}");
    }

    private int AskLeader(string line)
    {
        int leader = 0;
        Assert.That(() => leader = _nodes.Keys.FirstOrDefault(id => _nodes[id].Ask(line, "") == "Succeeded"),
            Is.Positive.After(90_000, 20));
        return leader;
    }

    private void Start(params int[] ids)
    {
        foreach (int id in ids)
        {
            _nodes[id] = new ExampleProcess(program, [$"{id}", .. addresses], directory);
            _nodes[id].Expect("Type 'set");
        }
    }

    private void Kill(params int[] ids)
    {
        foreach (int id in ids)
        {
            using ExampleProcess node = _nodes[id];
            _nodes.Remove(id);
            node.Kill();
        }
    }
}
