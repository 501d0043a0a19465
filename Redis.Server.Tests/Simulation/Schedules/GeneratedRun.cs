using System.Globalization;
using System.Runtime.InteropServices;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;
using Redis.Server.Replica;

namespace Redis.Server.Tests.Simulation;

/// <summary>What came of a schedule.</summary>
/// <param name="Requests">How many the clients sent.</param>
/// <param name="Failure">Null if every rule held. Lateness during a fault comes after every other failure.</param>
/// <param name="Unserved">How many got an error or no reply, whether or not a rule allows that.</param>
/// <param name="IsOnlyLate">Whether the failure is lateness during a fault, and so all other rules held.</param>
/// <param name="Moves">How many open connections to proxies have lost the link to their node.</param>
internal sealed record RunResult(
    long Requests, SimulationException? Failure, int Unserved = 0, bool IsOnlyLate = false, int Moves = 0)
{
    /// <summary>How many faults have hit a stage of a node's recovery.</summary>
    public int StagedFaults { get; init; }

    /// <summary>How many links of proxies have failed at a <see cref="LinkLimit"/>.</summary>
    public int ExceededLinks { get; init; }
}

/// <summary>Runs a schedule on a simulated cluster, ends all faults, and checks what happened.</summary>
internal sealed class GeneratedRun : IDisposable
{
    public static readonly TimeSpan ElectionTimeout = TimeSpan.FromMilliseconds(200);
    public static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(1);

    private const int DigestInterval = 64;

    private static readonly TimeSpan MonitorInterval = TimeSpan.FromMilliseconds(50);

    // A request may wait for a leader, for a barrier, for its entry, and for its own timeout.
    private static readonly TimeSpan ReplyDeadline = 5 * ResponseTimeout;

    // In a healthy majority, it may wait for an election, a pause of clients, and its own timeout.
    private static readonly TimeSpan ServiceDeadline = 1.5 * ResponseTimeout;

    // Twice the timeout, and once more for a barrier or a pause that had begun.
    private static readonly TimeSpan LeaveDeadline = 3.2 * ResponseTimeout;

    // Within this time a healthy cluster removes the waiter of a client that has left.
    private static readonly TimeSpan CleanUpTime = TimeSpan.FromSeconds(2.5);

    private readonly SimulatedCluster _cluster;
    private readonly RunHistory _history;
    private readonly Operators _operators;
    private readonly GeneratedClients _clients;
    private readonly Faults _faults;
    private readonly StagedFaults _stagedFaults;
    private readonly DataFeatures _data;
    private readonly Procedures _procedures;
    private readonly FatalEntries _fatalEntries;
    private readonly HealthyMajority _majority;
    private readonly ElectionChecker _elections;
    private readonly Dictionary<ClientHistory, TimeSpan> _inContactAt = [];
    private readonly Dictionary<int, (Node? Server, long Snapshots, long Index)> _sampled = [];
    private readonly Dictionary<SimulatedNode, SlotRange[]> _imports = [];
    private readonly Dictionary<SimulatedNode, long> _receivedSnapshots = [];
    private readonly HashSet<SnapshotId> _seenSnapshots = [];

    // The current or last period of faults and elections.
    private TimeSpan _disturbedSince;
    private TimeSpan _disturbedAt;
    private long _term;

    private GeneratedRun(int seed, Features features, Action<string>? trace)
    {
        _cluster = new SimulatedCluster(Swarm.Adjust(SettingsOf(seed), features) with { Trace = trace })
        {
            ComparesStatesAtEnd = false, // the history's checker compares them with the oracle, all along
        };
        _history = new RunHistory { Features = features, Nodes = _cluster.Nodes };
        _operators = new Operators(_cluster, _history);
        _faults = new Faults(_cluster, _history, _operators);
        _stagedFaults = new StagedFaults(_cluster, Execute);
        _clients = new GeneratedClients(_cluster, _history, _faults.Proxies);
        _data = new DataFeatures(_cluster, _history, _operators, _faults);
        _procedures = new Procedures(_cluster, _history, _operators, _faults);
        _fatalEntries = new FatalEntries(_cluster, _history, _operators, _faults);
        _majority = new HealthyMajority(_cluster, _history, _faults);
        _elections = new ElectionChecker(_cluster, _faults, _procedures);
        _cluster.Stepped += _elections.Observe;
        _cluster.Stepped += Observe;
        _cluster.Stepped += ObserveConditions;
        _cluster.Stepped += _stagedFaults.Observe;
        _cluster.Store.Writing = (name, file) => ArchiveSteps.CheckUpload(_cluster, _history, name, file);
    }

