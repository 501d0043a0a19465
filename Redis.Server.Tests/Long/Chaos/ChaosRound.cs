using System.Collections.Concurrent;
using System.Text;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Chaos.Workloads;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// One round of a chaos test. Clients run while faults are injected. Then the faults are healed, the clients stop, and
/// the round checks their histories, that no data is lost, and that all nodes have the same data.
/// </summary>
internal sealed class ChaosRound(ChaosGroups groups, int seed, string name, Tally tally, bool clocksAgree)
{
    private const int Clients = 8;
    private const int TriesToBeEqual = 60;

    // Time is counted in polls, so that a stall of the whole machine, which also stops the clients, counts as only one.
    private const int PollMilliseconds = 50;

    // A node that reaches a majority again has this long to find the leader, from the next acknowledged write.
    private const int RecoveryPolls = 2000 / PollMilliseconds;

    // A healthy majority may be silent for two elections, of up to 2 s each, and as long again for a stalled process.
    // The simulator's ServiceChecker has the exact bound.
    private const int MostSilentPolls = 6000 / PollMilliseconds;

    // Expected rejections: redirects that the client asked for, and full disks, which another leader would not fix.
    private static readonly string[] ExpectedRejections = ["MOVED ", "MISCONF "];

    private readonly Journal _journal = new(Journal.Now);
    private readonly ConcurrentQueue<Anomaly> _endings = [];
    private readonly Queue<long> _lastDoneAtPolls = [];

    // Nodes have had the time to recover from all faults that ended before this moment.
    private long _recoveredUpTo = Journal.Now;
    private long _fullAt;
    private long _silentSince;
    private int _silentPolls;

    public Journal Journal => _journal;

    /// <summary>Whether clients flush groups, in which case only a workload that expects this can run.</summary>
    public bool Flushes { get; init; }

    /// <summary>Restores the groups to the start of the round after the checks; null for no restore.</summary>
    public DisasterRecovery? Disasters { get; init; }

    /// <summary>The file that holds the history of a failed round.</summary>
    public string? SavedAs { get; private set; }

    /// <summary>How often slots have moved.</summary>
    public int Moves { get; private set; }

    /// <summary>Returns the anomalies found, and saves the history if there are any.</summary>
    public async Task<IReadOnlyList<Anomaly>> RunAsync(Func<Task> goWrong)
    {
        // Each workload has its own slot, so that its multi-key operations stay in one group.
        string[] prefixes = [.. Enumerable.Range(0, 7).Select(number => $"{{{name}.{number}}}:")];
        Workload[] workloads = Flushes ? [.. prefixes[..3].Select(one => new FlushWorkload(one, _journal, tally))] :
        [
            new RegisterWorkload(prefixes[0], _journal, tally), new CounterWorkload(prefixes[1], _journal, tally),
            new ListAppendWorkload(prefixes[2], _journal, tally), new PipelineWorkload(prefixes[3], _journal, tally),
            new ConsumerGroupWorkload(prefixes[4], _journal, tally),
            .. groups.Groups.Count > 1 ? (Workload[])[new LargeValueWorkload(prefixes[5], _journal, tally)] : [],
            // last, and its slot never moves, because each group has its own clock
            new TimeWorkload(prefixes[6], _journal, tally, clocksAgree),
        ];
        SlotMover mover = new(groups, [.. prefixes[..^1].Select(prefix => KeySlot.Of(Encoding.ASCII.GetBytes(prefix)))],
            new Random(seed), _journal);
        foreach (ChaosCluster group in groups.Groups)
            group.Journal = _journal;

        List<Anomaly> found = [];
        try
        {
            if (Disasters is not null)
                await Disasters.SaveAsync();
            await WorkAsync(workloads, mover, goWrong);
            foreach (ChaosCluster group in groups.Groups)
                await HealAsync(group);
            if (groups.Groups.Count > 1)
            {
                await mover.FinishAsync();
                await Administrator.AgreedAsync(groups);
            }

            Moves = mover.Moves;
            foreach (Workload workload in workloads)
                await workload.FinishAsync(await groups.OwnerAsync(workload.Prefix));
            foreach (ChaosCluster group in groups.Groups)
                found.AddRange(await CompareNodesAsync(group));
            if (Disasters is not null)
                found.AddRange(await Disasters.RestoreAsync());
        }
        catch (Exception exception) when (exception is TimeoutException or InvalidOperationException)
        {
            found.Add(new Anomaly("unavailable", exception.ToString()));
        }

        found.AddRange(_endings);
        found.AddRange(workloads.SelectMany(workload => workload.Check()));
        if (found.Count > 0)
            SavedAs = _journal.Save(name, found.Select(anomaly => $"{anomaly}").Prepend($"seed {seed}"));
        return found;
    }

    private async Task WorkAsync(Workload[] workloads, SlotMover mover, Func<Task> goWrong)
    {
        using CancellationTokenSource stop = new();
        tally.Begin();
        foreach (ChaosCluster group in groups.Groups)
            group.Network.ClientDropped = number => NoteDropped(group, number);

        Task[] operators = groups.Groups.Count == 1 ? []
            : [mover.RunAsync(stop.Token), new Administrator(groups, new Random(seed), _journal).RunAsync(stop.Token)];
        Task[] running = [WatchAsync(stop.Token), .. operators,
            .. Enumerable.Range(0, Clients)
                .Select(number => Task.Run(() => ClientAsync(workloads, number, stop.Token)))];
        try
        {
            await goWrong();
        }
        finally
        {
            foreach (ChaosCluster group in groups.Groups)
            {
                group.Network.ClientDropped = null;
                group.Network.Heal();
            }

            await stop.CancelAsync();
            await Task.WhenAll(running);
        }
    }

