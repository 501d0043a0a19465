using System.Globalization;
using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Requests;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Replays the committed log on the oracle, and finds for every reply a point in it at which the oracle gives that
/// reply. The point lies between the request's sending and its answer, and the points of a connection are in its order.
/// </summary>
/// <remarks>
/// A write's point is its entry. A read takes the earliest point that fits, which leaves most to later ones.
/// </remarks>
internal sealed class LogReplay(RunHistory history, OracleEngine engine, KeyChanges changes, ProxyTokens proxyTokens)
{
    // Milliseconds by which a node's estimate of the leader's clock may lag.
    private const long ClockSlack = 5;

    private readonly Dictionary<Operation, long> _points = [];

    /// <summary>Where in the log a request was found to have run.</summary>
    public IReadOnlyDictionary<Operation, long> Points => _points;

    /// <summary>The requests that each entry carries, by index.</summary>
    public Operation?[][] Requests { get; } = Attribute(history, proxyTokens, engine.Repeats);

    /// <summary>The latest cluster time that is possible at a moment.</summary>
    public long LatestTime(Moment moment) => WallClock(moment) + history.LeaderSkew.Most + ClockSlack;

    public void Run()
    {
        PriorityQueue<Cursor, long> cursors = new(history.Clients.Select(client => (new Cursor(client), 0L)));
        Queue<(long Index, int Node, StateDigest Digest)> digests =
            new(history.Digests.OrderBy(sample => sample.Index));
        Queue<(long Index, TimeSpan LeftBefore)> checkpoints = new(history.Checkpoints);
        foreach (LogEntry entry in history.Log)
        {
            engine.Apply(entry, Requests[entry.Index]);
            changes.OnApplied();
            history.StateRules.ForEach(rule => rule(engine));
            StateDigest? digest = null;
            while (digests.TryPeek(out (long Index, int Node, StateDigest Digest) sample)
                && sample.Index == entry.Index)
            {
                if (digests.Dequeue().Digest != (digest ??= StateDigest.Of(engine.Context)))
                {
                    throw new SimulationException("replicas differ",
                        $"n{sample.Node} at entry {entry.Id}: {sample.Digest.DescribeDifference(digest.Value)}");
                }
            }

            while (checkpoints.TryPeek(out (long Index, TimeSpan) checkpoint) && checkpoint.Index == entry.Index)
                CheckWaiters(checkpoints.Dequeue().LeftBefore);

            if (entry.Index == history.SettledIndex)
                CheckAllAnswered();

            while (cursors.TryPeek(out Cursor? cursor, out long due) && due <= entry.Index)
                cursors.DequeueEnqueue(cursor, Advance(cursor));
        }
    }

    private static long WallClock(Moment moment) => (SimulatedTime.Start + moment.Time).ToUnixTimeMilliseconds();

    private static Operation?[][] Attribute(RunHistory history, ProxyTokens tokens, HashSet<(long, int)> repeats)
    {
        Operation?[][] requests = [.. Enumerable.Repeat<Operation?[]>([], history.Log.Count + 1)];
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        ProxyRecords records = new(history);
        long sharesAfter = history.IndexOfVersion(GroupVersion.Pipelines);
        foreach (LogEntry entry in history.Log.Where(entry => entry.Type == EntryType.Application))
        {
            ReadOnlySpan<byte> payload = OracleEngine.PayloadOf(entry);
            Operation?[] carried = requests[entry.Index] = new Operation?[PipelinePayload.CountOf(payload)];
            if (carried.Length > 1 && entry.Index < sharesAfter)
                throw new SimulationException("new form too early", $"{entry.Id} carries several requests");

            for (int ordinal = 0, offset = 0; ordinal < carried.Length; ordinal++)
            {
                Envelope envelope = new(payload[PipelinePayload.Next(payload, ref offset)]);
                bool isRepeat = repeats.Contains((entry.Index, ordinal));

                // A first copy that meets its fence runs nothing. Its token need not be released.
                if (isRepeat && ProxyTokens.Take(envelope, out _) is { } token && !tokens.IsUsed(token))
                    continue;

                Operation? request = FindRequest(history, entry, envelope, parser, tokens, records);
                carried[ordinal] = isRepeat ? null : request;
                carried[ordinal]?.Outcomes.Add(new Outcome(entry.Index, ordinal));
            }
        }

        return requests;
    }

