namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Episodes of a schedule in which one client's requests span a fault. Independent traffic and faults rarely meet so
/// closely. Nodes, requests and timing are still drawn from the seed.
/// </summary>
/// <param name="random">Of the schedule.</param>
/// <param name="settings">Of its cluster.</param>
/// <param name="add">Appends a step, given as text.</param>
internal sealed class Races(Random random, ClusterSettings settings, Action<string> add)
{
    private const int Millisecond = 1000;
    private const string Client = "g0", Other = "g00";

    // Values and markers differ from those of the workload.
    private int _counter = 1_000_000;

    private int RoundTrip =>
        (int)(2 * (settings.NetworkLatency + settings.LinkDelay) + settings.SyncLatency).TotalMicroseconds;

    private int Election => (int)settings.ElectionTimeout.TotalMicroseconds;

    /// <summary>
    /// A follower's requests reach the leader, but what the leader sends arrives only as a snapshot. Meanwhile its client
    /// watches a key, pipelines reads between writes, or leaves more replies unread than the node buffers.
    /// </summary>
    /// <param name="valueBytes">The length of each unread reply. The nodes must have the memory for it.</param>
    public void SnapshotUnderClient(int valueBytes)
    {
        string follower = $"f{random.Next(settings.Nodes - 1) + 1}", key = $"p{++_counter}";
        bool readsSlowly = settings.WindowBytes > 64 * 1024 && random.Next(4) == 0;
        Connect(follower);
        add($"connect {Other} leader");
        Send(Client, $"WATCH {key}");
        if (readsSlowly)
        {
            Send(Client, $"SETRANGE big {valueBytes} v");
            add($"run {10 * RoundTrip}");
            add($"stop-reading {Client}");
            Send(Client, [.. Enumerable.Repeat("GET big", 42)]);
            add($"stall-loading {follower}");
        }

        add($"run {10 * RoundTrip}");
        add($"hold leader {follower}");
        if (random.Next(2) == 0)
            Send(Client, Write(), "GET w1", Write());

        Send(Other, $"SET {key} v", random.Next(4) > 0 ? $"DEL {key}" : Write());
        add($"run {5 * RoundTrip}");
        add("compact leader");
        add($"run {Election / 4}");
        add($"reset leader {follower}");
        add($"reconnect {follower}");
        add($"run {Election}");
        add($"resume-reading {Client}");
        Send(Client, Transaction(Write()));
        add($"run {(readsSlowly ? 5 : 1) * Election}");
        Send(Other, "DEL big");
    }

    /// <summary>Writes enter the log just before an EXEC, unseen by its node, while a node takes a snapshot.</summary>
    public void WritesBeforeExec()
    {
        Connect($"{random.Next(settings.Nodes) + 1}");
        add($"connect {Other} leader");
        for (int round = 0; round < 8; round++)
        {
            string key = $"{{w1}}{++_counter}";
            Send(Client, random.Next(2) == 0 ? $"SET {key} v" : Write(), $"WATCH {key}");
            add($"run {6 * RoundTrip}");
            string[] changes = [Write(), Write(), $"DEL {key}", $"APPEND {key} v", $"PEXPIRE {key} 1"];
            Send(random.Next(2) == 0 ? Client : Other,
                [changes[random.Next(changes.Length)], .. Enumerable.Range(0, random.Next(6)).Select(_ => Write())]);
            Send(Client, "MULTI", $"EXISTS {EntryKeys.MarkerPrefix}{++_counter}{{w1}}", Write(), "EXEC");
            add($"run {random.Next(2 * RoundTrip)}");
            if (random.Next(4) == 0)
                add($"compact {random.Next(settings.Nodes) + 1}");

            add($"run {6 * RoundTrip}");
        }
    }

    /// <summary>The leader is cut off while a read waits for an entry of its own, with writes after it.</summary>
    public void ReadThatNeedsAnEntry()
    {
        Connect("leader");
        Send(Client, $"PFADD hl e{++_counter}", $"SET x1 v{_counter} PX {(3 * RoundTrip / Millisecond) + 1}");
        add($"run {3 * RoundTrip}");
        string read = random.Next(3) > 0 ? "PFCOUNT hl" : "GET x1";
        Send(Client, random.Next(2) == 0 ? [read] : [read, Write()]);
        add($"run {random.Next(2 * RoundTrip)}");
        add("isolate leader");
        Send(Client, $"INCRBY n1 {++_counter}", $"INCRBY n2 {_counter}");
        add($"run {3 * Election}");
    }