    private async Task ClientAsync(Workload[] workloads, int number, CancellationToken stop)
    {
        Random random = new((seed * Clients) + number);
        using ChaosClient client = new(groups, random, number, NoteRefused);
        while (!stop.IsCancellationRequested)
        {
            await workloads[random.Next(workloads.Length)].StepAsync(client);
            await Task.Delay(random.Next(2, 20), CancellationToken.None);
        }
    }

    /// <summary>
    /// Called when a node closes a client's connection, which only a stopping or unhealthy node may do. With several
    /// groups, a request may pass through a node of another group, and through a second one while its slot moves; the
    /// failure of either can close the connection.
    /// </summary>
    private void NoteDropped(ChaosCluster group, int number)
    {
        bool isWell = group.Nodes.FirstOrDefault(node => node.Number == number) is { } node && HasBeenWell(group, node)
            && (groups.Groups.Count == 1 || groups.Groups.All(HasBeenWhole));
        _journal.Note($"node {number} ends a client's connection{(isWell ? ", and is well" : "")}");
        if (isWell)
            _endings.Enqueue(new Anomaly("connection ended", $"node {number} lives, reaches a majority and has ended a client's connection {_journal.Age:0.0000} s after the round began"));
    }

    /// <summary>Whether a node has been healthy for long enough to have found a leader.</summary>
    private bool HasBeenWell(ChaosCluster group, ChaosNode node) =>
        group.IsHealthy(node) && node.HealthySince > 0 && node.HealthySince < Volatile.Read(ref _recoveredUpTo);

    /// <summary>Whether no node of a group, and no connection to it from another group, has recently failed.</summary>
    private bool HasBeenWhole(ChaosCluster group) => group.Nodes.All(node => HasBeenWell(group, node))
        && Math.Max(group.LastRemoval, group.Network.LastResetOfClients) < Volatile.Read(ref _recoveredUpTo);

    /// <summary>A node that proxies requests must not reject any because of an election.</summary>
    private void NoteRefused(int port, string refusal)
    {
        if (refusal.Contains("MISCONF ", StringComparison.Ordinal))
            Volatile.Write(ref _fullAt, Journal.Now);

        if (groups.Groups is [var group]
            && !Array.Exists(ExpectedRejections, word => refusal.Contains(word, StringComparison.Ordinal))
            && group.Nodes.FirstOrDefault(node => node.Proxy.Port == port) is { ProxiesRequests: true } node
            && HasBeenWell(group, node))
        {
            _endings.Enqueue(new Anomaly("refused", $"node {node.Number} lives, reaches a majority and answers '{refusal}' {_journal.Age:0.0000} s after the round began"));
        }
    }

    /// <summary>Detects processes that exit unexpectedly, and tracks which nodes are healthy.</summary>
    private async Task WatchAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            foreach (ChaosCluster group in groups.Groups)
            {
                foreach (ChaosNode node in group.Members)
                {
                    node.HealthySince = !group.IsHealthy(node) ? 0
                        : node.HealthySince > 0 ? node.HealthySince : Journal.Now;
                }
            }

            _lastDoneAtPolls.Enqueue(tally.LastDone);
            if (_lastDoneAtPolls.Count > RecoveryPolls)
                Volatile.Write(ref _recoveredUpTo, _lastDoneAtPolls.Dequeue());

            LookForSilence();
            foreach (ChaosNode node in groups.Groups.SelectMany(group => group.Nodes)
                .Where(node => node.HasFailed))
            {
                node.MayBeDown = true;
                _endings.Enqueue(
                    new Anomaly("crash", $"node {node.Number} ended with code {node.Server.Process.ExitCode}:\n{node.Server.Output}"));
            }

            await Task.Delay(PollMilliseconds, CancellationToken.None);
        }
    }

    /// <summary>Checks that writes are still being acknowledged, unless a fault explains the stall.</summary>
    private void LookForSilence()
    {
        if (groups.Groups is not [var group])
            return;

        IReadOnlyList<ChaosNode> members = group.Members;
        long[] well = [.. members.Select(node => node.HealthySince == 0 ? long.MaxValue : node.HealthySince).Order()];
        long since = new[] { well[members.Count / 2], tally.LastDone, Volatile.Read(ref _fullAt) }.Max();
        _silentPolls = since == _silentSince && since < Journal.Now ? _silentPolls + 1 : 0;
        _silentSince = since;
        if (_silentPolls == MostSilentPolls)
            _endings.Enqueue(new Anomaly("silence", $"a majority is well and acknowledges nothing, {_journal.Age:0.0000} s after the round began"));
    }

    private static async Task HealAsync(ChaosCluster cluster)
    {
        foreach (ChaosNode node in cluster.Members)
        {
            node.Resume();
            if (!node.Server.IsRunning)
                await node.StartAsync();
        }

        await cluster.RemoveStraysAsync();
        await cluster.SettledAsync();
    }

    /// <summary>
    /// Keys still expire, through entries that nodes apply at different times, so wait until the nodes converge.
    /// </summary>
    private static async Task<IReadOnlyList<Anomaly>> CompareNodesAsync(ChaosCluster cluster)
    {
        string[] digests = [];
        for (int tries = 0; tries < TriesToBeEqual; tries++)
        {
            await cluster.SettledAsync();
            digests = await Task.WhenAll(cluster.Members.Select(node => node.Server.AskAsync("RAFT.DEBUG", "DIGEST")));
            if (digests.Distinct().Count() == 1 && digests[0].Length == "+".Length + 40)
                return [];
            await Task.Delay(100);
        }

        return [new Anomaly("nodes that differ", string.Join(' ', digests))];
    }
}
