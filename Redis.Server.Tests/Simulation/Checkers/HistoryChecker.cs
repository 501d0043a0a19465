using System.Globalization;
using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Tests.Simulation;

/// <summary>Checks the history of a generated run against the oracle and the rules of the request path.</summary>
internal sealed class HistoryChecker
{
    // From reading the end of a connection until the apply loop has heard of it.
    private static readonly TimeSpan NoticeTime = TimeSpan.FromMilliseconds(20);

    private readonly RunHistory _history;
    private readonly LogReplay _replay;
    private readonly KeyChanges _changes;
    private readonly ProxyTokens _proxyTokens = new();

    private HistoryChecker(RunHistory history, OracleEngine engine)
    {
        _history = history;
        _changes = new KeyChanges(engine);
        _replay = new LogReplay(history, engine, _changes, _proxyTokens);
    }

    /// <exception cref="SimulationException">A rule is broken.</exception>
    public static void Check(RunHistory history)
    {
        history.Clients.ForEach(client => SessionModel.Check(client, history));
        using OracleEngine engine =
            new(history.Log, history.ImportedFile) { Repeats = ProxyTokens.FindRepeats(history) };
        int entries = history.Log.Count;
        using SnapshotTwin twin = new(history.Log, engine, snapshotEvery: 4 + (entries / 20), seed: entries);
        using EffectReplica replica = new(engine, compareEvery: 16);
        history.StateRules.Add(_ => twin.OnApplied());
        history.StateRules.Add(_ => replica.OnApplied());
        ChangeStreamChecker changes = new(history.Log, engine);
        history.StateRules.Add(_ => changes.OnApplied());
        WaiterChecker waiters = new(history.Log, engine);
        history.StateRules.Add(_ => waiters.OnApplied());
        history.UsedBytes.Add(engine.Context.Budget.UsedBytes);
        history.StateRules.Add(_ => history.UsedBytes.Add(engine.Context.Budget.UsedBytes));
        history.HasReadingFunction.Add(HasReadingFunction(engine));
        history.StateRules.Add(_ => history.HasReadingFunction.Add(HasReadingFunction(engine)));
        SampleSnapshots(history);
        JobChecker jobs = new(history, engine);
        new HistoryChecker(history, engine).Run();
        jobs.Check();
        ServiceChecker.Check(history);
    }

    private static bool HasReadingFunction(OracleEngine engine) =>
        Scripts.Of(engine.Context).Libraries.FindFunction("f"u8) is { } found
        && found.Function.Flags.HasFlag(ScriptFlags.NoWrites);

    /// <summary>Every snapshot has the state of the committed entry that it names.</summary>
    private static void SampleSnapshots(RunHistory history)
    {
        using OracleEngine loaded = new(history.Log, file: null);
        foreach ((int node, byte[] file) in history.Snapshots)
        {
            loaded.Install(file);
            if (history.Log.ElementAtOrDefault((int)loaded.Last.Index - 1).Id != loaded.Last.Id)
                throw new SimulationException("snapshot", $"n{node} has stored {loaded.Last}, which is not committed");

            history.Digests.Add((loaded.Last.Index, node, StateDigest.Of(loaded.Context)));
        }
    }

    /// <summary>Whether the entry ran its request, or made it wait.</summary>
    private static bool TookEffect(Operation operation, Outcome outcome) => outcome.Reply is not { } reply
        || (reply.Length > 0 && !Replies.IsRefusal(reply) && !(operation.Name == "exec" && Replies.IsNullArray(reply))
            && !reply.AsSpan(1).StartsWith(Errors.NoSelectInCluster)
            && !(operation.Client.Proxy is not null && IsVoidAttempt(operation, reply)));

