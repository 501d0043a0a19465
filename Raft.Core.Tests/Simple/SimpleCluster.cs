namespace Raft.Core.Tests.Simple;

/// <summary>
/// Hosts on a simulated network, where a step takes 50 ms. It checks after every step that all have applied one
/// history, that each has stored what it knows, and that a leader's state is current.
/// </summary>
internal sealed class SimpleCluster
{
    private readonly Random _random;
    private readonly bool _hasSnapshots;
    private readonly RaftOptions? _options;
    private readonly List<(int From, int To, byte[] Bytes)> _inFlight = [];
    private readonly Dictionary<long, int> _leaders = [];

    /// <summary>Node 1 leads at first. Hosts with snapshots have options of their own.</summary>
    public SimpleCluster(int seed = 1, bool hasSnapshots = true, int size = 3, RaftOptions? options = null)
    {
        _random = new Random(seed);
        _hasSnapshots = hasSnapshots;
        _options = options;
        ListHost first = AddHost().Found();
        List<RequestOutcome>[] added = [.. Enumerable.Range(1, size - 1).Select(_ => AddMember(first))];
        Run(10 * Math.Max(size, 3));
        Check.That(added.All(outcomes => outcomes is [RequestOutcome.Succeeded]), "the cluster forms");
    }

    public List<ListHost> Hosts { get; } = [];

    public List<string> History { get; } = [];

    public HashSet<(int From, int To)> CutLinks { get; } = [];

    /// <summary>The percentage of messages that is lost, and also of those that arrive again or late.</summary>
    public int FaultRate { get; set; }

    /// <summary>Longer messages are lost, while heartbeats still arrive.</summary>
    public int MaxMessageBytes { get; set; } = int.MaxValue;

    /// <summary>The bytes that reach each node in a step. The message that exceeds this still arrives.</summary>
    public int BytesPerStep { get; set; } = int.MaxValue;

    /// <summary>Nodes that take no steps, and lose their messages.</summary>
    public HashSet<int> Stopped { get; } = [];

    /// <summary>Nodes that a recovery has left behind. They have their own history, and are refused.</summary>
    public HashSet<int> Replaced { get; } = [];

    public IEnumerable<string> Warnings => Running.SelectMany(host => host.Raft.Status().Warnings);

    public ListHost Leader =>
        Current.MaxBy(host => host.Raft.Leader == host.Raft.NodeId ? host.Raft.Status().Term : 0)!;

    public ListHost this[int id] => Hosts[id - 1];

    private IEnumerable<ListHost> Running => Hosts.Where(host => !Stopped.Contains(host.Id));

    private IEnumerable<ListHost> Current => Running.Where(host => !Replaced.Contains(host.Id));

    public List<RequestOutcome> AddMember(ListHost leader) =>
        leader.Request(done => leader.Raft.AddMember(AddHost().Raft.NodeId, done));

    public void Isolate(int id)
    {
        for (int other = 1; other <= Hosts.Count; other++)
            CutLinks.UnionWith([(id, other), (other, id)]);
    }

    /// <summary>The node can still send.</summary>
    public void Deafen(int id) => CutLinks.UnionWith(Hosts.Select(host => (host.Id, id)));

    public void Heal()
    {
        CutLinks.Clear();
        FaultRate = 0;
        MaxMessageBytes = BytesPerStep = int.MaxValue;
        Hosts.ForEach(host => host.CrashAt = null);
    }

    /// <summary>Stops all nodes but one, whose state is the history from now on.</summary>
    public void LoseAllBut(ListHost survivor)
    {
        Stopped.UnionWith(Hosts.Where(host => host != survivor).Select(host => host.Id));
        Replaced.UnionWith(Stopped);
        History.Clear();
    }

    /// <summary>Makes a request, and runs until it has ended.</summary>
    public RequestOutcome Await(Action<Action<RequestOutcome>> request)
    {
        List<RequestOutcome> outcomes = [];
        request(outcomes.Add);
        RunUntil(() => outcomes.Count > 0);
        return outcomes.Single();
    }

    /// <summary>Returns the number of steps that it took.</summary>
    public int RunUntil(Func<bool> condition)
    {
        int steps = 0;
        for (; !condition(); steps++)
        {
            Check.That(steps < 250, "the wait ends");
            Run(1);
        }

        return steps;
    }

    public void Run(int steps)
    {
        for (; steps > 0; steps--)
        {
            foreach (ListHost host in Running)
                Step(host);

            (int From, int To, byte[] Bytes)[] arriving = [.. _inFlight];
            _inFlight.Clear();
            long[] delivered = new long[Hosts.Count + 1];
            foreach ((int from, int to, byte[] bytes) in arriving.Where(message => !Stopped.Contains(message.To)))
            {
                if (delivered[to] < BytesPerStep)
                    Deliver(from, to, bytes);
                else
                    _inFlight.Add((from, to, bytes));

                delivered[to] += bytes.Length;
            }
        }
    }

    public ListHost AddHost()
    {
        int id = Hosts.Count + 1;
        Hosts.Add(_hasSnapshots ? new SnapshotListHost(id, _random) : new ListHost(id, _random, _options));
        return this[id].Start();
    }

    private void Deliver(int from, int to, byte[] bytes)
    {
        byte[] buffer = [.. bytes];
        bool mayBeRefused = Replaced.Contains(from) || Replaced.Contains(to);
        if (_random.Next(100) >= FaultRate)
            Check.That(this[to].Raft.Receive(buffer) || mayBeRefused, "an intact message is accepted");
        if (_random.Next(100) < FaultRate)
            _inFlight.Insert(_random.Next(_inFlight.Count + 1), (from, to, bytes));

        Array.Clear(buffer);
    }

    private void Step(ListHost host)
    {
        try
        {
            host.Step();
            host.CheckStoredBytes();
        }
        catch (IOException)
        {
            host.Start();
        }

        host.Sent.RemoveAll(sent => sent.Bytes.Length > MaxMessageBytes || CutLinks.Contains((host.Id, sent.To)));
        _inFlight.AddRange(host.Sent.Select(sent => (host.Id, sent.To, sent.Bytes)));
        host.Sent.Clear();
        if (!Replaced.Contains(host.Id))
            CheckState(host);
    }

    private void CheckState(ListHost host)
    {
        History.AddRange(host.State.Skip(History.Count));
        Check.That(host.State.SequenceEqual(History.Take(host.State.Count)), "all nodes apply the same commands");
        if (host.Raft.LeadingTerm is not { } term)
            return;

        Check.That(_leaders.TryAdd(term, host.Id) || _leaders[term] == host.Id, "a term has one leader");
        bool isCurrent = host.State.Count == History.Count;
        Check.That(isCurrent || Current.Any(other => other.Raft.Status().Term > term), "the leader's state is current");
    }
}
