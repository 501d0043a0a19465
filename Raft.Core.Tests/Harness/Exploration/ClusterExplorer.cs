using System.Runtime.CompilerServices;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// A model checker for three real servers, led by node 1. It visits every state that any order of deliveries, syncs
/// and the given events can reach. Each event happens at most once, and no time passes. Links keep their order, except
/// for a limited number of faults: a message is lost, duplicated, or overtaken by all that follow it so far.
/// </summary>
/// <remarks>
/// In every state, commits agree, every committed entry is on two disks, and a read sees all that any node had
/// committed when it began. A server cannot be copied, so each of its transitions is computed once, by a replay.
/// </remarks>
internal sealed class ClusterExplorer(int networkFaults, params ServerInput[] events)
{
    private const int Nodes = 3;

    private readonly Dictionary<ulong, ServerState> _servers = [];
    private readonly Dictionary<(int Link, Type Kind, ulong Content), char> _messages = [];
    private readonly HashSet<ulong> _visited = [];
    private readonly Stack<(string Fault, ServerInput Input)> _path = new();

    private readonly ServerInput[] _syncs =
        [.. Enumerable.Range(1, Nodes).Select(id => new ServerInput(id, "sync", host => host.SyncOneEntry()))];

    private readonly List<ServerInput> _deliveries = [];

    public int States => _visited.Count;

    /// <summary>The transitions in which a follower was the first to commit an entry.</summary>
    public long FollowerCommits { get; private set; }

    /// <summary>The transitions that released a read.</summary>
    public long Reads { get; private set; }

    /// <exception cref="SafetyViolationException">A rule is broken. The message lists the steps.</exception>
    public void Run()
    {
        try
        {
            Visit(Elect());
        }
        catch (Exception exception) when (exception is SafetyViolationException or RaftInvariantException)
        {
            throw new SafetyViolationException(
                $"{exception.Message}, after\n{string.Join('\n', _path.Reverse().Select(s => $"{s.Input}{s.Fault}"))}");
        }
    }

    private World Elect()
    {
        World world = new() { Committed = "", Faults = networkFaults };
        ((Span<string>)world.Links).Fill("");
        for (int id = 1; id <= Nodes; id++)
            world.Servers[id - 1] = StateOf(new ExploredServer(id), []);

        Apply(ref world, ServerInput.Campaign(1));
        for (ulong before = 0; before != world.Hash();)
        {
            before = world.Hash();
            for (int link = 0; link < Nodes * Nodes; link++)
            {
                if (world.Links[link] is [char first, .. string rest])
                {
                    world.Links[link] = rest;
                    Apply(ref world, _deliveries[first]);
                }

                if (world.Servers[link % Nodes].HasUnsynced)
                    Apply(ref world, _syncs[link % Nodes]);
            }
        }

        return world;
    }

    private void Visit(in World world)
    {
        if (!_visited.Add(world.Hash()))
            return;

        for (int i = 0; i < events.Length; i++)
        {
            if ((world.Happened & (1 << i)) == 0)
                Step(world with { Happened = world.Happened | (1 << i) }, events[i]);
        }

        for (int node = 0; node < Nodes; node++)
        {
            if (world.Servers[node].HasUnsynced)
                Step(world, _syncs[node]);
        }

        for (int link = 0; link < Nodes * Nodes; link++)
        {
            if (world.Links[link] is not [char first, .. string rest])
                continue;

            World next = world;
            next.Links[link] = rest;
            Step(next, _deliveries[first]);
            if (next.Faults-- == 0)
                continue;

            Step(next, _deliveries[first], " is lost", arrives: false);
            next.Links[link] = rest + first;
            Step(next, _deliveries[first], " is overtaken", arrives: false);
            Step(next, _deliveries[first], " is duplicated");
        }
    }

    private void Step(World world, ServerInput input, string fault = "", bool arrives = true)
    {
        _path.Push((fault, input));
        if (arrives)
            Apply(ref world, input);

        Visit(world);
        _path.Pop();
    }