    /// <summary>
    /// Behind a proxy, a request can have entries that changed nothing: a wait that has ended with its link, a script
    /// that was refused its first write, and a transaction whose null reply was stored in another protocol.
    /// </summary>
    private static bool IsVoidAttempt(Operation operation, byte[] reply) =>
        reply.AsSpan().StartsWith("-READONLY"u8)
        || (operation.Command is ScriptCommand && reply.AsSpan().StartsWith("-OOM"u8))
        || (reply[0] != '-' && !Replies.HasData(reply)
            && (operation.Name == "exec" || operation.Command?.Has(CommandFlags.Blocking) == true));

    private static bool IsResult(Operation operation) =>
        operation.Reply is { } reply && !Replies.IsRefusal(reply.Raw) && !Replies.IsUnknown(reply.Raw)
        && !reply.Raw.AsSpan().StartsWith("-OOM"u8) // also of a script, before its first write
        && !reply.Raw.AsSpan().StartsWith("-READONLY"u8) && !operation.MayBeCutShort;

    /// <summary>Whether the request's node had not yet reached a group version.</summary>
    private bool Precedes(Operation operation, int version) =>
        Exemptions.EarlierVersion(_history, operation.Sent.Applied, version);

    private void Run()
    {
        List<Action> afterReplay =
        [
            .. _history.Operations.Where(operation => operation.Queued is not null).Select(PrepareWatchCheck),
            .. _history.OpenWhenSettled.SelectMany(client => client.Cached.Values).Select(PrepareCacheCheck),
        ];
        _replay.Run();
        afterReplay.ForEach(check => check());
        foreach (Operation operation in _history.Operations)
        {
            CheckEffects(operation);
            CheckForbiddenKey(operation);
            CheckDelivery(operation);
            CheckCopies(operation);
        }

        foreach (Operation write in _proxyTokens.Unreleased)
            ProxyChecker.CheckReleased(write);

        _history.Clients.ForEach(CheckOrderOfTransactions);
        foreach (IGrouping<string?, Operation> sameToken in _history.Operations
            .Where(operation => operation.Token is not null).GroupBy(operation => operation.Token))
        {
            CheckToken([.. sameToken.Where(one => one.Session is not null && IsResult(one))],
                sameToken.MinBy(one => one.Sent.Time)!);
        }

        CheckSubscribers("publish", "subscribe", "psubscribe");
        CheckSubscribers("spublish", "ssubscribe");
        SubscriptionOrderChecker.Check(_history);
    }

    /// <summary>A write takes effect at most once, and not at all if its reply says so.</summary>
    private static void CheckEffects(Operation operation)
    {
        if (!LogReplay.Writes(operation) || Exemptions.SharedToken(operation) || Exemptions.HarmlessCopy(operation))
            return;

        long[] entries = [.. operation.Outcomes.Where(one => TookEffect(operation, one)).Select(one => one.Index)];
        if (entries.Length > 1)
            throw new SimulationException("applied twice", $"{operation}: entries {string.Join(", ", entries)}");

        // An unblocked command has waited, but must not have been served.
        if (entries.Length > 0 && operation.Reply is { } reply
            && (!operation.Got("UNBLOCKED") || operation.Outcomes.Exists(one => Replies.HasData(one.Reply)))
            && (Replies.IsRefusal(reply.Raw) || (operation.Name == "exec" && reply.IsNull)))
        {
            throw new SimulationException("false refusal", $"{operation} took effect in entry {entries[0]}");
        }
    }

    /// <summary>A connection's transactions take effect in order and once, even those that got no reply.</summary>
    private void CheckOrderOfTransactions(ClientHistory client)
    {
        long previous = 0;
        bool writes = false;
        foreach (Operation operation in client.Operations)
        {
            writes = operation.Name != "multi" && (writes || LogReplay.Writes(operation));
            if (!writes || operation is not { Name: "exec", SharesEntries: false })
                continue;

            Outcome[] effects = [.. operation.Outcomes.Where(one => TookEffect(operation, one))];
            if (effects.Length > 1 || effects.Any(one => one.Index <= previous))
            {
                throw new SimulationException("order of transactions",
                    $"{operation} ran in {string.Join(", ", effects.Select(one => one.Index))}, after {previous}");
            }

            previous = effects.FirstOrDefault()?.Index ?? previous;
        }
    }

