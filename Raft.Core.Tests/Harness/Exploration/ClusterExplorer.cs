using System.Runtime.CompilerServices;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// A model checker for up to four real servers. It visits every state that any order of deliveries, disk operations and
/// the events of a <see cref="Search"/> can reach. Links keep their order, except for a limited number of faults: a
/// message is lost, duplicated, or overtaken by all that follow it so far.
/// </summary>
/// <remarks>
/// States are told apart by 64-bit hashes. Each transition of a server is computed once, by a replay. The result does
/// not depend on the machine or its load.
/// </remarks>
internal sealed class ClusterExplorer
{
    private const int MaxNodes = 4;

    private readonly Search _search;
    private readonly int _nodes;
    private readonly (Step[] Steps, Search.Event Event)[] _events;
    private readonly ServerInput[] _syncs;
    private readonly ServerInput[] _installs;
    private readonly Dictionary<ulong, ServerState> _servers = [];
    private readonly Dictionary<(int Link, Type Kind, ulong Content), ServerInput> _deliveries = [];
    private readonly HashSet<ulong> _visited = [];
    private readonly Stack<(object What, string Fault)> _path = new();
    private readonly Link _empty = new();
    private char _firstTerm = char.MaxValue;

    public ClusterExplorer(Search search)
    {
        (_search, _nodes) = (search, search.Members.Members.Count);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(_nodes, MaxNodes);
        _events = [.. search.Events.Select(each => (each.Text.Split(" & ").Select(Parse).ToArray(), each))];
        _syncs = ForEachNode("sync", host => host.SyncOneEntry());
        _installs = ForEachNode("install", host => host.ContinueInstalling());
    }

    /// <summary>Changes a state. Returns false if the step is impossible there.</summary>
    private delegate bool Step(ref World world);

    public int States => _visited.Count;

    /// <summary>What has happened on some path. It shows that a search has reached its subject.</summary>
    public HashSet<string> Milestones { get; } = [];

    /// <exception cref="SafetyViolationException">A rule is broken. The message lists the steps.</exception>
    /// <exception cref="InvalidOperationException">The search has more states than its limit.</exception>
    public void Run()
    {
        try
        {
            Visit(Prepare());
        }
        catch (Exception exception) when (exception is SafetyViolationException or RaftInvariantException)
        {
            throw new SafetyViolationException(
                $"{exception.Message}, after\n{string.Join('\n', _path.Reverse().Select(s => $"{s.What}{s.Fault}"))}");
        }
    }

    private static int LinkOf(int from, int to) => ((from - 1) * MaxNodes) + to - 1;

    private ServerInput[] ForEachNode(string verb, Action<ExploredServer> run) =>
        [.. Enumerable.Range(1, _nodes).Select(id => new ServerInput(id, $"{verb} {id}", run))];

    private World Prepare()
    {
        World world = new() { Committed = "", Faults = _search.Faults };
        ((Span<Link>)world.Links).Fill(_empty);
        for (int id = 1; id <= _nodes; id++)
            world.Servers[id - 1] = StateOf(new ExploredServer(id, _search), null, null);

        foreach (string step in _search.FirstSteps)
        {
            if (!Parse(step)(ref world))
                throw new InvalidOperationException($"The first step \"{step}\" is impossible.");
        }

        Milestones.Clear();
        _firstTerm = world.Committed[^1];
        return world;
    }

    private void Visit(in World world)
    {
        if (!_visited.Add(world.Hash(_nodes)))
            return;

        if (States > _search.MaxStates)
            throw new InvalidOperationException($"The search has more than {_search.MaxStates:N0} states.");

        ExplorationRules.Verify(((ReadOnlySpan<ServerState>)world.Servers)[.._nodes], world.Committed);
        foreach ((Step[] steps, Search.Event each) in _events)
        {
            if ((world.Happened & (each.Bit | each.After)) == each.After)
                TryEvent(world, steps, each);
        }

        for (int node = 0; node < _nodes; node++)
        {
            if (world.Servers[node].HasUnsynced)
                Follow(world, _syncs[node]);

            if (world.Servers[node].IsInstalling)
                Follow(world, _installs[node]);
        }

        for (int link = 0; link < _nodes * MaxNodes; link++)
        {
            if (world.Links[link] is not { First: { } first, Rest: { } rest })
                continue;

            World next = world;
            next.Links[link] = rest;
            Follow(next, first);
            if (next.Faults-- == 0)
                continue;

            Follow(next, first, " is lost", arrives: false);
            next.Links[link] = rest.With(first);
            Follow(next, first, " is overtaken", arrives: false);
            Follow(next, first, " is duplicated");
        }
    }

