using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// Three simulated groups under skewed clocks, partitions, crashes, restores, recoveries, slot moves, changes of
/// coordinator and removals of a group, while clients increment counters and run a <see cref="ShardedWorkload"/>, and
/// users are created and deleted.
/// </summary>
/// <remarks>
/// The rules: at most one group owns a slot; a counter never goes back, unless a group that held its slot was restored;
/// a user whose deletion was acknowledged never reads again; a snapshot has the module's whole state; and once the
/// faults end, all groups agree.
/// </remarks>
internal sealed class ShardedRun : IDisposable
{
    private const int EntriesPerSave = 64;

    private static readonly string[] Keys = ["a", "b", "c", "d"];
    private static readonly int[] Slots = [.. Keys.Select(key => KeySlot.Of(Encoding.ASCII.GetBytes(key)))];
    private static readonly TimeSpan LivenessLimit = TimeSpan.FromMinutes(2);

    private readonly SimulatedShards _shards;
    private readonly SimulatedCluster _cluster;
    private readonly ClusterClient _client;
    private readonly ShardedWorkload _workload;
    private readonly bool _hasSteadyClocks;
    private readonly CommandContext _loaded = EngineState.Create(extend: new ShardingModule().AddState);

    // Each group's snapshot has all writes that were acknowledged before its time.
    private readonly (byte[] File, TimeSpan Time)[] _snapshots;

    // The group in which each slot is stable, or -1, and since when.
    private readonly (int Group, TimeSpan Since)[] _owners = new (int, TimeSpan)[Keys.Length];

    // The most advanced table that any node of each group has applied; null while the group is fenced.
    private readonly (long Index, ShardTable? Table)[] _tables = new (long, ShardTable?)[3];
    private readonly long[] _counters = new long[Keys.Length];
    private readonly int[] _losses = new int[Keys.Length];
    private readonly List<string> _users = [];
    private readonly List<string> _revoked = [];
    private Random _random;
    private int _nextUser;
    private bool _isEnding;

    // The group that is being removed and added again, and whether it has been told to leave the cluster.
    private int? _removed;
    private bool _isRemovedAlone;

    private ShardedRun(int seed, Action<string>? trace)
    {
        _random = new Random(seed);
        _hasSteadyClocks = _random.Next(2) == 0;
        _shards = SimulatedShards.Start(new ClusterSettings
        {
            Seed = seed,
            Nodes = _random.Next(3) == 0 ? 3 : 1,
            Options = $"--raft.follower-proxy {(_random.Next(2) == 0 ? "yes" : "no")} "
                + $"--raft.shardgroup-update-interval 2000{(_hasSteadyClocks ? "" : " --once-retention 86400")}",
            LargeValueBytes = seed % 2 == 0 ? 100 : null,
            Trace = trace,
        });
        _cluster = _shards.Cluster;
        foreach (SimulatedShard group in _shards.Groups.Where(_ => _hasSteadyClocks))
            SetClocks(group, TimeSpan.FromMinutes(20 * _random.Next(3)));

        _cluster.RunFor(1000);
        _snapshots = [.. _shards.Groups.Select(group => (group.TakeSnapshot()!, TimeSpan.Zero))];
        _client = new ClusterClient(_cluster, _random);
        _workload = new ShardedWorkload(_cluster, Keys, _hasSteadyClocks, what => Count(what));
        _cluster.Stepped += CheckOwners;
    }

    /// <summary>What a run has exercised.</summary>
    public Dictionary<string, int> Counts { get; } = [];

    private SimulatedNode AnyNode => _cluster.Nodes[_random.Next(_cluster.Nodes.Count)];

    /// <exception cref="SimulationException">A rule was broken.</exception>
    public static Dictionary<string, int> Run(ShardedSchedule schedule, Action<string>? trace = null)
    {
        using ShardedRun run = new(schedule.Seed, trace);
        for (int key = 0; key < Keys.Length; key++)
            run.Increment(key, run.AnyNode, isAsking: false);

        run.ChangeUser();
        run.TryRevokedUser();
        foreach (ShardedStep step in schedule.Steps)
        {
            run._random = new Random(step.Seed);
            int group = run._random.Next(3);
            int other = (group + 1 + run._random.Next(2)) % 3;
            if (step.Kind == ShardedStepKind.Remove)
                run.RemoveAndAddAgain(group, other);
            else if (step.Kind == ShardedStepKind.Move)
                run.Move(group);
            else
                run.Disturb(group, other);

            run._cluster.RunFor(run._random.Next(1500));
        }

        run.CheckAgreement();
        return run.Counts;
    }

