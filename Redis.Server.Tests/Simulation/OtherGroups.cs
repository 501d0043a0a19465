using System.Globalization;
using System.Text;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Two more groups of one node each. The first group keeps the slots of the generated clients, so that one log explains
/// all their replies. The reshard tool moves the slots of some counters between all three. The steps are
/// <c>groups count NODE NUMBER</c>, and <c>move</c>, <c>back</c>, <c>crash</c> and <c>cut</c> with a number that picks
/// the group and the counter, and the milliseconds until the tool is killed or the node returns.
/// </summary>
/// <remarks>A counter has every increment that was acknowledged before, and none that was not sent.</remarks>
internal sealed class OtherGroups
{
    public const string Options = "--raft.sharding yes --raft.standalone no --raft.shardgroup-update-interval 500";

    private const int Counters = 4;

    private readonly SimulatedCluster _cluster;
    private readonly Operators _operators;
    private readonly SimulatedTools _tools;
    private readonly Func<NodeAccess> _access;
    private readonly SimulatedNode[] _nodes;

    // Those of the counters, and one for each other group that never moves.
    private readonly int[] _slots;
    private readonly long[] _sent = new long[Counters];
    private readonly long[] _acknowledged = new long[Counters];
    private readonly HashSet<int> _readAtEnd = [];
    private bool _isFinishing;

    public OtherGroups(SimulatedCluster cluster, Operators operators, SimulatedTools tools, Func<NodeAccess> access,
        IReadOnlyList<ServerStep> steps)
    {
        (_cluster, _operators, _tools, _access) = (cluster, operators, tools, access);
        _nodes = [cluster.AddOutsider(), cluster.AddOutsider()];
        HashSet<int> used =
            [.. steps.SelectMany(step => step.Requests).SelectMany(one => one.Args).Select(arg => KeySlot.Of(arg))];
        string[] keys = [.. Enumerable.Range(0, KeySlot.Count).Select(n => $"{Encoding.ASCII.GetString(KeyPrefix)}{n}")
            .Where(key => used.Add(SlotOf(key))).Take(Counters + _nodes.Length)];
        (Keys, _slots) = (keys[..Counters], Array.ConvertAll(keys, SlotOf));

        static int SlotOf(string key) => KeySlot.Of(Encoding.ASCII.GetBytes(key));
    }

    public static ReadOnlySpan<byte> KeyPrefix => "moving:"u8;

    public IReadOnlyList<string> Keys { get; }

    private SimulatedNode[] NodeOfEachGroup => [_cluster.CurrentLeader ?? _cluster.Members.First(), .. _nodes];

    /// <summary>A flush would delete the counters.</summary>
    public static ServerStep WithoutFlushes(ServerStep step) => step with
    {
        Requests = Array.FindAll(step.Requests, request => !request.Args.Any(
            arg => Ascii.EqualsIgnoreCase(arg, "flushall"u8) || Ascii.EqualsIgnoreCase(arg, "flushdb"u8))),
    };

    /// <summary>Creates the counters, and adds the groups with the tool. Time passes.</summary>
    public void Form()
    {
        _cluster.FoundsWithoutSlots = true;
        foreach (SimulatedNode node in _nodes)
        {
            node.Store = new SimulatedStore();
            node.Arguments = ["--raft.bootstrap", SimulatedTools.AddressOf(node), "--raft.slot-config", ""];
            node.Start();
        }

        for (int counter = 0; counter < Counters; counter++)
            Send(_cluster.Leader, counter, increments: true);

        _cluster.RunUntil(() => _nodes.All(node => node.IsLeader) && !_acknowledged.Contains(0));
        _cluster.RunFor(GeneratedRun.ElectionTimeout);
        for (int other = 0; other < _nodes.Length; other++)
        {
            Move([_slots[other], _slots[Counters + other]], 1 + other);
            if (!_tools.Wait())
                throw new SimulationException("groups", _tools.Failure!);
        }

        _cluster.RunFor(3 * GeneratedRun.ElectionTimeout);
    }

    /// <summary>Increments a counter at the given node, or at another group.</summary>
    public void Count(SimulatedNode node, string choice) =>
        Send(_nodes.ElementAtOrDefault(Number(choice) % 5) ?? node, Number(choice) % Counters, increments: true);

    public void Execute(string[] words)
    {
        (int choice, TimeSpan time) = (Number(words[1]), TimeSpan.FromMilliseconds(Number(words[2])));
        SimulatedNode node = _nodes[choice % _nodes.Length];
        switch (words[0])
        {
            case "move":
                Move([_slots[choice % Counters]], choice % 3);
                if (choice % 5 < 2)
                    _cluster.Scheduler.After(time, null, _tools.Kill);

                break;
            case "back":
                _tools.StartReshard(new("reshard") { Access = _access(), Reverts = true }, NodeOfEachGroup);
                break;
            case "crash":
                node.Crash();
                _cluster.Scheduler.After(time, null, node.Start);
                break;
            case "cut":
                _cluster.Network.Partition(node.Id);
                break;
            default:
                throw new FormatException($"Not a step: groups {words[0]}");
        }
    }

    /// <summary>Moves all counters to one group, and reads them. Call it until it returns true.</summary>
    public bool TryFinish()
    {
        if (!_isFinishing || _tools is { IsRunning: false, Failure: not null })
        {
            // A group without memory refuses the keys of an unfinished move.
            _cluster.Nodes.ToList().ForEach(node => node.Configure("maxmemory", "0"));
            Move(_slots[..Counters], 1);
            _isFinishing = true;
        }

        if (_readAtEnd.Count == Counters)
            return true;

        for (int counter = 0; counter < Counters && !_tools.IsRunning; counter++)
            Send(NodeOfEachGroup[counter % 3], counter, increments: false);

        return false;
    }

    private static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    private void Move(int[] slots, int group) => _tools.StartReshard(new ReshardArguments("reshard")
    {
        Access = _access(),
        Slots = slots,
        To = SimulatedTools.AddressOf(NodeOfEachGroup[group]),
    }, NodeOfEachGroup);

    private void Send(SimulatedNode node, int counter, bool increments)
    {
        long least = _acknowledged[counter] + (increments ? 1 : 0);
        _sent[counter] += increments ? 1 : 0;
        _operators.Send(node, $"{(increments ? "INCR" : "GET")} {Keys[counter]}").Received = reply =>
        {
            if (reply.Kind is '+' or '-')
                return;

            long value = reply.IsNull ? 0 : Number(reply.AsString);
            if (value < least || value > _sent[counter])
            {
                throw new SimulationException(
                    "groups", $"{Keys[counter]} is {value} at n{node.Id}, and not from {least} to {_sent[counter]}");
            }

            _acknowledged[counter] = Math.Max(_acknowledged[counter], value);
            if (!increments)
                _readAtEnd.Add(counter);
        };
    }
}