    /// <summary>
    /// The leader gets a follower's write but not its acknowledgement, while the other follower's disk is slow. A
    /// client of another node then reads what only the first follower may know to be committed.
    /// </summary>
    public void CommitAtFollower()
    {
        Connect("f1");
        add($"connect {Other} {(random.Next(2) == 0 ? "leader" : "f2")}");
        add($"run {5 * RoundTrip}");
        add($"slow-disk f1 {(2 * RoundTrip / Millisecond) + 1}");
        add($"slow-disk f2 {Election / 2 / Millisecond}");
        Send(Client, Write());
        add($"run {RoundTrip}");
        add("hold f1 leader");
        add($"run {6 * RoundTrip}");
        if (random.Next(4) == 0)
            add("crash leader Lost");

        Send(Other, "GET w1");
        add($"run {Election}");
    }

    /// <summary>A client blocks, and then leaves or runs into its deadline while there is no majority.</summary>
    public void WaitWithoutMajority()
    {
        Connect($"{random.Next(settings.Nodes) + 1}");
        Send(Client, $"BLPOP idle{++_counter} 0");
        add($"run {random.Next(4 * RoundTrip)}");
        for (int node = 1; node <= settings.Nodes; node++)
            add($"isolate {node}");

        add($"run {random.Next(2, 10) * Election}");
        if (random.Next(2) == 0)
            add($"close {Client}");
    }

    /// <summary>Requests that differ little from an earlier one with the same token, or that fail in a transaction.</summary>
    public void NearMisses()
    {
        const string script = "\"return 'unique' .. redis.call('incr', KEYS[1])\" 1 unique";
        string token = $"RAFT.ONCE k{++_counter}", padding = new('x', random.Next(2) * 20_000);
        bool isOtherUser = random.Next(2) == 0;
        string second = isOtherUser ? $"{Workload.Restricted}0" : Other;
        Connect("leader");
        add($"connect {second} {random.Next(settings.Nodes) + 1}");
        Send(Client, $"{token} EVAL {script} {padding}a{padding}");
        add($"run {20 * RoundTrip}");
        Send(second, $"{token} EVAL {script} {padding}{(isOtherUser ? 'a' : 'b')}{padding}");
        Send(Client, random.Next(2) == 0
            ? Transaction($"EVAL_RO \"retur {_counter}\" 0")
            : Transaction($"RAFT.ONCE k{++_counter}", $"ACL SETUSER {Workload.RestrictedUser} <unknown{_counter}"));
        add($"run {20 * RoundTrip}");
    }

    /// <summary>Jobs are pushed while workers leave, or their node stops or fails.</summary>
    public void JobsOfDepartingWorkers()
    {
        string node = $"{random.Next(settings.Nodes) + 1}", queue = $"{JobChecker.QueuePrefix}{++_counter}";
        string[] workers = [.. Enumerable.Range(1, 4).Select(number => $"{Client}{number}")];
        Connect($"{random.Next(settings.Nodes) + 1}");
        add($"run {(int)GeneratedRun.ResponseTimeout.TotalMicroseconds}");
        foreach (string worker in workers)
        {
            add($"connect {worker} {(worker == workers[^1] ? "leader" : node)}");
            Send(worker, [.. Enumerable.Range(0, 4).Select(_ => random.Next(4) switch
            {
                0 => $"LMPOP 2 {queue} idle{++_counter} LEFT",
                1 => $"BLMPOP 0 2 {queue} idle{++_counter} RIGHT COUNT 2",
                _ => $"BLPOP {queue} idle{++_counter} 0",
            })]);
        }

        string[] departures =
            [$"stop {node}", $"stop {node}", $"crash {node} Lost", $"isolate {node}", $"close {workers[0]}"];
        for (int push = 0, departsAt = random.Next(8); push < 12; push++)
        {
            add($"run {random.Next(2 * RoundTrip)}");
            if (push == departsAt)
                add(departures[random.Next(departures.Length)]);

            Send(Client, $"RPUSH {queue} job{++_counter}");
        }

        add($"compact {random.Next(settings.Nodes) + 1}");
        add($"run {4 * Election}");
    }