    public void Dispose()
    {
        _shards.Dispose();
        _workload.Dispose();
    }

    private static void SetClocks(SimulatedShard group, TimeSpan skew) =>
        group.Nodes.ToList().ForEach(node => node.ClockSkew = skew);

    /// <summary>The operator pauses between the steps of a move, so that clients and crashes meet each stage.</summary>
    private void Move(int to)
    {
        int key = _random.Next(Slots.Length);
        to = _owners[key].Group == to ? (to + 1) % 3 : to;
        Count("moves", _shards.Reshard([Slots[key]], to, reverts: _random.Next(2) == 0, () =>
        {
            _workload.Focus = key;
            _cluster.RunFor(_random.Next(30));
            _cluster.Scheduler.After(TimeSpan.FromMilliseconds(100), null, () => _workload.Focus = null);
            if (_random.Next(60) == 0)
                After(10, () => CrashLeader(_random.Next(3)));

            return _random.Next(40) == 0;
        }));
    }

    private void Disturb(int group, int other)
    {
        switch (_random.Next(11))
        {
            case 0:
                TakeSnapshot(group);
                break;
            case 1:
                Restore(group);
                break;
            case 2:
                Restore(group);
                Restore(other);
                break;
            case 3:
                Recover(group);
                break;
            default:
                DisturbPair(group, other);
                break;
        }
    }

    /// <summary>The faults and changes of coordinator that need no third group.</summary>
    private void DisturbPair(int group, int other)
    {
        switch (_random.Next(7))
        {
            case < 2:
                Partition(group, other);
                break;
            case 2:
                CrashLeader(group);
                break;
            case 3 when !_hasSteadyClocks:
                SetClocks(_shards[group], TimeSpan.FromSeconds(_random.Next(-600, 600)));
                break;
            case 4:
                Count("handovers", _shards[group].Call($"RAFT.SHARDGROUP HANDOVER {_shards[other].Id}") == "OK");
                break;
            case 5:
                Partition(group, other);
                long epoch = SimulatedShards.StateOf(_shards[group].Leader)?.Coordination.Position.Epoch ?? 0;
                Count("takeovers", _shards[group].Call("RAFT.SHARDGROUP TAKEOVER") == "OK"
                    && SimulatedShards.StateOf(_shards[group].Leader)?.Coordination.Position.Epoch > epoch);
                break;
            default:
                _cluster.Network.Heal();
                break;
        }
    }

    private void CrashLeader(int group)
    {
        SimulatedNode node = _shards[group].Leader ?? AnyNode;
        node.Crash();
        After(4000, node.Start);
    }

    private void Partition(int group, int other)
    {
        _cluster.Trace($"groups {group} and {other} are partitioned");
        _shards.Cut(group, other);
        After(8000, _cluster.Network.Heal);
    }

    /// <summary>
    /// Moves a group's slots to another and removes it, waits for a revocation, and gives it slots again. Meanwhile the
    /// group is stopped, keeps running, or is told to leave the cluster.
    /// </summary>
    private void RemoveAndAddAgain(int group, int other)
    {
        (SimulatedShard leaving, int third) = (_shards[group], 3 - group - other);
        if (_random.Next(2) == 0)
            _shards.Groups.ToList().ForEach(one => one.Call($"RAFT.SHARDGROUP HANDOVER {leaving.Id}"));

        _removed = group;
        Empty(group, other, missesEnd: _random.Next(2) == 0);
        int fate = _random.Next(3);
        _isRemovedAlone = fate == 0;
        _cluster.Trace($"group {group} is removed, and {(fate == 0 ? "told so" : fate == 1 ? "stopped" : "runs on")}");
        if (_isRemovedAlone)
            Repeat("leaving", () => leaving.Call($"RAFT.SHARDGROUP REPLACE 1 {leaving.Id} 0 0") == "OK");
        else if (fate == 1)
            leaving.Stop();

        Count("removals of the coordinator", _shards[other].State.Coordination.Position.Owner == leaving.Id);
        Count("removals that the group is told of", _isRemovedAlone);
        Repeat("removing a group", () => _shards.Forget(group));
        DisturbPair(other, third);
        int revoked = _revoked.Count;
        _cluster.RunUntil(() => _revoked.Count > revoked, LivenessLimit);
        AddAgain(group, _revoked[^1]);
        (_removed, _isRemovedAlone) = (null, false);
        Count("removals");
    }