    public static ClusterSettings SettingsOf(int seed)
    {
        Random random = new(seed);
        return new ClusterSettings
        {
            Seed = seed,
            Nodes = random.Next(4) == 0 ? 5 : 3,
            ElectionTimeout = ElectionTimeout,
            NetworkLatency = TimeSpan.FromMicroseconds(random.Next(2) == 0 ? 300 : 3000),
            LinkDelay = TimeSpan.FromMicroseconds((seed % 7) switch { 1 => 500, 4 => 3000, _ => 0 }),
            SyncLatency = TimeSpan.FromMicroseconds(random.Next(2) == 0 ? 500 : 5000),
            ThreadLatency = TimeSpan.FromMicroseconds(random.Next(2) == 0 ? 50 : 500),
            PreemptionPercent = random.Next(3) * 40,
            BatchesSockets = random.Next(4) > 0,
            WindowBytes = random.Next(2) == 0 ? 4096 : 256 * 1024,
            Options = $"--raft.proxy-response-timeout {ResponseTimeout.TotalMilliseconds:0} --proto-max-bulk-len 1mb "
                + "--raft.connection-timeout 600 --raft.response-timeout 400 --raft.reconnect-interval 30 "
                + $"--raft.scrub-interval {(seed % 2 == 0 ? 100 : 2000)} "
                + "--raft.digest-interval 20 --shutdown-timeout 2 "
                + $"--raft.standalone {(seed % 5 == 0 ? "yes" : "no")} "
                + $"--raft.log-max-file-size {(random.Next(2) == 0 ? "50kb" : "10mb")} "
                + $"--raft.log-auto-min-size 20kb {(seed % 3 == 0 ? "--raft.log-max-file-size auto " : "")}"
                + $"--raft.log-max-cache-size {(random.Next(2) == 0 ? "4kb" : "10mb")} "
                + $"--raft.snapshot-req-max-size {(random.Next(2) == 0 ? "2kb" : "64kb")} "
                + $"--raft.quorum-reads {(random.Next(5) == 0 ? "lease" : "yes")} "
                + (random.Next(4) == 0 ? "--notify-keyspace-events KEA " : "")
                + $"--raft.append-req-max-size {(random.Next(3) == 0 ? "1kb" : "2mb")}",
        };
    }

    public static RunResult Run(ServerSchedule schedule, Action<string>? trace = null)
    {
        using GeneratedRun run = new(schedule.Seed, schedule.Features, trace);
        try
        {
            run.Execute(schedule.Steps);
            HistoryChecker.Check(run._history);
            return new RunResult(run._clients.RequestsSent, run._history.Lateness,
                run._history.Operations.Count(one => one.Reply is null or { Kind: '-' }),
                IsOnlyLate: run._history.Lateness is not null,
                Moves: run._history.Clients.Count(one => one.WasMoved(TimeSpan.Zero, one.ClosedAt ?? default)))
            {
                StagedFaults = run._stagedFaults.Count,
                ExceededLinks = run._faults.Proxies.All.Sum(proxy => proxy.ExceededLinks),
            };
        }
        catch (Exception exception)
        {
            return new RunResult(run._clients.RequestsSent,
                exception as SimulationException ?? new SimulationException("exception", exception.Message, exception));
        }
    }

    public void Dispose()
    {
        if (_cluster.Scheduler.IsStuck)
            return;

        _history.Clients.ForEach(client => client.Close());
        _data.Dispose();
        _cluster.Dispose();
        _clients.Dispose();
    }