    /// <summary>
    /// WAIT and WAITAOF count only nodes that have synced all that their client has written. That includes the writes
    /// in doubt since its last acknowledged one, and no node has those of them that were never committed.
    /// </summary>
    private void CheckCopies(Operation wait)
    {
        if (wait is not { Name: "wait" or "waitaof", Reply: { Kind: ':' or '*' } reply })
            return;

        Operation[] earlier = [.. wait.Client.Operations.TakeWhile(one => one != wait)];
        IEnumerable<long> inDoubt = earlier
            .Skip(Array.FindLastIndex(earlier, IsAcknowledged) + 1)
            .Where(one => LogReplay.Writes(one) && Replies.IsUnknown(one.Reply!.Raw) && !one.SharesEntries)
            .Select(one => one.Outcomes is [var first, ..] ? first.Index : long.MaxValue);
        long index = earlier.Where(one => LogReplay.Writes(one) && IsResult(one))
            .Where(one => one is { SharesEntries: false, Outcomes.Count: > 0 })
            .Select(one => one.Outcomes[0].Index).Concat(inDoubt).Append(wait.Sent.Applied).Max();
        SimulatedNode[] copies = [.. _history.SyncTimes
            .Where(node => node.Value.Count(syncedAt => syncedAt <= wait.Answered.Time) >= index)
            .Select(node => node.Key)];
        bool isLocal = wait.Client.Proxy is null ? copies.Contains(wait.Client.Node)
            : copies.Length > 0 && reply.Kind == '*' && Number(reply.Elements[0]) > 0;
        int others = copies.Length - (isLocal ? 1 : 0) + (_history.Features.HasFlag(Features.RedisReplica) ? 1 : 0);
        if (Number(reply.Kind == ':' ? reply : reply.Elements[1]) > others
            || (reply.Kind == '*' && Number(reply.Elements[0]) > 0 && !isLocal))
        {
            throw new SimulationException("false copies",
                $"{wait}, but entry {index} was only on {string.Join(", ", copies.Select(node => $"n{node.Id}"))}");
        }

        static bool IsAcknowledged(Operation one) =>
            one.Reply!.Kind != '-' && (one.Outcomes.Count > 0 || one.SharesEntries);

        static int Number(Reply count) => int.Parse(count.AsString, CultureInfo.InvariantCulture);
    }

    private void CheckForbiddenKey(Operation operation)
    {
        if (operation is { NeedsOracle: true, Session.User: Workload.RestrictedUser, Reply.Kind: not '-' }
            && operation.Request.Args[^1].AsSpan().SequenceEqual("forbidden"u8)
            && !Precedes(operation, GroupVersion.ParsedKeys))
        {
            throw new SimulationException("permission", $"{operation} wrote a key that its user may not write");
        }
    }

    /// <summary>
    /// No element is handed to a client that has left, once its node could say so: before a push that the same node
    /// received later, and before anything that a later leader commits.
    /// </summary>
    private void CheckDelivery(Operation waiter)
    {
        if (waiter is not { Reply: null, SharesEntries: false, Client.DepartureReadAt: { } leftAt }
            || waiter.Outcomes.Find(one => one.RepliedAt > one.Index && one.Reply is [not (byte)'-', ..] reply
                && !Replies.IsNullArray(reply)) is not { } served)
        {
            return;
        }

        TimeSpan knownAt = leftAt + NoticeTime;
        bool isLaterPush = _replay.Requests[served.RepliedAt].Any(push => push is { SharesEntries: false }
            && push.Client.Node == waiter.Client.Node && push.Sent.Time > knownAt
            && push.Sent.Applied >= served.Index);
        bool isLaterTerm = Enumerable.Range((int)served.Index, (int)(served.RepliedAt - served.Index))
            .Any(i => _history.Log[i].Type == EntryType.Noop && _history.CommitTimes[i] > knownAt);
        if ((isLaterPush || (isLaterTerm && !Precedes(waiter, GroupVersion.SuspendedWaits)))
            && !Exemptions.DepartureAtStalledNode(waiter, leftAt, _history.CommitTimes[(int)served.RepliedAt - 1]))
        {
            throw new SimulationException("lost element", $"{waiter}, left at {leftAt.TotalMilliseconds:0.000} ms, waits "
                + $"from entry {served.Index} and is served in {served.RepliedAt} (later push: {isLaterPush})");
        }
    }