    private void Follow(World world, ServerInput input, string fault = "", bool arrives = true)
    {
        _path.Push((input, fault));
        if (arrives)
            Apply(ref world, input);

        Visit(world);
        _path.Pop();
    }

    /// <summary>An event is not used up in a state where it would have no effect.</summary>
    private void TryEvent(World world, Step[] steps, Search.Event each)
    {
        _path.Push((each.Text, ""));
        ulong before = world.Hash(_nodes);
        bool isPossible = true;
        foreach (Step step in steps)
            isPossible = isPossible && step(ref world);

        if (isPossible && world.Hash(_nodes) != before)
            Visit(world with { Happened = world.Happened | each.Bit });

        _path.Pop();
    }

    private Step Parse(string text)
    {
        string[] words = text.Split(' ');
        int[] numbers = [.. words.Skip(1).Select(Search.Number)];
        return (words[0], numbers) switch
        {
            ("settle", _) => (ref world) => Settle(ref world, numbers),
            ("deliver", [int from, int to]) => (ref world) => Deliver(ref world, LinkOf(from, to)),
            ("drop", [int node]) => (ref world) => Drop(ref world, node),
            ("follows", [int node, int leader]) => (ref world) =>
                world.Servers[leader - 1].IsLeader && world.Servers[node - 1].Term == world.Servers[leader - 1].Term,
            ("elapse", _) when numbers.Length == _nodes =>
                Inputs([.. numbers.Select((time, node) => ServerInput.Parse($"tick {node + 1} {time}"))]),
            _ => Inputs(ServerInput.Parse(text)),
        };

        Step Inputs(params ServerInput[] inputs) => (ref world) =>
        {
            foreach (ServerInput input in inputs)
                Apply(ref world, input);

            return true;
        };
    }

    /// <summary>Runs the disks of some nodes, and the links between them, until nothing is left to do.</summary>
    private bool Settle(ref World world, int[] nodes)
    {
        for (ulong before = 0; before != world.Hash(_nodes);)
        {
            before = world.Hash(_nodes);
            foreach (int node in nodes)
            {
                foreach (int to in nodes)
                    Deliver(ref world, LinkOf(node, to));

                if (world.Servers[node - 1].HasUnsynced)
                    Apply(ref world, _syncs[node - 1]);
            }
        }

        return true;
    }

    private bool Deliver(ref World world, int link)
    {
        if (world.Links[link] is not { First: { } first, Rest: { } rest })
            return false;

        world.Links[link] = rest;
        Apply(ref world, first);
        return true;
    }

    private bool Drop(ref World world, int node)
    {
        for (int other = 1; other <= _nodes; other++)
            world.Links[LinkOf(node, other)] = world.Links[LinkOf(other, node)] = _empty;

        return true;
    }

    private void Apply(ref World world, ServerInput input)
    {
        int node = input.Node - 1;
        ServerState.Transition transition = world.Servers[node].Transitions.GetValueOrDefault(input)
            ?? Compute(world.Servers[node], input);
        ServerState server = world.Servers[node] = transition.Next;
        foreach ((int link, ServerInput delivery) in transition.Sent)
            world.Links[link] = world.Links[link].With(delivery);

        // A client may have seen any entry that some server had committed when the read began.
        int required = transition.BeginsRead ? world.Committed.Length : world.Required[node];
        if (transition.ReadSees is int seen)
            Rule.Holds(seen >= required, $"Linearizability: a read sees {seen} of {required} committed entries");

        world.Required[node] = server.IsReading ? required : 0;
        if (server.IsLeader)
        {
            ref byte leader = ref world.Leaders[(int)server.Term];
            Rule.Holds(leader == 0 || leader == server.Id, $"Election Safety: term {server.Term} has two leaders");
            leader = (byte)server.Id;
        }

        if (server.Committed.Length > world.Committed.Length)
            RecordCommit(ref world, server);
    }