    /// <summary>A group that misses the end of its last move cannot hand over the coordinator role either.</summary>
    private void Empty(int group, int to, bool missesEnd)
    {
        _cluster.Trace($"group {group} is emptied into group {to}{(missesEnd ? ", and misses the end" : "")}");
        bool isCutOff = false;
        _cluster.Stepped += CutOffOnceEmpty;
        Repeat("emptying a group", () => _shards.Empty(group, to, () => isCutOff) || isCutOff);
        _cluster.Stepped -= CutOffOnceEmpty;

        void CutOffOnceEmpty(SimulatedNode node)
        {
            if (missesEnd && !isCutOff && _tables[group].Table is { Own.HasStableSlots: false }
                && _tables[to].Table?.Find(_shards[group].Id) is { Ranges.Count: 0 })
            {
                isCutOff = true;
                _shards.Cut(group, to);
                _shards.Cut(group, 3 - group - to);
            }
        }
    }

    /// <summary>Before each step of the move, a user who was deleted meanwhile tries the group's first slot.</summary>
    private void AddAgain(int group, string user)
    {
        _cluster.Trace($"group {group} is added again");
        _cluster.Network.Heal();
        _shards[group].Start();
        Count("returns with a deleted user", _shards[group].Call($"AUTH {user} secret") == "OK");
        if (_random.Next(2) == 0)
            Partition(group, (group + 1 + _random.Next(2)) % 3);

        // It also gets slots without a counter, so that later moves do not empty it.
        int key = _random.Next(Keys.Length);
        Repeat("adding a group", () => _shards.Reshard(Enumerable.Range(Slots[key], 10), group, isInterrupted: () =>
        {
            bool isDone = false;
            TryUser(_shards[group].Leader ?? AnyNode, user, key, () => isDone = true);
            _cluster.RunUntil(() => isDone);
            return false;
        }));
    }

    /// <summary>Repeats an operator's action until it succeeds, which it must once the current faults end.</summary>
    private void Repeat(string what, Func<bool> action)
    {
        TimeSpan deadline = _cluster.Now + LivenessLimit;
        while (!action())
        {
            if (_cluster.Now > deadline)
                throw new SimulationException("liveness", $"{what} keeps failing");

            _cluster.RunFor(1000);
        }
    }

    private int GroupOf(SimulatedNode node) => (node.Id - 1) / _shards[0].Nodes.Count;

    private void TakeSnapshot(int group)
    {
        (TimeSpan time, long index) = (_cluster.Now, _tables[group].Index);
        if (_shards[group].Leader is { } leader && _shards[group].Call("RAFT.DEBUG COMPACT") == "OK" && leader.IsUp
            && leader.Server.Host.Snapshots.Latest.Last.Index >= Math.Max(1, index))
        {
            _snapshots[group] = (leader.ReadSnapshot(), time);
        }
    }

    /// <summary>The group loses all nodes but its leader, on which the subcommand recover runs.</summary>
    private void Recover(int group)
    {
        (TimeSpan time, long index) = (_cluster.Now, _tables[group].Index);
        _cluster.RunFor(20); // until the leader has written what the others have acknowledged
        if (!MayRestore(group) || _shards[group].Leader is not { } survivor || survivor.LastIndex < index)
            return;

        _cluster.Trace($"group {group} is recovered from node {survivor.Id}");
        Lose(group, keptBefore: time);
        _shards[group].Recover(survivor);
        _snapshots[group] = (survivor.ReadSnapshot(), time);
        Count("recoveries");
    }

    /// <summary>
    /// If all groups lose their state at once, acknowledged changes are lost, so one always keeps it.
    /// </summary>
    private bool MayRestore(int group) =>
        Enumerable.Range(0, 3).Any(other => other != group && _tables[other].Table is not null);