    private static Operation? FindRequest(RunHistory history, LogEntry entry, Envelope envelope, RequestParser parser,
        ProxyTokens tokens, ProxyRecords records)
    {
        byte[]? token = ProxyTokens.Take(envelope, out ReadOnlySpan<byte> request);
        if (envelope.ResumedDeadline != 0 || tokens.TakeRelease(request, hasToken: token is not null)
            || EntryKeys.OfEntry(request, parser) is not { } key)
        {
            return null;
        }

        Operation operation = (token is null
            ? FindByContent(history, records, key, request, entry.Index) : records.FindByToken(token, key, request))
            ?? throw new SimulationException("entry without request", $"{entry.Id}: {key.ReplaceLineEndings(" ")}");
        if (token is not null)
            tokens.OnUsed(token, operation);

        if (Writes(operation) && !operation.SharesEntries && operation.Session is { } session
            && session.Database != envelope.Database)
        {
            throw new SimulationException("wrong database", $"{operation} ran in {envelope.Database}");
        }

        return operation;
    }

    /// <summary>Once a rewritten request is answered, a client may send the same bytes itself.</summary>
    private static Operation? FindByContent(
        RunHistory history, ProxyRecords records, string key, ReadOnlySpan<byte> request, long index)
    {
        Operation? rewritten = records.FindRewritten(request, index);
        if (rewritten is not null && (rewritten.Reply is null || rewritten.Answered.Committed >= index))
            return rewritten;

        return history.ByEntryKey.GetValueOrDefault(key)?.FindLast(one => one.Sent.Committed < index) ?? rewritten;
    }

    /// <summary>
    /// Whether an entry of the request is its one execution. Those of reads only store what the read found. XREAD is
    /// a read where it cannot block, which is in a transaction.
    /// </summary>
    public static bool Writes(Operation operation) => operation.Queued is { } queued
            ? queued.Any(one => one.Name != "xread" && Writes(one))
        : operation.Command is ScriptCommand script
            ? !script.Has(CommandFlags.ReadOnly) && !Ascii.Equals(operation.Inner.Args[1], Workload.ReadingScript)
        : operation.Command is { } command && (command.EntersLog || command.Has(CommandFlags.Blocking));

    /// <summary>Explains a connection's replies as far as possible. Returns the index at which to continue.</summary>
    private long Advance(Cursor cursor)
    {
        long index = engine.Last.Index;
        List<Operation> operations = cursor.Client.Operations;
        for (; cursor.Position < operations.Count && operations[cursor.Position].Reply is { } reply; cursor.Position++)
        {
            Operation operation = operations[cursor.Position];
            if (!operation.NeedsOracle || operation.Session is null || Replies.IsRefusal(reply.Raw)
                || Replies.IsUnknown(reply.Raw) || (operation.Watches.Count > 0 && reply.IsNull)
                || IsDeniedByEarlierRights(operation) || Exemptions.OneGroupBehindProxy(operation, history))
            {
                continue;
            }

            if (operation.Sent.Committed > index)
                return operation.Sent.Committed;

            Outcome? outcome = FindOutcome(operation, cursor);
            if (outcome is not null || IsExplainedAsRead(operation))
                _points[operation] = cursor.Point = index;
            else if (index < operation.Answered.Committed)
                return index + 1;
            else
                throw new SimulationException("wrong reply", Describe(operation, cursor.Point));

            cursor.Ordinal = outcome?.Index == index ? outcome.Ordinal : int.MaxValue;
        }

        return long.MaxValue;
    }

    private Outcome? FindOutcome(Operation operation, Cursor after)
    {
        if (Exemptions.WaiterRemovedByLeader(operation))
            return operation.Outcomes[0];

        Outcome? outcome = operation.Outcomes.Find(one => one.RepliedAt == engine.Last.Index
            && (one.Index > after.Point || (one.Index == after.Point && one.Ordinal > after.Ordinal))
            && one.Reply is { } expected && ReplyMatch.Matches(operation, expected));
        if (outcome is not null && outcome.Index == engine.Last.Index && !operation.SharesEntries
            && !IsAllowed(operation))
        {
            throw new SimulationException("permission", $"{operation} ran in entry {outcome.Index} without the right");
        }

        return outcome;
    }

    private bool IsExplainedAsRead(Operation operation)
    {
        // A proxy may resend a refused script, whose second copy can run as a read.
        bool hasEntry = Writes(operation) && operation.Outcomes
            .Exists(one => !(one.Reply is { } reply && Replies.IsRefusal(reply) && operation.WasMoved));
        if (hasEntry || !(operation.Queued ?? [operation]).All(MayBeRead) || !IsAllowed(operation))
            return false;

        // A read directly before a write of its pipeline runs at the time of that write's entry.
        long index = engine.Last.Index;
        long nextTime = index < history.Log.Count ? history.Log[(int)index].Time : engine.Time;
        return IsExplainedAt(operation, engine.Time) || (nextTime != engine.Time && IsExplainedAt(operation, nextTime));
    }