    /// <summary>Workers pop just as the majority goes away, for longer than every timeout.</summary>
    public void JobsThroughOutage()
    {
        string node = $"{random.Next(settings.Nodes) + 1}", queue = $"{JobChecker.QueuePrefix}{++_counter}";
        Connect("leader");
        for (int push = random.Next(6); push > 0; push--)
            Send(Client, $"RPUSH {queue} job{++_counter}");

        add($"run {10 * RoundTrip}");
        for (int worker = 1, outageAt = random.Next(1, 5); worker <= 4; worker++)
        {
            for (int other = 1; other <= settings.Nodes && worker == outageAt; other++)
                add($"isolate {other}");

            add($"connect {Client}{worker} {(random.Next(2) == 0 ? "leader" : node)}");
            Send($"{Client}{worker}", Pop(queue));
            Send(Client, $"RPUSH {queue} job{++_counter}");
            add($"run {random.Next(2 * RoundTrip)}");
        }

        Send(Client, "WAIT 1 10", "WAITAOF 1 1 10"); // the pushes may be in doubt
        add($"run {random.Next(15, 35) * Election}");
    }

    /// <summary>A node's pops commit without its knowledge, and it gets their entries in a snapshot.</summary>
    public void JobsInSnapshot()
    {
        int node = random.Next(settings.Nodes) + 1;
        int[] others = [.. Enumerable.Range(1, settings.Nodes).Where(other => other != node)];
        string queue = $"{JobChecker.QueuePrefix}{++_counter}";
        Connect($"{others[0]}");
        for (int worker = 1; worker <= 3; worker++)
        {
            add($"connect {Client}{worker} {node}");
            Send(Client, $"RPUSH {queue} job{++_counter}");
        }

        add($"run {10 * RoundTrip}");
        Array.ForEach(others, other => add($"cut {other} {node}"));
        for (int worker = 1; worker <= 3; worker++)
            Send($"{Client}{worker}", Pop(queue));

        add($"run {2 * RoundTrip}");
        add($"isolate {node}");
        add($"run {5 * Election}");
        Send(Client, Write());
        add($"run {10 * RoundTrip}");
        Array.ForEach(others, other => add($"compact {other}"));
        add($"run {Election}");
        Array.ForEach(others, other => add($"reset {other} {node}")); // drops the entries under way
    }

    /// <summary>A message follows a subscription at one node, where both may wait for a pause or a leader.</summary>
    public void PublishAfterSubscribe()
    {
        string node = $"{random.Next(settings.Nodes) + 1}";
        Connect(node);
        add($"run {10 * RoundTrip}");
        string[] delays =
            ["heal", "heal", $"inspect {node} CLIENT PAUSE 50 ALL", "isolate leader", $"delay {node} leader 40"];
        add(delays[random.Next(delays.Length)]);
        add($"run {random.Next(3) switch { 0 => 0, 1 => 2 * RoundTrip, _ => random.Next(2 * Election) }}");
        for (int subscriber = 0; subscriber < 4; subscriber++)
        {
            add($"connect {Workload.Subscriber}0{subscriber + 1} {node}");
            add($"run {random.Next(RoundTrip / 2)}");
            Send(Client, $"PUBLISH news m{++_counter}", $"SPUBLISH news m{_counter}");
        }

        CallsOverSharedSubscriber();
        add($"run {2 * Election}");
    }

    /// <summary>A value takes seconds to cross narrow links, while other clients read and subscribe.</summary>
    public void LargeValueOnNarrowLinks()
    {
        int rate = 20_000 << random.Next(3);
        Connect(random.Next(2) == 0 ? "leader" : "f1");
        add($"connect {Other} {random.Next(settings.Nodes) + 1}");
        for (int follower = 1; follower < settings.Nodes; follower++)
            add(random.Next(5) > 0 ? $"throttle leader f{follower} {rate}" : $"throttle f{follower} leader {rate}");

        if (random.Next(3) == 0)
            add($"throttle-disk {(random.Next(2) == 0 ? "leader" : "f1")} {rate << random.Next(4)}");

        Send(Client, $"SET lv {++_counter}{new string('v', random.Next(rate, 2 * rate))}");
        add($"run {random.Next(Election)}");
        add($"connect {Workload.Subscriber}01 f1");
        for (int read = 0; read < 10; read++)
        {
            Send(Other, random.Next(2) == 0 ? "GET w1" : "STRLEN lv");
            add($"run {Election}");
        }
    }

