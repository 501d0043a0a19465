// Three Raft servers on one thread, in simulated time. They elect a leader, commit, lose the leader, and heal.
using System.Text;
using Raft.Core;

Network network = new();
Member[] founders = [.. Enumerable.Range(1, 3).Select(id => new Member(id, IsVoter: true, $"n{id}", StoreId: id))];
Node[] nodes = [.. founders.Select(member => new Node(member, network))];
foreach (Node node in nodes)
    node.Server.BootstrapTogether(founders);

Run(seconds: 3);
Node first = nodes.Single(node => node.Server.Role == RaftRole.Leader);
first.Propose("x=1");
Run(seconds: 1);

Console.WriteLine($"n{first.Id} is cut off. It still accepts a command, but cannot commit it.");
network.Isolated = first.Id;
first.Propose("x=2");
Run(seconds: 4);
nodes.Single(node => node.Server.Role == RaftRole.Leader).Propose("x=3");
Run(seconds: 1);

Console.WriteLine($"n{first.Id} is back. The new leader overwrites the command that was not committed.");
network.Isolated = 0;
Run(seconds: 1);
foreach (Node node in nodes)
    Console.WriteLine($"n{node.Id} has applied {string.Join(", ", node.Applied)}");

// The event loop: time, messages, the disk, and then one round of replication.
void Run(int seconds)
{
    TimeSpan tick = TimeSpan.FromMilliseconds(10);
    for (TimeSpan end = network.Now + TimeSpan.FromSeconds(seconds); network.Now < end; network.Now += tick)
    {
        foreach (Node node in nodes)
        {
            node.Server.Periodic(tick);
            while (network.Inbox(node.Id).TryDequeue(out Action<RaftServer>? deliver))
                deliver(node.Server);

            node.Server.LogSynced(node.Log.Last); // a real host reports this after an fsync
            node.Server.EntriesApplied(node.AppliedIndex);
            node.Server.Replicate();
        }
    }
}

/// <summary>Queues the messages, because a callback must not call a server that may be handling an input.</summary>
internal sealed class Network
{
    private readonly Queue<Action<RaftServer>>[] _inboxes = [new(), new(), new()];

    public TimeSpan Now { get; set; }

    public int Isolated { get; set; }

    public Queue<Action<RaftServer>> Inbox(int id) => _inboxes[id - 1];

    public void Send<T>(int from, int to, T message, Action<RaftServer, T> receive)
    {
        if (from != Isolated && to != Isolated)
            Inbox(to).Enqueue(server => receive(server, message));
    }
}

/// <summary>The host of one server. Its state machine is the list of the commands that it has applied.</summary>
internal sealed class Node : IRaftCallbacks
{
    private readonly Network _network;

    public Node(Member member, Network network)
    {
        (Id, _network) = (member.Id, network);
        RaftRestart emptyDisk = new(member.StoreId, Term: 0, VotedFor: 0, Snapshot: null);
        Server = new RaftServer(Id, new RaftOptions(), Log, this, new Random(Seed: Id), emptyDisk);
    }

    public int Id { get; }
    public RaftServer Server { get; }
    public MemoryLog Log { get; } = new();
    public List<string> Applied { get; } = [];
    public long AppliedIndex { get; private set; }

    public void Propose(string command) =>
        Print($"proposes {command}: {Server.Propose(Encoding.UTF8.GetBytes(command), out _)}");

    public void Apply(in LogEntry entry)
    {
        AppliedIndex = entry.Index;
        if (entry.Type != EntryType.Application)
            return; // one of Raft's own entries

        Applied.Add(Encoding.UTF8.GetString(entry.Payload.Span));
        Print($"applies {Applied[^1]}");
    }

    public void StateChanged(in RaftChange change) => Print($"is {change.Role} in term {change.Term}: {change.Reason}");

    // A message's entries are valid only during the call, so they are copied.
    public void Send(int to, in AppendRequest message) =>
        _network.Send(Id, to, message with { Entries = message.Entries.ToArray() }, (s, m) => s.Receive(Id, m));
    public void Send(int to, in AppendReply message) => _network.Send(Id, to, message, (s, m) => s.Receive(Id, m));
    public void Send(int to, in VoteRequest message) => _network.Send(Id, to, message, (s, m) => s.Receive(Id, m));
    public void Send(int to, in VoteReply message) => _network.Send(Id, to, message, (s, m) => s.Receive(Id, m));

    // These servers never restart, and keep their members. A real host stores the term and the vote here.
    public void PersistTermAndVote(long term, int votedFor) { }
    public void ConfigurationChanged(ClusterConfiguration configuration) { }

    // The rest serves transfers of leadership, reads and snapshots, which this program never starts.
    public void Send(int to, in TimeoutNow message) { }
    public void Send(int to, in ReadIndexRequest message) { }
    public void Send(int to, in ReadIndexReply message) { }
    public void Send(int to, in SnapshotRequest message) { }
    public void Send(int to, in SnapshotReply message) { }
    public void ReadReady(long readId) { }
    public void ReadsFailed() { }
    public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) => default;
    public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) { }
    public void InstallSnapshot(RaftSnapshot snapshot) { }

    private void Print(string text) => Console.WriteLine($"{_network.Now.TotalMilliseconds,6} ms  n{Id} {text}");
}