    private bool IsExplainedAt(Operation operation, long time)
    {
        // A read never sees a key that had expired before it was sent.
        long earliest = WallClock(operation.Sent) + history.LeaderSkew.Least - ClockSlack;
        bool isPunctual = earliest > time && operation.Queued is null;
        return (isPunctual && IsExplainedAt(operation, time, earliest))
            || (IsExplainedAt(operation, time, time) && (!isPunctual || Exemptions.LateExpiry(operation)));
    }

    private bool IsExplainedAt(Operation operation, long time, long now)
    {
        bool isPunctual = now > time;
        byte[]? expected = engine.Read(operation, time, now, isPunctual);
        if (IsDenialInScript(expected) && !IsDenialInScript(operation.Reply!.Raw) && HasUnorderedRights(operation))
            expected = engine.Read(operation, time, now, isPunctual, hasAllRights: true);

        if (expected is null || !ReplyMatch.Matches(operation, expected))
            return false;

        if (operation.Name != "pttl" || operation.Reply!.Kind != ':')
            return true;

        long left = IntegerOf(operation.Reply.Raw);
        return left <= IntegerOf(expected)
            && left >= IntegerOf(engine.Read(operation, time, LatestTime(operation.Answered))!);
    }

    private static long IntegerOf(byte[] reply) => long.Parse(reply.AsSpan(1..^2), CultureInfo.InvariantCulture);

    private bool MayBeRead(Operation operation) => operation.Command switch
    {
        null or LocalCommand => true,
        ScriptCommand { Name: "fcall" } call => call.IsRead(Scripts.Of(engine.Context), engine.Parse(operation.Frame)),
        Command command => !command.EntersLog || command is ScriptCommand,
    };

    private bool IsAllowed(Operation operation) => HasRights(operation) || HasUnorderedRights(operation);

    /// <summary>Group version 3 uses the rights that the user had when the node received the request.</summary>
    private bool HasUnorderedRights(Operation operation) =>
        Exemptions.EarlierVersion(history, operation.Sent.Applied, GroupVersion.OrderedRights);

    private bool IsDeniedByEarlierRights(Operation operation) =>
        operation is { Session.User: Workload.RestrictedUser, Outcomes: [] }
        && IsDenialInScript(operation.Reply!.Raw) && HasUnorderedRights(operation);

    private static bool IsDenialInScript(ReadOnlySpan<byte> reply) => reply.StartsWith("-ERR ACL failure in script"u8);

    private bool HasRights(Operation operation) => operation.Queued is { } queued
        ? queued.Index().All(one => operation.Reply!.Elements.ElementAtOrDefault(one.Index) is not { Kind: not '-' }
            || engine.Allows(operation.Session!.User, one.Item))
        : operation.Reply!.Kind == '-' || engine.Allows(operation.Session!.User, operation);

    private string Describe(Operation operation, long after)
    {
        IEnumerable<string> outcomes = operation.Outcomes.Select(
            one => $"entry {one.Index} gives {(one.Reply is null ? "nothing yet" : Request.Quote(one.Reply))}");
        string read = (operation.Queued ?? [operation]).All(MayBeRead)
            ? $"a read at {engine.Last.Index} gives {Request.Quote(engine.Read(operation, engine.Time, engine.Time)!)}"
            : "it needs an entry";
        return $"{operation}; {operation.Session}; the request before it ran at {after}; "
            + $"{string.Join("; ", [.. outcomes, read])}; queued: {string.Join(" | ", operation.Queued?.Select(one => one.Request) ?? [])}";
    }

    /// <summary>
    /// A waiter whose client has left, or has had its reply, would take an element that nobody receives.
    /// </summary>
    private void CheckWaiters(TimeSpan leftBefore)
    {
        foreach (Operation waiter in engine.Blocked)
        {
            if ((waiter.Reply is null ? waiter.Client.ClosedAt : waiter.Answered.Time) < leftBefore
                && waiter.Answered.Committed <= engine.Last.Index && !waiter.SharesEntries)
            {
                throw new SimulationException("orphaned waiter", $"{waiter} still waits at entry {engine.Last}");
            }
        }
    }

    private void CheckAllAnswered()
    {
        foreach (Operation? pending in history.OpenWhenSettled.Select(client => client.Pending))
        {
            if (pending is not null && !engine.Blocked.Contains(pending))
                throw new SimulationException("no reply", $"{pending}, although all faults have ended");
        }
    }

    private sealed class Cursor(ClientHistory client)
    {
        public ClientHistory Client => client;

        /// <summary>The first request that is not explained yet.</summary>
        public int Position { get; set; }

        /// <summary>Where the last explained request ran.</summary>
        public long Point { get; set; }

        /// <summary>Its place in that entry. A read comes after all of the entry's requests.</summary>
        public int Ordinal { get; set; }
    }
}
