namespace Raft.Core.Tests.Simple;

/// <summary>Hosts on a simulated network. It checks after every step that all have applied one history.</summary>
internal sealed class SimpleCluster
{
    private readonly Random _random;
    private readonly bool _hasSnapshots;
    private readonly List<(int To, byte[] Bytes)> _inFlight = [];

    public SimpleCluster(int seed = 1, bool hasSnapshots = true)
    {
        _random = new Random(seed);
        _hasSnapshots = hasSnapshots;
        ListHost first = AddHost().Found();
        List<RequestOutcome>[] added = [AddMember(first), AddMember(first)];
        Run(30);
        Check.That(added.All(outcomes => outcomes is [RequestOutcome.Succeeded]), "the cluster forms");
    }

    public List<ListHost> Hosts { get; } = [];

    public List<string> History { get; } = [];

    public HashSet<(int From, int To)> CutLinks { get; } = [];

    /// <summary>The percentage of messages that is lost, and also of those that arrive again or late.</summary>
    public int FaultRate { get; set; }

    /// <summary>Longer messages are lost, while heartbeats still arrive.</summary>
    public int MaxMessageBytes { get; set; } = int.MaxValue;

    public ListHost Leader =>
        Hosts.MaxBy(host => host.Raft.Leader == host.Raft.NodeId ? host.Raft.Status().Term : 0)!;

    public ListHost this[int id] => Hosts[id - 1];

    public List<RequestOutcome> AddMember(ListHost leader) =>
        leader.Request(done => leader.Raft.AddMember(AddHost().Raft.NodeId, done));

    public void Isolate(int id)
    {
        for (int other = 1; other <= Hosts.Count; other++)
            CutLinks.UnionWith([(id, other), (other, id)]);
    }

    public void Run(int steps)
    {
        for (; steps > 0; steps--)
        {
            Hosts.ForEach(Step);
            (int To, byte[] Bytes)[] arriving = [.. _inFlight];
            _inFlight.Clear();
            foreach ((int to, byte[] bytes) in arriving)
            {
                byte[] buffer = [.. bytes];
                if (_random.Next(100) >= FaultRate)
                    Check.That(this[to].Raft.Receive(buffer), "an intact message is accepted");
                if (_random.Next(100) < FaultRate)
                    _inFlight.Insert(_random.Next(_inFlight.Count + 1), (to, bytes));

                Array.Clear(buffer);
            }
        }
    }

    private ListHost AddHost()
    {
        int id = Hosts.Count + 1;
        Hosts.Add(_hasSnapshots ? new SnapshotListHost(id, _random) : new ListHost(id, _random));
        return this[id].Start();
    }

    private void Step(ListHost host)
    {
        try
        {
            host.Step();
        }
        catch (IOException)
        {
            host.Start();
        }

        host.Sent.RemoveAll(message => message.Bytes.Length > MaxMessageBytes);
        _inFlight.AddRange(host.Sent.Where(message => !CutLinks.Contains((host.Raft.NodeId, message.To))));
        host.Sent.Clear();
        History.AddRange(host.State.Skip(History.Count));
        Check.That(host.State.SequenceEqual(History.Take(host.State.Count)), "all nodes apply the same commands");
    }
}