    private void Execute(IReadOnlyList<ServerStep> steps)
    {
        Swarm.Prepare(_cluster, _history);
        if (steps is [{ Verb: "archive" } first, ..])
            Execute(first); // the nodes then have the archive from their first start

        _procedures.Form();
        _data.Begin(steps);
        if (_history.Features.HasFlag(Features.Proxy))
            _faults.Proxies.Start();

        _cluster.Scheduler.After(TimeSpan.Zero, null, Monitor);
        _cluster.Scheduler.After(TimeSpan.Zero, null, _fatalEntries.Watch);
        TimeSpan at = TimeSpan.Zero;
        foreach (ServerStep step in steps)
        {
            if (step.Verb == "run")
                at += TimeSpan.FromMicroseconds(long.Parse(step.Words[0], CultureInfo.InvariantCulture));
            else
                _cluster.Scheduler.After(at, null, () => Execute(step));
        }

        _cluster.RunFor(at);
        Settle();
        CheckNoWaiterIsSuspended();
        _history.Clients.ForEach(client => client.Close());
        _cluster.RunFor(CleanUpTime + (2 * MonitorInterval));
        CheckSubscriberCounts();
        ArchiveSteps.CheckAndStop(_cluster, _history);
        CheckLogIsQuiet();
        CheckNoFalseDamage();
        foreach (SimulatedNode node in _cluster.Members)
            CheckNothingRemains(node);

        foreach (SimulatedProxy proxy in _faults.Proxies.All)
            ProxyChecker.CheckIdle(proxy);

        CheckAllServe();
        CheckOptionsAndPasswords();
    }

    /// <summary>An election suspends the waiters. One that its node never confirms would miss every push.</summary>
    private void CheckNoWaiterIsSuspended() => _cluster.RunUntil(() => _cluster.CurrentLeader is { } leader
        && !leader.Server.Context.Databases.Blocked.InArrivalOrder.Any(waiter => waiter.IsSuspended), ReplyDeadline);

    /// <summary>Once clients have left, a node has no connection, subscription or tracking of theirs.</summary>
    private void CheckNothingRemains(SimulatedNode node)
    {
        _cluster.RunFor(MonitorInterval); // CLIENT LIST may cover the group, and so the previous check's client
        using SimulatedClient client = _operators.LogIn(node);
        string info = client.Call("INFO clients"), list = client.Call("CLIENT LIST");
        string[] counts = ["blocked", "tracking", "pubsub", "watching"];
        if (!counts.All(name => info.Contains($"\n{name}_clients:0\r", StringComparison.Ordinal))
            || list.Split(" addr=10.0.0.100:").Length != 2 || !node.Server.Observers.Channels.IsEmpty
            || node.Server.Context.Databases.Blocked.Count > 0)
        {
            throw new SimulationException("leak", $"n{node.Id}: {info} {list}".ReplaceLineEndings(" "));
        }
    }

    /// <summary>Once faults have ended, every node serves writes and reads.</summary>
    private void CheckAllServe()
    {
        foreach (SimulatedNode node in _cluster.Members)
        {
            string name = $"{Workload.General}-last{node.Id}";
            ClientHistory client = _clients.Connect(name, node, proxy: null);
            _clients.Send(name, [new("DEL", name), new("EXISTS", name)]); // DEL also runs beyond maxmemory
            _cluster.RunUntil(() => client.Pending is null || client.Connection.IsClosed);
            if (client.Operations is not [.., { Reply.Kind: ':' }, { Reply.Kind: ':' }])
                throw new SimulationException("no service", $"n{node.Id}: {string.Join("; ", client.Operations)}");
        }
    }