    private void Apply(ref World world, ServerInput input)
    {
        int node = input.Node - 1;
        if (input.IsRead)
            world.Required[node] = world.Committed.Length;

        (ServerState server, (int, string)[] sent, long? readAt) = TransitionOf(world.Servers[node], input);
        world.Servers[node] = server;
        foreach ((int link, string message) in sent)
            world.Links[link] += message;

        if (readAt is long seen)
        {
            Rule.Holds(seen >= world.Required[node], $"a read sees {seen} of {world.Required[node]} committed entries");
            world.Required[node] = 0;
            Reads++;
        }

        if (!world.Committed.StartsWith(server.Committed, StringComparison.Ordinal))
        {
            Rule.Holds(
                server.Committed.StartsWith(world.Committed, StringComparison.Ordinal),
                $"entries of the terms {server.Committed} are committed after those of {world.Committed}");
            world.Committed = server.Committed;
            FollowerCommits += server.Follows ? 1 : 0;
        }

        int copies = 0;
        foreach (ServerState each in world.Servers)
            copies += each.Durable.StartsWith(world.Committed, StringComparison.Ordinal) ? 1 : 0;

        Rule.Holds(copies >= 2, "a committed entry is not on two disks");
    }

    private Transition TransitionOf(ServerState from, ServerInput input)
    {
        if (from.Transitions.TryGetValue(input, out Transition? known))
            return known;

        ExploredServer host = new(input.Node);
        foreach (ServerInput earlier in from.History)
            earlier.Run(host);

        host.Sent.Clear();
        host.ReadAt = null;
        input.Run(host);
        new RaftInvariants(host.Server).Verify();
        return from.Transitions[input] =
            new Transition(StateOf(host, [.. from.History, input]), [.. host.Sent.Select(Encode)], host.ReadAt);
    }

    private ServerState StateOf(ExploredServer host, ServerInput[] history)
    {
        ulong fingerprint = ExploredServer.Fingerprint(host.Server);
        return _servers.GetValueOrDefault(fingerprint)
            ?? (_servers[fingerprint] = new ServerState(host, fingerprint, history));
    }

    /// <summary>Gives each distinct message a character, so that the content of a link is a string.</summary>
    private (int Link, string Message) Encode(Envelope message)
    {
        int link = ((message.From - 1) * Nodes) + message.To - 1;
        (int, Type, ulong) key = (link, message.GetType(), ExploredServer.Fingerprint(message));
        if (_messages.TryAdd(key, checked((char)_deliveries.Count)))
        {
            _deliveries.Add(
                new ServerInput(message.To, $"{message} from n{message.From}", host => message.DeliverTo(host.Server)));
        }

        return (link, $"{_messages[key]}");
    }

    private sealed record Transition(ServerState Next, (int Link, string Message)[] Sent, long? ReadAt);

    private sealed class ServerState(ExploredServer host, ulong fingerprint, ServerInput[] history)
    {
        public ulong Fingerprint => fingerprint;

        /// <summary>Inputs that bring a new server into this state.</summary>
        public ServerInput[] History => history;

        public string Committed { get; } = host.TermsThrough(host.Server.Cursors.Committed);

        public string Durable { get; } = host.TermsThrough(host.Server.Cursors.Synced);

        public bool HasUnsynced { get; } = host.Server.Cursors.Synced < host.Server.Cursors.Last;

        public bool Follows { get; } = host.Server is { Role: RaftRole.Follower, Leader: not 0 };

        public Dictionary<ServerInput, Transition> Transitions { get; } = [];
    }

    private struct World
    {
        public InlineArray3<ServerState> Servers;
        public InlineArray9<string> Links;

        /// <summary>For each node, the number of entries that its pending read must see.</summary>
        public InlineArray3<int> Required;

        /// <summary>The terms of the entries that any node has ever committed.</summary>
        public string Committed;

        /// <summary>One bit for each event.</summary>
        public int Happened;

        public int Faults;

        public readonly ulong Hash()
        {
            ulong hash = Mix(SimulationRandom.Mix((ulong)((Happened << 8) + Faults)), Committed);
            for (int node = 0; node < Nodes; node++)
                hash = SimulationRandom.Mix(hash + Servers[node].Fingerprint + (ulong)Required[node]);

            foreach (string link in Links)
                hash = Mix(hash, link);

            return hash;
        }

        private static ulong Mix(ulong hash, string text)
        {
            foreach (char letter in text)
                hash = SimulationRandom.Mix(hash + letter + 1);

            return SimulationRandom.Mix(hash);
        }
    }
}