    /// <summary>
    /// EXEC aborts if a watched key changed, and otherwise runs, unless its node cannot know. WATCH ran somewhere
    /// between its sending and its answer: a change after the first may abort, one after the second must.
    /// </summary>
    private Action PrepareWatchCheck(Operation exec)
    {
        long end = exec.Answered.Committed;
        long firstEntry = exec.Outcomes.Count > 0 && LogReplay.Writes(exec) ? exec.Outcomes[0].Index : long.MaxValue;
        Operation[] watches = [.. exec.Watches.Where(watch => watch is { Reply.Kind: '+', Session: not null })];
        KeyChanges.Probe[] early = [.. watches.Select(
            watch => Probe(watch, Exemptions.WatchAtBusyNode(watch) ? watch.Sent.Applied : watch.Sent.Committed))];

        // A proxy sends an unanswered WATCH again, and with it an EXEC whose first copy was aborted.
        long lastEntry = firstEntry == long.MaxValue ? firstEntry : exec.Outcomes[^1].Index;
        KeyChanges.Probe[] late = [.. watches.Select(watch =>
            Probe(watch, Math.Min(watch.Answered.Committed, (watch.WasMoved ? lastEntry : firstEntry) - 1)))];
        return () =>
        {
            bool MayAbort() => watches.Length < exec.Watches.Count || exec.IsConditional
                || early.Any(probe => probe.ChangedAt <= end || probe.ExpiresAt <= _replay.LatestTime(exec.Answered))
                || (watches.Length > 0 && Precedes(exec, GroupVersion.ReplicatedWatches))
                || Exemptions.AbortAfterSnapshot(exec) || Exemptions.ChangesForgottenAtMove(exec, _history);
            if (exec.Reply!.IsNull && !MayAbort())
                throw new SimulationException("needless abort", $"{exec} after {string.Join("; ", exec.Watches)}");

            if (exec.Reply.Kind != '*' || !_replay.Points.TryGetValue(exec, out long point))
                return;

            // A read-only transaction at a point sees that entry's changes. A write's own entry does not count.
            long seen = firstEntry == long.MaxValue ? point : point - 1;
            if (late.Any(probe => probe.ChangedAt <= seen || probe.ExpiresAt < _history.Log[(int)point - 1].Time)
                || exec.Watches.Any(watch => Replies.IsUnavailable(watch.Reply!.Raw)))
            {
                throw new SimulationException(
                    "missed change", $"{exec} ran at {point} after {string.Join("; ", exec.Watches)}");
            }
        };

        KeyChanges.Probe Probe(Operation watch, long from) =>
            _changes.Add(watch.Session!.Database, watch.Request.Args[1..], from, end);
    }

    /// <summary>What a tracking client still has in its cache when the cluster is at rest has not changed.</summary>
    private Action PrepareCacheCheck(Operation get)
    {
        KeyChanges.Probe probe = _changes.Add(0, get.Request.Args[1..], get.Answered.Committed, _history.SettledIndex);
        return () =>
        {
            if (probe.ChangedAt <= _history.SettledIndex
                && !Exemptions.NoInvalidationForSwap(_replay.Requests[probe.ChangedAt]))
            {
                throw new SimulationException("stale cache", $"{get}: no invalidation for entry {probe.ChangedAt}");
            }
        };
    }