    private void Restore(int group)
    {
        if (!MayRestore(group))
            return;

        _cluster.Trace($"group {group} is restored");
        Lose(group, keptBefore: _snapshots[group].Time);
        _shards.Restore(group, _snapshots[group].File);
        _snapshots[group].File = _shards[group].Nodes[0].ReadSnapshot();
        Count("restores");
    }

    /// <summary>Stops a group, and notes that it may lose the writes that were acknowledged after a time.</summary>
    private void Lose(int group, TimeSpan keptBefore)
    {
        for (int key = 0; key < Keys.Length; key++)
        {
            if (_tables[group].Table?.PlaceOf(Slots[key]) != SlotPlace.Elsewhere && !IsOwnedByOther(key))
            {
                (_counters[key], _losses[key]) = (0, _losses[key] + 1);
                bool isKept = _owners[key].Group == group && _owners[key].Since < keptBefore;
                _workload.Lose(key, isKept ? keptBefore : TimeSpan.Zero);
                _owners[key] = (-1, _cluster.Now);
            }
        }

        _shards[group].Stop();
        _tables[group] = default;

        bool IsOwnedByOther(int key) => Enumerable.Range(0, 3).Any(
            other => other != group && _tables[other].Table?.PlaceOf(Slots[key]) == SlotPlace.Here);
    }

    private void CheckOwners(SimulatedNode node)
    {
        int group = GroupOf(node);
        ShardState state = ShardState.Of(node.Server.Context);
        ShardTable? table = state is { IsRestored: false, Table: { } known } && known.Own.Id == _shards[group].Id
            ? known : null;
        if (node.AppliedIndex <= _tables[group].Index || node.HasBlockedThread)
            return;

        if (table != _tables[group].Table || node.AppliedIndex % EntriesPerSave == 0)
            CheckSavedState(node);

        _tables[group] = (node.AppliedIndex, table);
        foreach ((int key, int slot) in Slots.Index())
        {
            int owner = Array.FindIndex(_tables, one => one.Table?.PlaceOf(slot) == SlotPlace.Here);
            if (owner != Array.FindLastIndex(_tables, one => one.Table?.PlaceOf(slot) == SlotPlace.Here))
                Fail("one owner", $"two groups own slot {slot}");

            _owners[key] = _owners[key].Group == owner ? _owners[key] : (owner, _cluster.Now);
        }
    }

    private void CheckSavedState(SimulatedNode node)
    {
        SavedShardState.Copy(node.Server.Context, _loaded);
        if (SavedShardState.FindDifference(node.Server.Context, _loaded) is { } difference)
            Fail("snapshot", $"node {node.Id} at entry {node.AppliedIndex}: {difference}");
    }

    /// <summary>One client for each key, which follows redirects.</summary>
    private void Increment(int key, SimulatedNode node, bool isAsking)
    {
        int losses = _losses[key];
        Send(node, isAsking ? ["ASKING", $"INCR {Keys[key]}"] : [$"INCR {Keys[key]}"], replies =>
        {
            if (replies is [.., { Kind: ':' } reply] && losses == _losses[key])
            {
                long value = long.Parse(reply.AsString, CultureInfo.InvariantCulture);
                if (value <= _counters[key])
                    Fail("lost write", $"INCR {Keys[key]} returns {value} after {_counters[key]}");

                _counters[key] = value;
                Count("writes");
            }

            (SimulatedNode Node, bool IsAsk)? named =
                replies is [.., { Kind: '-' } error] ? _client.RedirectOf(error) : null;
            After(named is null ? 800 : 20, () => Increment(key, named?.Node ?? AnyNode, named?.IsAsk == true));
        });
    }