    private void RecordCommit(ref World world, ServerState server)
    {
        Rule.Holds(ExplorationRules.Extends(server.Committed, world.Committed),
            $"State Machine Safety: {server.Committed} is committed after {world.Committed}");
        world.Committed = server.Committed;
        if (!server.IsLeader && server.Leader != 0)
            Milestones.Add("follower-commit");

        if (server.Committed[^1] > _firstTerm)
            Milestones.Add("commit-in-new-term");

        int copies = 0;
        foreach (ServerState each in ((ReadOnlySpan<ServerState>)world.Servers)[.._nodes])
            copies += !each.IsWitness && ExplorationRules.Extends(each.Durable, world.Committed) ? 1 : 0;

        if (copies == 1)
            Milestones.Add("commit-with-one-copy");
    }

    private ServerState.Transition Compute(ServerState from, ServerInput input)
    {
        ExploredServer host = from.Replay(_search);
        RaftServer before = host.Server;
        RaftInvariants invariants = new(before);
        invariants.Verify(); // records the values that must not decrease
        ExploredServer.Effects effects = host.Handle(input);
        (host.Server == before ? invariants : new RaftInvariants(host.Server)).Verify();

        ServerState next = StateOf(host, from, input);
        Rule.Holds(!from.IsLeader || !next.IsLeader || ExplorationRules.Extends(next.Log, from.Log),
            $"Leader Append-Only: {from.Log} becomes {next.Log}");
        Milestones.UnionWith(effects.Milestones);
        if (next.LostEntry != EntryId.None)
            Milestones.Add("lost-entry");

        return from.Transitions[input] = new(
            next, [.. effects.Sent.Select(DeliveryOf)], effects.BeginsRead, effects.ReadSees);
    }

    private ServerState StateOf(ExploredServer host, ServerState? previous, ServerInput? input)
    {
        ulong fingerprint = StateFingerprint.Of(host);
        return _servers.GetValueOrDefault(fingerprint)
            ?? (_servers[fingerprint] = new ServerState(host, fingerprint, previous, input));
    }

    /// <summary>Equal messages share one input, so that their transitions are computed once.</summary>
    private (int Link, ServerInput Delivery) DeliveryOf(Envelope message)
    {
        int link = LinkOf(message.From, message.To);
        (int, Type, ulong) key = (link, message.GetType(), StateFingerprint.Of(message));
        return (link, _deliveries.GetValueOrDefault(key) ?? (_deliveries[key] = new ServerInput(
            message.To, $"n{message.From} -> n{message.To} {message}", host => message.DeliverTo(host.Server))));
    }

    /// <summary>An immutable queue of the messages on a link. Equal queues are the same object.</summary>
    private sealed class Link
    {
        private readonly StrongBox<ulong> _count;
        private Dictionary<ServerInput, Link>? _longer;

        public Link() => _count = new StrongBox<ulong>();

        private Link(ServerInput first, Link rest)
        {
            (First, Rest, _count) = (first, rest, rest._count);
            Hash = SimulationRandom.Mix(++_count.Value);
        }

        public ServerInput? First { get; }

        public Link? Rest { get; }

        public ulong Hash { get; }

        public Link With(ServerInput last)
        {
            _longer ??= [];
            if (!_longer.TryGetValue(last, out Link? longer))
                _longer[last] = longer = new Link(First ?? last, Rest?.With(last) ?? this);

            return longer;
        }
    }

    /// <summary>A state of the cluster, with as much of its history as the rules need.</summary>
    private struct World
    {
        public InlineArray4<ServerState> Servers;
        public InlineArray16<Link> Links;

        /// <summary>For each node, the number of entries that its pending read must see.</summary>
        public InlineArray4<int> Required;

        /// <summary>For each term, the node that has led it, or 0.</summary>
        public InlineArray8<byte> Leaders;

        /// <summary>The longest log that any node has ever committed.</summary>
        public string Committed;

        /// <summary>One bit for each event.</summary>
        public int Happened;

        public int Faults;

        public readonly ulong Hash(int nodes)
        {
            ulong hash = SimulationRandom.Mix(BitConverter.ToUInt64(Leaders)) + (ulong)((Happened << 8) + Faults);
            foreach (char term in Committed)
                hash = SimulationRandom.Mix(hash) + term;

            for (int node = 0; node < nodes; node++)
                hash = SimulationRandom.Mix(hash) + Servers[node].Fingerprint + (ulong)Required[node];

            // A queue's messages determine its link, so the order of this sum does not matter.
            hash = SimulationRandom.Mix(hash);
            foreach (Link link in Links)
                hash += link.Hash;

            return hash;
        }
    }
}