    /// <summary>A user's retries get the first reply. The workload makes replies differ between executions.</summary>
    private void CheckToken(Operation[] attempts, Operation earliest)
    {
        long retention = _history.Features.HasFlag(Features.TokenExpiry) ? Swarm.ShortRetention : long.MaxValue;
        foreach (Operation retry in attempts.Skip(1))
        {
            Operation first = attempts[0];
            bool isRetained = Math.Max(_history.TimeAt(first.Answered), _history.TimeAt(retry.Answered))
                - _history.TimeAt(earliest.Sent) < retention;
            bool isSameUser = retry.Session!.User == first.Session!.User;
            bool isSameRequest = retry.Frame.AsSpan().SequenceEqual(first.Frame);
            bool isSameReply = SimulatedClient.Format(retry.Reply!) == SimulatedClient.Format(first.Reply!);
            bool IsStrict() => !attempts.Append(earliest).Any(one => Precedes(one, GroupVersion.StrictTokens));
            if (isSameUser && isSameRequest && retry.Session.Database == first.Session.Database && !isSameReply
                && isRetained && (first.Reply!.Kind != '-' || IsStrict()))
            {
                throw new SimulationException("token runs twice", $"{first}, then {retry}");
            }

            if (!isSameReply || first.Name != "eval"
                || !first.Reply!.AsString.StartsWith("unique", StringComparison.Ordinal))
            {
                continue;
            }

            if (!(isSameUser && isSameRequest) && IsStrict())
                throw new SimulationException("token of another", $"{first}, then {retry}");

            if (_history.TimeAt(retry.Sent) - _history.TimeAt(first.Answered) > retention)
                throw new SimulationException("leak", $"an expired token is still answered: {first}, then {retry}");
        }
    }

    /// <summary>Whether a node owes a subscription the order of arrival before a write.</summary>
    private bool ArrivedAfter(Operation subscribe, Operation write) =>
        write.Client.Node == subscribe.Client.Node && write.ArrivedAt > subscribe.ArrivedAt && !write.SharesEntries
        && !Exemptions.OverdueSubscription(subscribe) && !Exemptions.SubscriptionOnFullDisk(subscribe)
        && !Precedes(subscribe, GroupVersion.SubscriberCounts);

    /// <summary>
    /// A subscriber receives the published messages in log order, from its subscription on, without a gap.
    /// </summary>
    private void CheckSubscribers(string publish, params string[] kinds)
    {
        List<(int Index, string Message, Operation Request)> published =
        [
            .. from entry in _replay.Requests.Index()
               from request in entry.Item.Index()
               where request.Item?.Name == publish && request.Item.Inner.Args[1].AsSpan().SequenceEqual("news"u8)
                   && request.Item.Outcomes.Exists(one =>
                       one.Index == entry.Index && one.Ordinal == request.Index && TookEffect(request.Item, one))
               select (entry.Index, Encoding.Latin1.GetString(request.Item!.Inner.Args[2]), request.Item),
        ];
        foreach (ClientHistory client in _history.Clients)
        {
            if (client.Subscription is not { } subscribe || !kinds.Contains(subscribe.Name))
                continue;

            int due = published.Count(one => one.Index <= subscribe.Answered.Committed);
            if (published.FindIndex(one => ArrivedAfter(subscribe, one.Request)) is >= 0 and int later)
                due = Math.Min(due, later);

            int start = client.Messages.Count == 0
                ? due : published.FindIndex(one => one.Message == client.Messages[0]);
            int end = _history.OpenWhenSettled.Contains(client)
                ? published.Count(one => one.Index <= _history.SettledIndex) : 0;
            if (start < 0 || start > due || start + client.Messages.Count < end
                || !published.Skip(start).Take(client.Messages.Count).Select(one => one.Message)
                .SequenceEqual(client.Messages))
            {
                throw new SimulationException("messages", $"{subscribe} received {string.Join(' ', client.Messages)} "
                    + $"of {string.Join(' ', published.Select(one => $"{one.Index}:{one.Message}"))}");
            }
        }
    }
}