    /// <summary>
    /// A leader is replaced without learning of it, while the replies to its last heartbeats are under way. Clients
    /// read from it, and from a follower that it still reaches, after its successor has acknowledged a write.
    /// </summary>
    public void ReadsAtDeposedLeader()
    {
        string[] readers = [Client, $"{Client}1", $"{Client}2"];
        bool keepsFollower = settings.Nodes > 3 && random.Next(2) == 0;
        Connect("leader");
        add($"connect {readers[1]} leader");
        add($"connect {readers[2]} {(keepsFollower ? "f4" : "leader")}");
        add($"connect {Other} f1");
        add($"run {5 * RoundTrip}");
        for (int follower = 1; follower < (keepsFollower ? 4 : settings.Nodes); follower++)
            add($"hold f{follower} leader");

        for (int early = random.Next(3); early > 0; early--)
        {
            Send(readers[random.Next(readers.Length)], Read());
            add($"run {RoundTrip}");
        }

        add(keepsFollower ? "isolate leader f4" : "isolate leader");
        bool isPaused = random.Next(4) == 0;
        add(isPaused ? "pause leader" : "command f1 RAFT.TIMEOUT_NOW");
        add($"run {(isPaused ? 3 * Election : 3 * RoundTrip)}");
        Send(Other, Write());
        add($"run {3 * RoundTrip}");
        foreach (string reader in readers)
            Send(reader, Read());

        add($"run {RoundTrip}");
        add("heal");
        add($"run {Election}");
    }

    /// <summary>
    /// Writes come faster than the followers' disks take them, for longer than the archive's interval, so the leader
    /// always has entries that are not committed. Then it may be replaced, and these entries with it.
    /// </summary>
    public void UncommittedEntries()
    {
        Connect("leader");
        add($"connect {Other} {random.Next(settings.Nodes) + 1}");
        add($"run {5 * RoundTrip}");
        for (int follower = 1; follower < settings.Nodes; follower++)
            add($"slow-disk f{follower} {Election / 2 / Millisecond}");

        for (int left = 28, compactAt = random.Next(left); left >= 0; left--)
        {
            add($"run {Election / 4}");
            Send(Client, $"APPEND w1 {left}");
            if (left == compactAt)
            {
                Send(Other, Read());
                add("compact leader");
            }
        }

        add($"run {RoundTrip}");
        for (int node = random.Next(2) * settings.Nodes; node > 0; node--)
            add($"crash {node} Lost");

        add("heal");
        add($"run {2 * Election}");
    }

    private string[] Read() => random.Next(6) switch
    {
        0 => Transaction("GET w1"),
        1 => [$"EVAL_RO \"{Workload.ReadingScript}\" 1 w1"],
        2 => ["PING", "MGET w1 w1"],
        _ => ["GET w1"],
    };

    /// <summary>One connection changes a few subscriptions without waiting, while another publishes to them.</summary>
    private void CallsOverSharedSubscriber()
    {
        Random calls = new(settings.Seed + _counter);
        for (int step = 0; step < 30; step++)
        {
            string channel = $"{SubscriptionOrderChecker.ChannelPrefix}{calls.Next(3)}";
            if (calls.Next(2) == 0)
                Send(Client, $"PUBLISH {channel} m{++_counter}");
            else
                Send($"{Workload.Subscriber}01", $"{(calls.Next(2) == 0 ? "SUBSCRIBE" : "UNSUBSCRIBE")} {channel}");

            add($"run {calls.Next(RoundTrip / 3)}");
        }
    }

    private void Connect(string node)
    {
        add("heal");
        add($"run {2 * Election}");
        add($"connect {Client} {node}");
    }

    /// <summary>The script holds its job while it waits for the leader's reply to INFO.</summary>
    private string Pop(string queue) => random.Next(3) switch
    {
        0 => $"LMPOP 2 {queue} idle{++_counter} LEFT",
        1 => $"BLPOP {queue} idle{++_counter} 0",
        _ => "EVAL \"local job = redis.call('lpop', KEYS[1]) redis.call('info', 'keyspace') return job\" "
            + $"2 {queue} idle{++_counter}",
    };

    private string Write() => $"SET w1 v{++_counter}";

    private string[] Transaction(params string[] queued) =>
        ["MULTI", $"EXISTS {EntryKeys.MarkerPrefix}{++_counter}", .. queued, "EXEC"];

    private void Send(string client, params string[] requests) => add(string.Join('\t', [$"send {client}", .. requests]));
}