    /// <summary>
    /// Only a user whose creation was acknowledged is deleted, because a request with an unknown outcome may still take
    /// effect later. Granting a channel copies a user's other rules without enabling a deleted one.
    /// </summary>
    private void ChangeUser()
    {
        int action = _users.Count == 0 ? 0 : _random.Next(3);
        string user = action == 0 ? $"user{_nextUser++}" : _users[_random.Next(_users.Count)];
        string line = action == 0 ? $"ACL SETUSER {user} on >secret +@all ~*"
            : action == 1 ? $"ACL SETUSER {user} &news" : $"ACL DELUSER {user}";

        // A node that belongs to no cluster yet would change its own users.
        SimulatedNode node = AnyNode;
        if (!node.IsUp || node.Server.Host.Status.State != NodeState.Up)
        {
            After(100, ChangeUser);
            return;
        }

        Send(node, [line], replies =>
        {
            // A group that has left the cluster changes its own users for its own clients.
            bool isAcknowledged = replies is [{ Kind: not '-' }] && !(_isRemovedAlone && GroupOf(node) == _removed);
            if (isAcknowledged && action == 0)
                _users.Add(user);

            if (isAcknowledged && action == 2 && _users.Remove(user))
            {
                _revoked.Add(user);
                Count("revocations");
            }

            After(300, ChangeUser);
        });
    }

    private void TryRevokedUser()
    {
        if (_revoked.Count == 0)
        {
            After(200, TryRevokedUser);
            return;
        }

        string user = _revoked[^Math.Min(_revoked.Count, 1 + _random.Next(4))];
        TryUser(AnyNode, user, _random.Next(Keys.Length), () => After(200, TryRevokedUser));
    }

    /// <summary>A group without slots may accept a deleted user's login, but must not serve a key to it.</summary>
    private void TryUser(SimulatedNode node, string user, int key, Action onDone)
    {
        string[] reads = GroupOf(node) == _removed ? ["ASKING", $"GET {Keys[key]}"] : ["KEYS *"];
        Send(node, [$"AUTH {user} secret", .. reads], replies =>
        {
            if (replies is [{ Kind: not '-' }, .., { Kind: not '-' }])
                Fail("revocation undone", $"{user} runs {reads[^1]} at node {node.Id} after its acknowledged deletion");

            onDone();
        });
    }

    private void CheckAgreement()
    {
        _cluster.Network.Heal();
        _shards.Groups.ToList().ForEach(group => group.Start());
        _cluster.RunFor(10_000);
        _isEnding = true;
        _workload.Stop();
        _cluster.RunFor(ClusterClient.Timeout);
        _shards.Settle();
        if (!_shards.Reshard(Slots, to: 0, reverts: true) && !_shards.Reshard(Slots, to: 0, reverts: true))
            Fail("liveness", "slots cannot be moved");

        if (_shards[2].Call("ACL SETUSER last on") is not "OK" and var refusal)
            Fail("liveness", refusal);

        _cluster.RunFor(5000);
        string[] states = [.. _shards.Groups.Select(group => group.Call("ACL LIST") + string.Join(' ',
            Enumerable.Range(0, KeySlot.Count).Select(group.State.Table!.Serving).CountBy(owner => owner?.Id ?? "")))];
        if (states.Distinct().Count() > 1)
            Fail("agreement", string.Join('\n', states));

        foreach (string user in _revoked.Where(user => states[0].Contains($"user {user} on", StringComparison.Ordinal)))
            Fail("revocation undone", $"{user} exists in the end");

        for (int key = 0; key < Keys.Length; key++)
        {
            string reply = _shards[0].Call($"INCR {Keys[key]}");
            if (!long.TryParse(reply, CultureInfo.InvariantCulture, out long value) || value <= _counters[key])
                Fail("lost write", $"INCR {Keys[key]} returns {reply} after {_counters[key]}");
        }

        _workload.Check(_shards[0]);
        _cluster.RunFor(1); // reports a failure
    }

    private void Send(SimulatedNode node, string[] lines, Action<List<Reply>> onDone)
    {
        if (!_isEnding)
            _client.Send(node, [.. lines.Select(Request.Parse)], onDone);
    }

    private void After(int maxMilliseconds, Action action) =>
        _cluster.Scheduler.After(TimeSpan.FromMilliseconds(1 + _random.Next(maxMilliseconds)), null, action);

    private void Count(string what, bool hasHappened = true) =>
        Counts[what] = Counts.GetValueOrDefault(what) + (hasHappened ? 1 : 0);

    private void Fail(string rule, string detail) => _cluster.Scheduler.Fail(new SimulationException(rule, detail));
}
