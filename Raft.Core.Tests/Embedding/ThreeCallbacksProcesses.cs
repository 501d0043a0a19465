using System.Net;
using System.Net.Sockets;
using System.Text;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>Types commands into processes of the example ThreeCallbacks.</summary>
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

    public static void CheckOperations(string program, string[] addresses, string directory)
    {
        using ThreeCallbacksProcesses cluster = new(program, addresses, directory);
        cluster.Operate();
    }

    public static void CheckConnections(string program, string[] addresses, string directory)
    {
        using ThreeCallbacksProcesses cluster = new(program, addresses, directory);
        cluster.PlayAFailingPeer();
    }

    public static void CheckMove(string program, string[] addresses, string directory)
    {
        using (ThreeCallbacksProcesses before = new(program, addresses[..3], directory))
        {
            before.Start(1, 2, 3);
            Assert.That(before._nodes[1].Ask("bootstrap", ""), Is.EqualTo("Succeeded"));
            before.Add(2, 3);
        }

        using ThreeCallbacksProcesses after = new(program, addresses[3..], directory);
        after.MoveAll();
    }

    public void Dispose() => Kill([.. _nodes.Keys]);

    private void Run()
    {
        Start(1, 2, 3);
        Assert.That(_nodes[1].Ask("set a b", ""), Is.EqualTo("NotLeader"), "empty storage founds no cluster");
        Assert.That(_nodes[1].Ask("bootstrap", ""), Is.EqualTo("Succeeded"));
        Add(2, 3);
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

    private void Operate()
    {
        Start(1, 2, 3);
        Assert.That(_nodes[1].Ask("bootstrap", ""), Is.EqualTo("Succeeded"));
        Add(2, 3);
        AskLeader("set color blue");
        SendHalfALine(AskLeader("set a b"), "set color gre");

        // No other node is told the address of node 4, and it is told none of theirs.
        Kill(3);
        Start(4);
        Add(4);
        int leader = AskLeader("remove 3");
        Assert.That(_nodes[4].Ask("recover", ""), Is.EqualTo("Rejected"), "the cluster lives");

        _nodes[leader].Terminate();
        Assert.That(OperatingSystem.IsWindows() || _nodes[leader].WaitForExit() == 0, _nodes[leader].Output);
        Kill(leader);
        AskLeader("set size large");
        int survivor = _nodes.Keys.Max();
        _nodes[survivor].AskUntil("get size", "=large");

        Kill([.. _nodes.Keys]);
        Start(survivor, 5);
        Assert.That(_nodes[survivor].Ask("recover", ""), Is.EqualTo("Succeeded"));
        Add(5);
        _nodes[5].AskUntil("get color", "=blue");
        _nodes[5].AskUntil("get size", "=large");
    }

    private void MoveAll()
    {
        Start(1, 2, 3);
        for (int id = 2; id <= 3; id++)
            Assert.That(_nodes[1].Ask($"dial {id} {addresses[id - 1]}", ""), Is.EqualTo("Succeeded"));
        for (int id = 1; id <= 3; id++)
            AskLeader($"move {id} {addresses[id - 1]}");

        AskLeader("set color blue");
        foreach (ExampleProcess node in _nodes.Values)
            node.AskUntil("get color", "=blue");

        Kill(1, 2, 3);
        Start(2, 3);
        _nodes[3].AskUntil("get color", "=blue");
    }

    /// <summary>Node 2 accepts connections, but confirms nothing, as if the network had failed.</summary>
    private void PlayAFailingPeer()
    {
        using TcpListener peer = new(IPEndPoint.Parse(addresses[1]));
        peer.Start();
        Start(1);
        Assert.That(_nodes[1].Ask("bootstrap", ""), Is.EqualTo("Succeeded"));
        Assert.That(_nodes[1].Ask($"add 2 {addresses[1]}", ""), Is.EqualTo("Unknown"));
        Assert.That(() => _nodes[1].Output, Does.Contain("MoveMember").After(90_000, 20));
        using Socket silent = Accept();
        using Socket closed = Accept();
        closed.Close();
        Accept().Dispose();

        Socket Accept()
        {
            Assert.That(peer.Pending, Is.True.After(90_000, 20), "the node connects again");
            return peer.AcceptSocket();
        }
    }

    private void SendHalfALine(int id, string text)
    {
        using TcpClient client = new() { ReceiveTimeout = 90_000 };
        client.Connect(IPEndPoint.Parse(addresses[id - 1]));
        client.Client.Send(Encoding.UTF8.GetBytes(text));
        client.Client.Shutdown(SocketShutdown.Send);
        Assert.That(client.Client.Receive(new byte[100]), Is.Zero, "the node closes without a reply");
    }

    private void Add(params int[] ids) => Array.ForEach(ids, id => AskLeader($"add {id} {addresses[id - 1]}"));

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
            _nodes[id] = new ExampleProcess(program, [$"{id}", addresses[id - 1]], directory);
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