    /// <summary>At rest, the replicated counts are those of the clients that are subscribed.</summary>
    private void CheckSubscriberCounts()
    {
        Channels[] nodes = [.. _cluster.Members.Select(node => node.Server.Observers.Channels)];
        SubscriberCounts counts = SubscriberCounts.Of(_cluster.Leader.Server.Context);
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            foreach (byte[] name in nodes.SelectMany(node => node.NamesOf(kind)).Concat(counts.NamesOf(kind)))
            {
                if (counts.SubscribersOf(kind, name) != nodes.Sum(node => node.SubscribersOf(kind, name)))
                    throw new SimulationException("subscribers", $"the count of {kind} {Request.Quote(name)} is wrong");
            }
        }
    }

    /// <summary>At rest, every node reports the subscribers that the clients know themselves to be.</summary>
    private void CheckSubscribersAreVisible()
    {
        foreach (SimulatedNode node in _cluster.Members)
        {
            using SimulatedClient client = _operators.LogIn(node);
            string reply = client.Call("PUBSUB NUMSUB news");
            int count = _clients.Open.Count(one => one.Subscription?.Name == "subscribe");
            if (reply != $"[news, {count}]")
                throw new SimulationException("subscribers", $"n{node.Id} reports {reply} for {count} subscribers");
        }
    }

    /// <summary>At rest, applications see the same options at every node, and a revoked password at none.</summary>
    private void CheckOptionsAndPasswords()
    {
        HashSet<string> seen = [];
        foreach (SimulatedNode node in _cluster.Members)
        {
            using SimulatedClient client = _operators.LogIn(node);
            seen.Add(client.Call("CONFIG GET notify-keyspace-events timeout"));
            if (_history.Login != Swarm.Login && client.Call(Swarm.Login) == "OK")
                throw new SimulationException("permission", $"n{node.Id} still accepts the old password");
        }

        if (seen.Count > 1)
            throw new SimulationException("options differ", string.Join(" and ", seen));
    }

    /// <summary>
    /// A node that is cut off keeps no client that subscribes, caches or waits, unless a leader may have its pop.
    /// </summary>
    private void CheckContact(ClientHistory client)
    {
        SimulatedNode node = client.Node;
        if (node.KnowsLeader || !node.IsUp || client is { Subscription: null, Pending: null, Cached.Count: 0 }
            || Exemptions.StalledClientOrNode(client, _faults) || Exemptions.PopAwaitsOutcome(client))
        {
            _inContactAt.Remove(client);
        }
        else if (!_inContactAt.TryAdd(client, _cluster.Now) && _cluster.Now - _inContactAt[client] > LeaveDeadline)
        {
            _history.ReportLateness(node, _cluster.Now - LeaveDeadline, _cluster.Now,
                "outage", $"{client.Name} stays at n{node.Id}: {client.Pending}");
        }
    }

    private void ObserveConditions(SimulatedNode node)
    {
        _majority.SampleIfNodesChanged();
        _history.RingOverflows.Observe(node, _cluster.Now);
        _history.LogLimit = Math.Min(_history.LogLimit, node.LogLimit);
        node.Past.Note(
            node.IsLeader ? Condition.Leading : node.KnowsLeader ? Condition.Following : Condition.Leaderless);
        node.Past.Note(Condition.Loading, !node.IsLoaded);
        node.Past.Note(Condition.Installing,
            node.IsInstallingSnapshot || node.ReceivedSnapshots != _receivedSnapshots.GetValueOrDefault(node));
        _receivedSnapshots[node] = node.ReceivedSnapshots;
        node.Past.Note(Condition.ReadOnly, node.Server.Context.State.WriteGuard is { IsReadOnly: true });
        node.Past.Note(Condition.Stopping, node.IsStopping);
        node.Past.Note(Condition.Overloaded, node.Server.Host.Consensus.Backpressure.IsOverdue);
        node.Past.Note(Condition.Held, node.Held is not null);
        node.Past.Note(Condition.Stalled, _faults.IsStalled(node));
        node.Past.Note(Condition.TimeoutDue, _cluster.Now - _disturbedSince >= 0.8 * ResponseTimeout);
        if (node is { IsLeader: true, MayFailOnDisk: true } && !node.Server.Host.Replica.Disk.HasSpaceForChanges(256))
            _cluster.Nodes.ToList().ForEach(member => member.Past.Note(Condition.FullDisk));
        if (node.IsLeader && _history.FirstFullDiskAt is not null)
            NoteSpaceForData(node.Server.Host.Replica.Disk.SpaceForData);

        if (_history.Features.HasFlag(Features.Groups))
            NoteImports(node);

        GroupView group = node.Server.Host.Consensus.Group;
        node.Past.Note(Condition.Waking, node.Process!.Inspect(() => group.Is(NodeCondition.Waking)));
        node.Past.Note(Condition.WritesPaused, node.Server.Parts.Clients.Pause.Kind == PauseKind.Write
            || !node.Server.Host.Consensus.Backpressure.WaitForCapacityAsync().IsCompleted);
        bool isStarting = !node.IsLoaded || !group.IsVersionRaised;
        TimeSpan timeoutAgo = _cluster.Now - ResponseTimeout + TimeSpan.FromMilliseconds(1); // the node's clock rounds
        node.Past.Note(Condition.OverdueAtStart, isStarting && node.Process!.StartedAt <= timeoutAgo
            && node.Past.HasHeldSince(Condition.Unhealthy, timeoutAgo));
        if (!group.Is(NodeCondition.Expired))
            return;

        // A node sends its clients away only when it or the cluster has been disturbed for twice the timeout.
        node.Past.Note(Condition.Expired);
        TimeSpan latest = _cluster.Now - (1.8 * ResponseTimeout);
        if (_history.Clients.Count > 0 && _disturbedSince > latest
            && !node.Past.HasHeldSince(Condition.Unhealthy, latest))
        {
            throw new SimulationException("outage", $"n{node.Id} sends its clients away too early");
        }
    }

    private void NoteImports(SimulatedNode node)
    {
        ShardTable? table = ShardState.Of(node.Server.Context).Table;
        SlotRange[] imports = [.. table?.Own.Ranges.Where(range => range.Role == SlotRole.Importing) ?? []];
        node.Past.Note(Condition.NewSlots, !imports.SequenceEqual(_imports.GetValueOrDefault(node, [])));
        _imports[node] = imports;
    }

    private void NoteSpaceForData(long bytes)
    {
        if (_history.SpaceForData is not [.., var last] || last.Bytes != bytes)
            _history.SpaceForData.Add((_cluster.Now, bytes));
    }

    private void CheckNoFalseDamage()
    {
        foreach (SimulatedNode node in _cluster.Nodes.Where(node => !node.Damage.HasOccurred && !node.MayFailOnDisk))
        {
            if (node.Warnings.Find(line => line.Contains("is damaged", StringComparison.Ordinal)
                && !Exemptions.BackupOfDamagedNode(line, _history)) is { } warning)
            {
                throw new SimulationException("false damage", $"n{node.Id}: {warning}");
            }
        }
    }

    private void Execute(ServerStep step)
    {
        if (step.Verb != "send" && _cluster.Settings.Trace is not null)
            _cluster.Trace(step.ToString());

        if (step.Verb == "heal")
            _stagedFaults.Heal();

        switch (step.Verb)
        {
            case "at":
                _stagedFaults.Add(step.Words);
                break;
            case "send":
                _clients.Send(step.Words[0], step.Requests);
                break;
            case "connect":
                _clients.Connect(step.Words[0], _faults.NodeOf(step.Words[1]));
                break;
            case "archive" or "backups" or "source" or "groups" or "replica":
                _data.Execute(step);
                break;
            case "procedure":
                _procedures.Add(step.Words[0], step.Words[1]);
                break;
            case "upgrade":
                _cluster.VersionLimit = Math.Min(_cluster.VersionLimit + 1, GroupVersion.Newest);
                break;
            case "about":
                _operators.SendAbout(
                    _clients.Find(step.Words[0]), _faults.NodeOf(step.Words[1]), string.Join(' ', step.Words[2..]));
                break;
            case "close":
                _clients.Find(step.Words[0])?.Close();
                break;
            case "abort":
                _clients.Find(step.Words[0])?.Connection.Socket?.Reset(TimeSpan.Zero);
                _clients.Find(step.Words[0])?.Close();
                break;
            case "stop-reading" or "resume-reading":
                _clients.Find(step.Words[0])?.PauseReading(step.Verb == "stop-reading");
                break;
            case "allow-elections":
                if (_cluster.Now - _disturbedAt > 3 * ElectionTimeout)
                    _elections.Allow(int.Parse(step.Words[0], CultureInfo.InvariantCulture));

                break;
            default:
                _elections.OnStep(step);
                _faults.Execute(step);
                _majority.Sample();
                break;
        }
    }

    /// <summary>Ends all faults, and lets time pass until only blocked commands are unanswered.</summary>
    private void Settle()
    {
        _cluster.Scheduler.Invoke(() =>
        {
            _elections.EndLimit();
            _stagedFaults.Heal();
            _faults.Heal();
            _cluster.VersionLimit = GroupVersion.Newest;
            foreach (ClientHistory client in _clients.Open)
                client.PauseReading(false);
        });
        _data.Finish();
        if (_faults.Proxies.All.Count > 0)
            _cluster.RunFor(ProxyChecker.LongestPause); // until they have resent the calls that block

        TimeSpan deadline = _cluster.Now + SimulatedCluster.DefaultLimit;
        long committed;
        do
        {
            if (_cluster.Now > deadline)
            {
                throw new SimulationException("no rest", _procedures.Current is { } procedure
                    ? $"the procedure {procedure} does not end"
                    : $"the log still grows, has no leader or is not repaired, at {_history.Log.Count}");
            }

            committed = _history.Log.Count;
            _cluster.Scheduler.Invoke(() => _cluster.Nodes.ToList().ForEach(node => node.Start()));
            _cluster.RunFor(3 * ElectionTimeout);
        }
        while (_history.Log.Count > committed || _cluster.Now - _disturbedAt < 3 * ElectionTimeout
            || _procedures.Current is not null || _fatalEntries.IsActive
            || _cluster.Members.Any(node => node.AppliedIndex < committed || node.Damage.IsPresent)
            || _clients.Open.Any(client => client.Pending is { MayBlockForever: false }));

        CheckSubscriberCounts();
        CheckSubscribersAreVisible();
        _history.SettledIndex = committed;
        _history.OpenWhenSettled.AddRange(_clients.Open);
        foreach (ClientHistory client in _history.OpenWhenSettled)
            client.Connection.Received = static _ => { };

        foreach (SimulatedNode node in _cluster.Members)
            _history.Digests.Add((node.AppliedIndex, node.Id, StateDigest.Of(node.Server.Context)));
    }

    /// <summary>Without clients, only the expiry of keys makes entries.</summary>
    private void CheckLogIsQuiet()
    {
        const int mostTicks = 20;
        (int before, bool hadPreferredLeader) = (_history.Log.Count, HasPreferredLeader());
        _cluster.RunFor(3 * ElectionTimeout);

        // The preferred leader's probation may end at any time. The log must be quiet once it has taken over.
        if (!hadPreferredLeader && HasPreferredLeader())
        {
            _cluster.RunFor(3 * ElectionTimeout);
            before = _history.Log.Count;
            _cluster.RunFor(3 * ElectionTimeout);
        }

        List<LogEntry> added = _history.Log[before..];
        if (added.Count > mostTicks || added.Exists(entry =>
            entry.Type != EntryType.Application || OracleEngine.PayloadOf(entry)[0] != EntryPayload.Tick))
        {
            throw new SimulationException("no rest", $"{added.Count} entries after {before}, without any client");
        }

        bool HasPreferredLeader() => _cluster.CurrentLeader is { } leader && _cluster.Settings.Options.Contains(
            $"--raft.preferred-leader {leader.Address}", StringComparison.Ordinal);
    }

    /// <summary>After each event: copies newly committed entries, and samples the node's state.</summary>
    private void Observe(SimulatedNode node)
    {
        RaftHost host = node.Server.Host;
        StateDigests digests = host.Replica.Digests;
        if (digests.DivergedAt is not null || digests.Latest?.Differing.Count > 0)
            throw new SimulationException("digests", $"node {node.Id} sees states differ: {digests.Latest}");

        if (host.Consensus.Read(static (server, _) => server.Cursors.Committed, 0L) is long committed
            && committed > _history.Log.Count)
        {
            CopyEntries(host, committed);
            _fatalEntries.OnCommitted();
        }

        // A node can apply entries before its log has synced them, so its snapshot may make them durable first.
        long durable = Math.Max(host.Startup.Files?.Log?.Durable.Index ?? 0, host.Replica.Snapshots.Latest.Last.Index);
        List<TimeSpan> synced = CollectionsMarshal.GetValueRefOrAddDefault(_history.SyncTimes, node, out _) ??= [];
        while (synced.Count < durable)
            synced.Add(_cluster.Now);

        if (node is { IsLoaded: true, Damage.HasOccurred: false }
            && host.Replica.Snapshots.Latest is { Last.Index: > 0 } snapshot && _seenSnapshots.Add(snapshot))
        {
            _history.Snapshots.Add((node.Id, node.ReadSnapshot()));
        }

        if (node.ClockSkew != TimeSpan.Zero && (node.IsLeader || node.ClockSkew.Duration().TotalSeconds >= 0.2))
        {
            // Followers' clocks count only if they differ so much that a majority of them corrects the leader's.
            long skew = (long)node.ClockSkew.TotalMilliseconds;
            _history.LeaderSkew = (Math.Min(_history.LeaderSkew.Least, skew), Math.Max(_history.LeaderSkew.Most, skew));
        }

        (Node?, long, long) sample = (node.Server, host.Snapshots.ReceivedCount, node.AppliedIndex / DigestInterval);
        if (sample != _sampled.GetValueOrDefault(node.Id) && node.AppliedIndex > 0
            && node.HasComparableState)
        {
            _sampled[node.Id] = sample;
            _history.Digests.Add((node.AppliedIndex, node.Id, StateDigest.Of(node.Server.Context)));
        }
    }

    private void CopyEntries(RaftHost host, long committed)
    {
        List<LogEntry> log = _history.Log;
        while (log.Count < committed)
        {
            int missing = (int)(committed - log.Count);
            foreach (LogEntry entry in host.Startup.Files!.Log!.Slice(log.Count + 1, missing, long.MaxValue).Span)
            {
                byte[] payload = entry.Payload.ToArray();
                log.Add(entry with { Payload = payload });
                _history.CommitTimes.Add(_cluster.Now);
                if (entry.Type == EntryType.Configuration)
                    _history.Configuration = ClusterConfiguration.Decode(payload);

                if (_cluster.Settings.Trace is not null)
                    _cluster.Trace($"commit {entry.Id} at {entry.Time} {entry.Type} {Request.Quote(payload)}");
            }
        }
    }

    /// <summary>Enforces the deadline of requests, and notes when the cluster has been healthy for a while.</summary>
    private void Monitor()
    {
        TimeSpan now = _cluster.Now;
        SimulatedNode? leader = _cluster.CurrentLeader;
        if (_faults.IsAnyActive || leader?.Term != _term || _cluster.Members.Any(node => node.IsStopping)
            || leader.Server.Host.Consensus.Group.Status?.Peers.Any(peer => peer.State == PeerState.Snapshot) == true
            || _cluster.Members.Any(node => !node.IsLoaded || !node.KnowsLeader
                || (node != leader && !node.Server.Host.Consensus.Mesh.IsConnected(leader.MemberId)))
            || Exemptions.LinkBacklog(_cluster.Network))
        {
            if (now - _disturbedAt > ElectionTimeout)
                _disturbedSince = now - MonitorInterval;

            (_disturbedAt, _term) = (now, leader?.Term ?? 0);
        }

        if (now - _disturbedAt > CleanUpTime)
            _history.Checkpoints.Add((_history.Log.Count, now - CleanUpTime));

        _majority.Sample();
        foreach (SimulatedNode node in _cluster.Nodes)
            node.Past.Note(Condition.Fault, _procedures.Current is not null, 2 * ElectionTimeout);

        _faults.Proxies.Sample(MonitorInterval);
        foreach (ClientHistory client in _clients.Open.Where(client => client.Proxy is not null))
            ProxyChecker.CheckPause(client, _history, now);

        foreach (ClientHistory client in _clients.Open.Where(client => client.Proxy is null))
        {
            CheckContact(client);
            if (client.Pending is not { MayBlockForever: false } pending
                || Exemptions.StalledClientOrNode(client, _faults))
            {
                client.ProgressAt = now;
                continue;
            }

            TimeSpan waited = now - (client.ProgressAt > pending.Sent.Time ? client.ProgressAt : pending.Sent.Time);
            if (waited > ServiceDeadline)
                ServiceChecker.CheckUnserved(pending, _history, now - ServiceDeadline, now);

            if (waited > ServiceDeadline && _disturbedAt == now && Exemptions.PopAwaitsOutcome(client))
            {
                client.ProgressAt = now;
            }
            else if (waited > ReplyDeadline)
            {
                _history.ReportLateness(client.Node, now - ServiceDeadline, now,
                    "no reply", $"{pending} at {now.TotalMilliseconds:0} ms");
            }
        }

        _cluster.Scheduler.After(MonitorInterval, null, Monitor);
    }
}
