using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Requests;
using static Raft.Core.Tests.Harness.ExemptionCounts;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// All that the checkers accept although a rule forbids it. Each public method is one exemption, and the soak prints
/// how often it has applied. A "known limit" is a fault of the product that the manual lists.
/// </summary>
internal static class Exemptions
{
    public static readonly TimeSpan ExpirySlack = TimeSpan.FromMilliseconds(500);

    // Compaction keeps a quarter of the log's limit, which includes the headers of the entries.
    private const int KeptLogShare = 5, LeastKeptLogBytes = 10 * 1024;
    private const int KernelBuffers = 16 << 20;
    private const int MostFailedLinks = 12;
    private const int LongestJournalValue = 2048 - RecordHeader.Size;
    private const Condition Outage = Condition.Unhealthy | Condition.SlowLeader;
    private const Condition Forgetting = Condition.Loading | Condition.Installing;

    private static readonly TimeSpan Timeout = GeneratedRun.ResponseTimeout;
    private static readonly TimeSpan SlowLeaderLimit = 5 * Timeout;

    // What a read draws at random, counts from the node's clock, or finds in a representation that a snapshot changes.
    private static readonly HashSet<string> NodeDependent =
    [
        "srandmember", "hrandfield", "zrandmember", "randomkey", "ttl", "pttl", "httl", "hpttl", "xinfo", "xpending",
        "object", "memory", "dump", "publish", "spublish",
    ];

    private static readonly HashSet<string> ReadsMoreThanItsKeys =
        ["keys", "scan", "dbsize", "randomkey", "object", "memory", "fcall", "fcall_ro", "script", "function", "time"];

    // Errors and delays.

    public static bool OutsideHealthyMajority(Operation request) =>
        Use(request.Met(Condition.Unhealthy | Condition.Stopping));

    /// <summary>
    /// Known limit: a leader that is impaired, but still sends heartbeats, is not replaced at once. That excuses only
    /// the requests of its first <see cref="SlowLeaderLimit"/>.
    /// </summary>
    public static bool SlowLeader(Operation request) => Use(request.Met(Condition.SlowLeader)
        && request.Sent.Time - request.Client.Node.Past.StartOf(Condition.SlowLeader, request.Sent.Time)
            < SlowLeaderLimit);

    /// <summary>These commands ask every member about its clients.</summary>
    public static bool QuestionToSilentMember(Operation request, RunHistory history) =>
        Use(request.Command?.FullName is "client|list" or "client|kill" or "client|unblock"
            && (request.Met(Condition.SilentPeer)
                || history.Nodes.Any(node => node.Past.Was(Condition.Busy, request.Sent.Time, request.EndedAt))));

    /// <summary>The keys of generated clients are in the first group, but other commands may concern all.</summary>
    public static bool NeedsSilentGroup(Operation request) => Use(request.Met(Condition.SilentGroup)
        && request.Name is "acl" or "function" or "script" or "dbsize" or "keys" or "scan" or "randomkey" or "pubsub");

    /// <summary>
    /// Known limit: a healthy follower needs a snapshot if it lacks much of a tiny log, or an operator drops the log.
    /// The snapshot lacks the replies to its writes, and its reads cannot run meanwhile.
    /// </summary>
    public static bool SnapshotAtHealthyFollower(Operation request, RunHistory history) =>
        Use(request.MetSnapshot && (request.Got("TIMEOUT") || request.Got("LOADING"))
            && (history.Log[(int)request.Sent.Applied..(int)request.Answered.Committed]
                    .Sum(entry => entry.Payload.Length) > Math.Max(LeastKeptLogBytes, history.LogLimit / KeptLogShare)
                || history.ForcedCompactions.Exists(at => at > request.Sent.Time - Timeout && at < request.EndedAt)));

    /// <summary>An operator has set a maxmemory that no data fits in, and has not restored it yet.</summary>
    public static bool LoweredMaxMemory(Operation write, RunHistory history) =>
        Use(write.Client.Node.Past.Was(Condition.NoMemory, FirstAttempt(write, history).Time, write.EndedAt));

    /// <summary>While the request waited, the data and its own copies filled three quarters of the limit.</summary>
    public static bool MajorityLacksMemory(Operation write, RunHistory history)
    {
        int from = (int)FirstAttempt(write, history).Applied, to = (int)write.Answered.Committed;
        if (from < history.IndexOfVersion(GroupVersion.MemoryBudget))
            from = 0; // the leader of an older group judges by its own state, which may lag

        long needed = (4L * write.Frame.Length) + (100L * write.Inner.Args.Length);
        return Use(history.UsedBytes[from..(to + 1)].Max() + needed > history.MaxMemory / 4 * 3);
    }

    /// <summary>These short requests build or copy values of any size up to the limit.</summary>
    public static bool WastefulRequest(Operation write, RunHistory history) =>
        Use(history.Features.HasFlag(Features.LittleMemory) && write.Inner.Args
            .Select(arg => Encoding.Latin1.GetString(arg))
            .Any(key => key is "Ls" or "Ll" or "Lh" or "Le" or "Lz" || WastefulCommands.IsKey(key)));

    /// <summary>A node that wakes runs no token, nor the writes that its connection has in flight beside it.</summary>
    public static bool TokenAtWakingNode(ClientHistory client, RunHistory history) =>
        Use(history.Features.HasFlag(Features.TokenExpiry)
            && client.Operations.Exists(one => (one.Name == "raft.once" || one.Token is not null)
                && one.Met(Condition.Waking)));

    /// <summary>Input that was waiting when a node woke may be followed by more from before its freeze.</summary>
    public static bool TokenBehindOutdatedInput(ClientHistory client, RunHistory history) =>
        Use(history.Features.HasFlag(Features.TokenExpiry)
            && client.Unanswered.FirstOrDefault(one => one.Name == "raft.once" || one.Token is not null) is { } token
            && client.Operations.Exists(one => one.Met(Condition.Waking) && one.Sent.Time <= token.Sent.Time
                && token.EndOffset - one.EndOffset < KernelBuffers));

    /// <summary>WAIT takes no element, and a node that cannot forward it says so.</summary>
    public static bool ErrorOfWait(Operation request) => Use(request.Name is "wait" or "waitaof");

    /// <summary>A snapshot may hide a write's outcome, and the state that the reads before that write need.</summary>
    public static bool TimeoutAtSnapshot(Operation request) => Use(request.MetSnapshot);

    /// <summary>A node that stops answers all that is left.</summary>
    public static bool TimeoutAtStop(Operation request) => Use(request.Met(Condition.Stopping));

    /// <summary>No deadline runs while the client does not read, or its own node is held up.</summary>
    public static bool StalledClientOrNode(ClientHistory client, Faults faults) =>
        Use(client.IsReadingPaused || faults.IsStalled(client.Node));

    /// <summary>
    /// A pop that may be in a leader's log outlasts an outage. One that was sent after its node last knew a leader is
    /// in none, but waits too behind a stalled script (a known limit).
    /// </summary>
    public static bool PopAwaitsOutcome(ClientHistory client) => Use(client.Unanswered.Any(pop => client.Pops(pop)
        && (pop.Met(Condition.Leading | Condition.Following) || client.Node.HasBlockedThread)));

    /// <summary>A narrow link is a fault until it has drained, which a heal does not speed up.</summary>
    public static bool LinkBacklog(SimulatedNetwork network) => Use(network.HasBacklog());

    /// <summary>A node that has not heard from its leader lately does not know how far cluster time is.</summary>
    public static bool LateExpiry(Operation read) => Use(read.Met(Outage));

    // Elections.

    /// <summary>
    /// A leader steps down once a sync has taken an election timeout, if more entries wait for its disk than it may
    /// hold, and a majority has faster disks.
    /// </summary>
    public static bool StepDownForUnsyncedEntries(SimulatedNode leader, SimulatedCluster cluster) =>
        Use(leader.OpenFiles?.Log is { } log
            && leader.Process!.Inspect(() => log.Statistics.Running) > cluster.Settings.ElectionTimeout
            && log.UnwrittenBytes > cluster.Settings.QueueBytes
            && cluster.Members.Count(other => other.SyncTime < leader.SyncTime) > leader.Voters / 2);

    // Connections that a node has closed.

    public static bool ClosedWithNode(ClientHistory client) => Use(client.HasEndedWithNode);

    public static bool ClosedByOperator(ClientHistory client) => Use(client.MayBeKilled);

    /// <summary>
    /// From twice the timeout, a node closes the connections that wait, subscribe or cache, and any other after its
    /// next error. It does not close one whose pop has run.
    /// </summary>
    public static bool ClosedAfterTwoTimeouts(ClientHistory client) =>
        Use(!(client is { Connection.WasReset: false, Pending: { MayPop: true, MetSnapshot: false } pop }
                && pop.Outcomes.Exists(one => one.RepliedAt == one.Index && Replies.HasData(one.Reply)))
            && (client.Awaited.Any(one => (one.GetsNoError || client.Connection.WasReset) && HasExpired(one))
                || LastErrors(client).Any(HasExpired)
                || (client.Name[0] is Workload.Subscriber or Workload.Tracker
                    && client.Node.Past.Was(Condition.Expired, client.EndedAt, client.EndedAt)
                    && client.Node.Past.Was(Outage, client.EndedAt, client.EndedAt))));

    /// <summary>A node that loads or has just restarted may do so from one timeout, in place of an error.</summary>
    public static bool ClosedAfterOneTimeoutAtStart(ClientHistory client) =>
        Use(client.Awaited.Any(one => one.GetsNoError)
            && client.Node.Past.Was(Condition.OverdueAtStart, client.EndedAt, client.EndedAt));

    /// <summary>A request that times out behind a stalled script keeps its slot, so its connection ends.</summary>
    public static bool ClosedBehindScript(ClientHistory client) =>
        Use(client.LastAnswered is { } last && last.Got("TIMEOUT not committed") && last.Met(Condition.ScriptOverdue));

    /// <summary>
    /// A request that gets no error cannot wait if a snapshot hides its reply, or its node is held or overloaded.
    /// </summary>
    public static bool ClosedInsteadOfError(ClientHistory client) => Use(client.Awaited.Any(one => one.GetsNoError
        && (one.MetSnapshot || one.Met(Condition.Held) || (one.Met(Condition.Overloaded) && one.Met(Outage)))));

    /// <summary>Libraries repeat a subscription only on a new connection.</summary>
    public static bool ClosedAfterRefusedSubscription(ClientHistory client) =>
        Use(LastErrors(client).Any(one => one.Subscribes));

    /// <summary>A snapshot lacks the messages of its entries.</summary>
    public static bool ClosedForMissedMessages(ClientHistory client) =>
        Use(client.Name[0] == Workload.Subscriber && client.Operations[0].Sent.HasSnapshotUntil(client.End!.Value));

    public static bool ClosedForOutputLimit(ClientHistory client, RunHistory history) =>
        Use(client.Name[0] == Workload.Subscriber && history.Features.HasFlag(Features.FullQueues)
            && client.Node.Warnings.Exists(line => line.Contains("output-buffer-limit", StringComparison.Ordinal)
                && line.Contains($"{client.Connection.Socket!.Local}", StringComparison.Ordinal)));

    /// <summary>Since the client asked for the role, its node has become leader, or begun or ceased to serve.</summary>
    public static bool ClosedForNewRole(ClientHistory client) =>
        Use(client.Operations.Find(one => one.Name == "role") is { } asked
            && client.Node.Past.During(asked.Sent.Time, client.EndedAt) is var since
            && (since.HasFlag(Condition.Leaderless | Condition.Leading)
                || since.HasFlag(Condition.Leaderless | Condition.Unhealthy) || since.HasFlag(Condition.Loading)));

    /// <summary>The node had not applied the deletion of the user when the client logged in.</summary>
    public static bool ClosedWithUser(ClientHistory client, RunHistory history) =>
        Use(client.Operations is [var first, ..] && MetChangeOfUser(first, "acl|deluser", history, client.EndedAt));

    // The rotation of passwords.

    /// <summary>Known limit: a node that lacks the entry with a new password knows it only as that of nodes.</summary>
    public static bool ClientTakenForNode(ClientHistory client, Reply reply) =>
        Use(reply.Raw.AsSpan().IndexOf("NOPERM User default"u8) >= 0
            && client.Pending is { } pending && pending.Sent.Applied < pending.Sent.Committed
            && client.Operations.FindLast(one => one is { Name: "auth", Reply.Kind: '+' }) is { } login
            && IsEarlyLogin(login));

    /// <summary>The same holds outside the cluster, so an operator logs in there with the old password last.</summary>
    public static bool OperatorTakenForNode(SimulatedNode node, string[] logins) =>
        Use(node.IsUninitialized && logins.Length > 1);

    /// <summary>Without a leader, a node cannot tell if a password was replaced before or after a login.</summary>
    public static bool ClosedWithUnconfirmedPassword(ClientHistory client, RunHistory history) =>
        Use(history.LoginChangedAt < client.EndedAt && client.LastAnswered is { Name: "auth" } login
            && Ascii.Equals(login.Request.Args[^1], Swarm.Password) && login.Met(Condition.Leaderless)
            && client.Node.Past.Was(Condition.Leaderless, history.LoginChangedAt.Value, client.EndedAt));

    /// <summary>Known limit: a script waits for a leader whose password is new, and BUSY refuses CONFIG.</summary>
    public static bool RestartForNewPassword(SimulatedNode node, TimeSpan now) => Use(!node.KnowsLeader
        && node.BusyAt > now - Operators.MaxWait && node.Past.Was(Condition.ScriptOverdue, now - Timeout, now));

    // Elements that were popped and not delivered.

    public static bool JobOfDepartedWorker(Operation pop) =>
        Use(pop.Reply is null && (pop.Client.HasLeft || pop.Client.MayBeKilled));

    /// <summary>The connection ended while the worker did not read, and a reset discarded its unread replies.</summary>
    public static bool JobInUnreadReply(Operation pop) => Use(pop is { Reply: null, Client.Connection.WasReset: true }
        && pop.Client.ResumedAt > pop.Client.EndedAt);

    /// <summary>The worker's node has ended, other than by a clean stop in a sound cluster.</summary>
    public static bool JobOfFailedNode(Operation pop, RunHistory history) => Use(pop.Client.HasEndedWithNode
        && history.Failures.Exists(one => one.From <= pop.EndedAt && one.To >= pop.Sent.Time - Timeout));

    /// <summary>Known limit: no snapshot has the reply to a pop that a held node committed as leader.</summary>
    public static bool JobOfHeldLeader(Operation pop) =>
        Use(pop.MetSnapshot && pop.Conditions.HasFlag(Condition.Held | Condition.Leading));

    /// <summary>A node that is held up cannot withdraw the waiter of a client that has left.</summary>
    public static bool DepartureAtStalledNode(Operation waiter, TimeSpan leftAt, TimeSpan servedAt) =>
        Use(waiter.Client.Node.Past.Was(Condition.Stalled | Condition.Held, leftAt, servedAt));

    // Replies and messages.

    /// <summary>A rule holds only from the entry that raises the group to the version that brought it.</summary>
    public static bool EarlierVersion(RunHistory history, long index, int version) =>
        Use(index < history.IndexOfVersion(version));

    /// <summary>An entry may belong to any request with its token. The rule for tokens covers them.</summary>
    public static bool SharedToken(Operation write) => Use(write.SharesEntries);

    /// <summary>The leader may remove a silent node's waiter before that node's own removal is committed.</summary>
    public static bool WaiterRemovedByLeader(Operation waiter) =>
        Use(waiter is { MayBeCutShort: true, Outcomes: [{ Reply: [] }] });

    /// <summary>A snapshot hides whether a watched key has changed.</summary>
    public static bool AbortAfterSnapshot(Operation exec) =>
        Use(exec.Watches.Any(watch => watch.Sent.HasSnapshotUntil(exec.Answered)));

    /// <summary>A BUSY node runs WATCH in the middle of its script, before the entries that wait behind it.</summary>
    public static bool WatchAtBusyNode(Operation watch) => Use(watch.MetBusyNode);

    /// <summary>Writes do not wait for an earlier subscription beyond the timeout.</summary>
    public static bool OverdueSubscription(Operation subscribe) =>
        Use(subscribe.Answered.Time - subscribe.Sent.Time >= Timeout * 0.8);

    /// <summary>Known limit: a subscription that the log has no space for loses its place among the writes.</summary>
    public static bool SubscriptionOnFullDisk(Operation subscribe) => Use(subscribe.Met(Condition.FullDisk));

    /// <summary>Changes of subscriptions go on while writes are paused, as in Redis, or wait for capacity.</summary>
    public static bool PausedWrite(Operation publish) => Use(publish.Met(Condition.WritesPaused));

    /// <summary>Unsubscribing succeeds without an entry once no leader is expected, or a snapshot hides that.</summary>
    public static bool UnsubscribedWithoutLog(Operation change) => Use(!change.Subscribes
        && (change.MetSnapshot || change.Conditions.HasFlag(Condition.Leaderless | Condition.TimeoutDue)));

    /// <summary>As in Redis, SWAPDB invalidates nothing. An EXEC whose commands are unknown may contain it.</summary>
    public static bool NoInvalidationForSwap(Operation?[] entry) =>
        Use(entry.SelectMany(change => change?.Queued ?? [change!]).Any(one => one?.Name is "swapdb" or "exec"));

    /// <summary>As in Redis, XGROUP SETID wakes no blocked consumer.</summary>
    public static bool RewoundConsumerGroup(BlockedClient waiter, in LogEntry entry) => Use(waiter.IsGroupRead
        && Encoding.Latin1.GetString(entry.Payload.Span).Contains("\nsetid\r", StringComparison.OrdinalIgnoreCase));

    /// <summary>A restarted node accepts SELECT until it has applied the slot table, and then refuses data.</summary>
    public static bool SelectBeforeSlotTable(Reply reply) => Use(reply.Kind != '-');

    public static bool NodeDependentReply(Operation request, Reply reply, Reply expected) =>
        Use(NodeDependent.Contains(request.Name) && reply.Kind == expected.Kind && reply.Kind != '-'
            && request.Token is null && reply.IsNull == expected.IsNull
            && (reply.Kind != ':' || (reply.Text[0] == '-') == (expected.Text[0] == '-'))
            && (reply.Elements.Length == expected.Elements.Length || request.Name == "xpending"));

    /// <summary>A node tracks either frequencies or idle times, by its eviction policy. The oracle has none.</summary>
    public static bool OtherEvictionPolicy(Operation request, params Reply[] both) => Use(request.Name == "object"
        && both.Any(one => one.Kind == ':')
        && both.Any(one => one.Raw.AsSpan().StartsWith("-ERR An LFU maxmemory policy is"u8)));

    /// <summary>The oracle leaves out the replies of commands that only the client's node runs.</summary>
    public static bool LocalCommandInExec(Operation queued) => Use(queued.Command is LocalCommand { Handler: null });

    /// <summary>A right that was revoked between queueing and EXEC refuses that command alone.</summary>
    public static bool RevokedCommandInExec(Operation exec, Reply element) =>
        Use(element.Raw.AsSpan().StartsWith("-NOPERM"u8) && !LogReplay.Writes(exec));

    // State.

    /// <summary>A script that was abandoned for a snapshot leaves some of its writes until that is installed.</summary>
    public static bool NoDigestWithinEntry(SimulatedNode node) =>
        Use(node.HasBlockedThread || node.Server.Host.ApplyLoop is { IsWithinEntry: true }
            or { ScriptAnswers.IsStale: true });

    /// <summary>A backup is another node's snapshot file.</summary>
    public static bool BackupOfDamagedNode(string warning, RunHistory history) =>
        Use(warning.Contains("the stored backup", StringComparison.Ordinal)
            && history.Nodes.Any(node => node.Damage.HasOccurred));

    /// <summary>A group stops following a Redis whose data its disks cannot hold.</summary>
    public static bool SourceBeyondFullDisk(string reason, RunHistory history, long index) =>
        Use(history.FirstFullDiskAt <= history.CommitTimes[(int)index - 1]
            && reason.Contains("does not fit on the nodes' disks", StringComparison.Ordinal));

    /// <summary>A restored cluster has none of the clients, so it puts back what was reserved for them.</summary>
    public static bool RestoreWithReservations(OracleEngine oracle) =>
        Use(oracle.Context.Databases.Blocked.Reservations.Count > 0);

    public static bool UnsavedField(Type type, string name) => Use(UnsavedState.Includes(type, name));

    /// <summary>Earlier group versions leave out of snapshots and effects what their releases cannot read.</summary>
    public static bool EarlierFormat(OracleEngine engine) => Use(engine.Context.Version < GroupVersion.WholeSnapshots);

    /// <summary>A group with a wrong ENTRIESREAD counts more than was added. As in Redis, a replica does not.</summary>
    public static bool ClampedEntriesRead(long read, long added) => Use(read > added);

    // Clients behind a proxy.

    /// <summary>After its outage timeout without a node that serves, a proxy is like a Redis that is down.</summary>
    /// <remarks>
    /// That time has begun with a fault, and the proxy has never since reached a healthy majority for as long as a
    /// pause may take. As the manual says, it also gives up after twelve links in a row have served no call.
    /// </remarks>
    public static bool ProxyGaveUp(ClientHistory client, TimeSpan at)
    {
        TimeSpan began = at - TimeSpan.FromMilliseconds(client.Proxy!.Core.OutageTimeout);
        TimeSpan nextProbe = began + TimeSpan.FromSeconds(1); // it counts from the last answer of a node
        TimeSpan[] failedLinks = FailedLinks(client, at);
        Timeline past = client.Node.Past;
        return Use((past.Was(Condition.Fault, began, nextProbe) && IsOutageSince(began))
            || (failedLinks.Length >= MostFailedLinks && IsOutageSince(failedLinks[^MostFailedLinks])));

        bool IsOutageSince(TimeSpan from) => past.Was(Condition.NoUsableNode, from, at)
            && past.LongestBreak(Condition.NoUsableNode, from, at) <= ProxyChecker.LongestPause;
    }

    /// <summary>
    /// A node would close this subscriber too. Its proxy has first tried twelve links, or the messages of one pause
    /// have exceeded the limit.
    /// </summary>
    public static bool OutputLimitBehindProxy(ClientHistory client, RunHistory history) =>
        Use(client.Name[0] == Workload.Subscriber && history.Features.HasFlag(Features.FullQueues)
            && (HaveLinksExceededOutputLimit(client, history) || HasReplayExceededOutputLimit(client, history)));

    /// <summary>A proxy's client takes all groups for one server, so a command for only one is refused.</summary>
    public static bool OneGroupBehindProxy(Operation call, RunHistory history) =>
        Use(call.Client.Proxy is not null && history.Features.HasFlag(Features.Groups)
            && call.Command?.Has(CommandTraits.CoversOneGroup) == true
            && call.Got($"ERR '{call.Command.FullName}' would cover only one"));

    /// <summary>A command for operators cannot have a token.</summary>
    public static bool NoTokenAtMove(Operation call, RunHistory history) => Use(MetFailure(call, history)
        && call.Got("TIMEOUT outcome unknown") && (call.Queued is null || !LogReplay.Writes(call))
        && (call.Queued ?? [call]).Any(one => one.Command?.Has(CommandFlags.Admin) != false
            || one.Command.FullName is "script|help" or "script|debug" or "function|help"));

    /// <summary>Nodes store no reply to a command about one node, although its transaction has run.</summary>
    public static bool LocalReplyLostAtMove(Operation exec, Reply element) =>
        Use(exec.WasMoved && IsUnstored(element));

    /// <summary>The oracle then lacks the reply that the client's node has given.</summary>
    public static bool UnstoredLocalReply(Operation queued, Reply? expected) =>
        Use(queued.Command?.Has(CommandTraits.NodeLocalReply) == true && IsUnstored(expected));

    /// <summary>The proxy then does not know the connection's settings.</summary>
    public static bool SettingLostAtMove(ClientHistory client) =>
        Use(client.LastAnswered is { Queued: { } queued, Reply.Elements: var elements } exec
            && queued.Zip(elements).Any(one => one.First.Name == "client" && LocalReplyLostAtMove(exec, one.Second)));

    /// <summary>A node has refused the resent write, which says nothing about the earlier copy.</summary>
    public static bool RefusalOfResentWrite(Operation write, RunHistory history) =>
        Use(MetFailure(write, history) && write.Got("TIMEOUT outcome unknown")
            && write.Client.Proxy!.RefusalsOf(write.Client.Connection)
                .Any(at => at <= write.EndedAt && write.Client.WasMoved(write.Sent.Time, at)));

    /// <summary>As in Redis, full disks refuse writes at once.</summary>
    public static bool FullDisksBehindProxy(Operation write, RunHistory history) =>
        Use(write.Got("MISCONF") && LackedDiskSpace(write, history));

    /// <summary>Before a proxy closes a connection, it answers all calls up to the last that is in doubt.</summary>
    public static bool LastWordOfProxy(Operation call) => Use(call.Client is { Proxy: not null } client
        && call.Answered.Time >= client.EndedAt
        && call.Later.Prepend(call).Any(one => one.Got("TIMEOUT outcome unknown")));

    /// <summary>
    /// A later write of its connection has run, and the new node does not know the state before that: the read covers
    /// all keys, code or the clock, a value was large, or the journal has been emptied.
    /// </summary>
    public static bool OvertakenReadAtMove(Operation read, RunHistory history) => Use(MetFailure(read, history)
        && (read.Got("TRYAGAIN the node did not answer, and a later write") || HasBecomeWrite(read, history))
        && HasLaterWrite(read)
        && ((read.Queued ?? [read]).Any(one => ReadsMoreThanItsKeys.Contains(one.Name))
            || ReadsLargeValue(read, history) || MayReadLongString(read, history)
            || MayHaveForgotten(read.Sent, read, history)));

    /// <summary>
    /// The old node has refused the write, given it up at its timeout or at a snapshot, or aborted it for a WATCH whose
    /// reply was lost too. That answer was lost, and a later write has run.
    /// </summary>
    public static bool RefusalLostAtMove(Operation write, RunHistory history) => Use(MetFailure(write, history)
        && write.Got("TRYAGAIN the node did not answer, and the request has had no effect") && HasLaterWrite(write)
        && (write.Outcomes.Count > 0 || write.Client.Name[0] == Workload.Restricted
            || write.Met(Condition.NoMemory | Condition.Busy | Condition.Overloaded | Condition.ReadOnly)
            || LackedDiskSpace(write, history) || MajorityLacksMemory(write, history)
            || WastefulRequest(write, history) || write.MetSnapshot || WasMovedAtTimeout(write)
            || write.Watches.Any(watch => watch.WasMoved)));

    /// <summary>If its node has refused to tell where the stream ends, a resent XREAD could skip entries.</summary>
    public static bool UnknownEndOfStream(Operation read, RunHistory history) =>
        Use(read is { Name: "xread", Inner.Args: [.., [(byte)'$']] } && read.Got("TIMEOUT outcome unknown")
            && MetFailure(read, history) && read.Client.Proxy!.MovesAfterErrorOf(read.Client.Connection)
                .Any(at => at >= read.Sent.Time && at <= read.EndedAt));

    /// <summary>These enter the log, but a second run changes nothing.</summary>
    public static bool HarmlessCopy(Operation call) => Use(call is { Name: "xread" or "raft.release", WasMoved: true });

    /// <summary>The new node's journal does not reach back to the WATCH.</summary>
    public static bool ChangesForgottenAtMove(Operation exec, RunHistory history) => Use(exec.Watches is [var first, ..]
        && exec.Client.WasMoved(first.Sent.Time, exec.EndedAt) && MayHaveForgotten(first.Sent, exec, history));

    /// <summary>
    /// The subscriber's last node has restarted, installed a snapshot or filled its whole ring since the last message
    /// that the subscriber has got was published. It may lack later ones, and the subscriber must learn that.
    /// </summary>
    public static bool MessagesForgottenAtMove(ClientHistory client, RunHistory history) =>
        Use(client.Name[0] == Workload.Subscriber && client.WasMoved(TimeSpan.Zero, client.EndedAt)
            && LastPublishedAt(client, history) is var last
            && client.Proxy!.LastNodeOf(client.Connection) is { } node
            && (node.Past.Was(Forgetting, last.Time, client.EndedAt)
                || history.RingOverflows.HasDropped(node, last.Committed, client.EndedAt)));

    /// <summary>Without a valid login, the proxy can neither serve a client nor fetch the reply to its pop.</summary>
    public static bool OldPasswordAtMove(ClientHistory client, RunHistory history) =>
        Use(history.Login != Swarm.Login && client.WasMoved(TimeSpan.Zero, client.EndedAt)
            && client.Proxy!.LogOfLastLink(client.Connection, client.EndedAt).Any(line =>
                line.StartsWith("Closing a client whose login", StringComparison.Ordinal)
                && line.Contains("WRONGPASS", StringComparison.Ordinal)));

    /// <summary>The proxy releases tokens with the login of a client, which may have become invalid.</summary>
    public static bool NoLoginForRelease(Operation write) => Use(write.Client.Proxy!.Log.Exists(line =>
        line.StartsWith("Cannot release tokens", StringComparison.Ordinal)
        && line.Contains("WRONGPASS", StringComparison.Ordinal)));

    // The simulator of several groups.

    /// <summary>Each move may lengthen a time to live by a round trip.</summary>
    public static bool ExpiryAfterMove(TimeSpan error) => Use(error <= ExpirySlack);

    /// <summary>After an unknown outcome, a key's value is unknown and a pop may have taken a job.</summary>
    public static bool UnknownOutcome(Modules.Sharding.CallResult result) =>
        Use(result is { Reply: null, HadDoubt: true });

    /// <summary>A retry with a token gets the reply of the first attempt.</summary>
    private static Moment FirstAttempt(Operation request, RunHistory history) => request.Token is null ? request.Sent
        : history.Operations.Where(one => one.Token == request.Token).MinBy(one => one.Sent.Time)!.Sent;

    /// <summary>Whether the node may have applied it after the call was sent, and by default before it ended.</summary>
    private static bool MetChangeOfUser(Operation call, string command, RunHistory history, TimeSpan? until = null) =>
        call.Client.Name[0] == Workload.Restricted && history.Operations.Any(one =>
            one.Command?.FullName == command && one.Sent.Time < (until ?? call.EndedAt)
            && (one.Reply is not { Kind: ':' or '+' } || one.Answered.Committed > call.Sent.Applied));

    /// <summary>The deletion of a user ends its links too. The proxy resends if the user exists again.</summary>
    private static bool MetFailure(Operation call, RunHistory history) => call.WasMoved
        && (call.Met(Condition.Fault | Condition.Busy) || call.MetSnapshot
            || MetChangeOfUser(call, "acl|deluser", history));

    /// <summary>When the links have ended that the proxy has had since the client's last call with a result.</summary>
    private static TimeSpan[] FailedLinks(ClientHistory client, TimeSpan until)
    {
        TimeSpan served = LastServedAt(client, until);
        return [.. client.Proxy!.MovesOf(client.Connection).Where(end => end > served && end <= until)];
    }

    private static bool HaveLinksExceededOutputLimit(ClientHistory client, RunHistory history) =>
        FailedLinks(client, client.EndedAt).Length >= MostFailedLinks
        && LastServedAt(client, client.EndedAt) is var served
        && history.Nodes.SelectMany(node => node.TimedWarnings).Count(one => one.At >= served
            && one.At <= client.EndedAt && one.Line.Contains("output-buffer-limit", StringComparison.Ordinal)
            && one.Line.Contains($" {client.Proxy!.Machine.Host}:", StringComparison.Ordinal)) >= MostFailedLinks;

    private static bool HasReplayExceededOutputLimit(ClientHistory client, RunHistory history) =>
        client.Proxy!.AddressesOf(client.Connection).Any(address => history.Nodes.SelectMany(node => node.Warnings)
            .Any(line => line.Contains($" {address} cannot resume: its missed messages", StringComparison.Ordinal)));

    /// <summary>A node ends a proxy's link when its oldest call times out, and gives up the later ones too.</summary>
    private static bool WasMovedAtTimeout(Operation call)
    {
        Operation oldest = call.Client.Operations.First(one => one.EndedAt >= call.Sent.Time);
        return call.Client.WasMoved(oldest.Sent.Time + Timeout, call.EndedAt);
    }

    /// <summary>When the client has sent its last call with a result.</summary>
    private static TimeSpan LastServedAt(ClientHistory client, TimeSpan until) => client.Operations
        .FindLast(one => one.Reply is { Kind: not ('-' or '+') } && one.EndedAt <= until)?.Sent.Time ?? TimeSpan.Zero;

    /// <summary>When the subscriber's last message was sent by its publisher; without one, when it began.</summary>
    private static Moment LastPublishedAt(ClientHistory subscriber, RunHistory history)
    {
        Operation? publish = subscriber.Messages is not [.., var last] ? null : history.Operations
            .FirstOrDefault(one => one.Name is "publish" or "spublish" && Ascii.Equals(one.Inner.Args[2], last));
        return (publish ?? subscriber.Operations[0]).Sent;
    }

    private static bool ReadsLargeValue(Operation read, RunHistory history) =>
        history.Features.HasFlag(Features.LargeValues)
        && (read.Queued ?? [read]).SelectMany(one => one.Inner.Args).Any(Workload.IsLargeKey);

    /// <summary>A leader refuses new data long before its disk is full, to keep space for the next snapshot.</summary>
    private static bool LackedDiskSpace(Operation write, RunHistory history)
    {
        // Pipelined writes share an entry, and a longer request has headers.
        long entry = PipelinePayload.MaxLength + (write.Queued ?? [write]).Sum(one => one.Frame.Length);
        int first = Math.Max(0, history.SpaceForData.FindLastIndex(space => space.At < write.Sent.Time));
        return write.Met(Condition.FullDisk)
            || history.SpaceForData.Skip(first).Any(space => space.At <= write.EndedAt && space.Bytes < entry);
    }

    /// <summary>Whether the key may have had a value during the read that is too long for a journal.</summary>
    private static bool MayReadLongString(Operation read, RunHistory history)
    {
        if (read is not { Name: "strlen", Inner.Args: [_, var key] })
            return false;

        List<Operation> sets = [.. history.Operations.Where(one => one is { Name: "set", Inner.Args: [_, var name, _] }
            && name.AsSpan().SequenceEqual(key) && one.Sent.Time < read.EndedAt)];
        return sets.Exists(set => set.Inner.Args[2].Length > LongestJournalValue && !IsReplaced(set));

        bool IsReplaced(Operation set) => set.Reply is { Kind: '+' } && sets.Exists(later =>
            later.Reply is { Kind: '+' } && later.Sent.Time > set.EndedAt && later.EndedAt < read.Sent.Time);
    }

    /// <summary>
    /// Whether an FCALL could run as a read, and its function was then replaced by one that writes. The new node knows
    /// only the new code, so it takes the call for a write whose refusal was lost.
    /// </summary>
    private static bool HasBecomeWrite(Operation call, RunHistory history) =>
        call is { Name: "fcall", Outcomes: [] }
        && call.Got("TRYAGAIN the node did not answer, and the request has had no effect")
        && history.HasReadingFunction[(int)call.Sent.Committed..((int)call.Answered.Committed + 1)]
            .SkipWhile(isReading => !isReading).Contains(false);

    private static bool IsUnstored(Reply? element) =>
        element is not null && element.Raw.AsSpan().StartsWith("-ERR it was done, but its reply was lost"u8);

    private static bool HasLaterWrite(Operation call) =>
        call.Later.Any(one => one.Outcomes.Count > 0 || one.SharesEntries || one.Got("TIMEOUT outcome unknown"));

    /// <summary>
    /// Whether a journal may have been emptied or filled since a moment, a later write could not be fenced, or the user
    /// may have gained a right, which does not extend to the past.
    /// </summary>
    private static bool MayHaveForgotten(Moment since, Operation call, RunHistory history) =>
        call.Later.Any(one => one.Got("TIMEOUT outcome unknown"))
        || HasMovedToEmptiedNode(call.Client, since.Time, call.EndedAt, history)
        || call.Client.Node.Past.Was(Condition.NewSlots, since.Time, call.EndedAt)
        || history.Log[(int)since.Committed..(int)call.Answered.Committed].Exists(EndsFullSync)
        || MetChangeOfUser(call.Watches.FirstOrDefault(call), "acl|setuser", history, call.EndedAt)
        || history.Operations.Any(
            one => DisplacesJournal(one) && one.Sent.Time <= call.EndedAt && one.EndedAt >= since.Time);

    /// <summary>The data of the Redis that the cluster follows then replace all keys, as at a flush.</summary>
    private static bool EndsFullSync(LogEntry entry) => entry.Type == EntryType.Application
        && entry.Payload.Span is [EntryPayload.Source, (byte)SourceStep.FullSyncCompleted, ..];

    private static bool DisplacesJournal(Operation write) => write.Name is "flushall" or "flushdb" or "swapdb"
        || (write is { Name: "eval", Inner.Args: [_, var script, ..] } && Ascii.Equals(script, Workload.FillingScript));

    private static bool HasMovedToEmptiedNode(ClientHistory client, TimeSpan from, TimeSpan to, RunHistory history) =>
        history.Nodes.Any(node => node.Past.Was(Forgetting, from, to)
            && client.Proxy!.DialsOf(client.Connection, node).Any(at => at >= from && at <= to));

    private static bool HasExpired(Operation request) => request.Met(Outage)
        && (request.Met(Condition.Expired) || request.EndedAt - request.Sent.Time >= 2 * Timeout);

    /// <summary>The requests that failed for their node's state, among those in flight with the last one.</summary>
    private static IEnumerable<Operation> LastErrors(ClientHistory client) => client.Operations.Where(one =>
        one.Reply is { } reply && one.Answered.Time >= client.LastAnswered!.Sent.Time
        && (Replies.IsUnavailable(reply.Raw) || one.Got("BUSY ") || one.Got("NOCLUSTER")));

    private static bool IsEarlyLogin(Operation login) => login.Name == "auth"
        && Ascii.Equals(login.Request.Args[^1], Swarm.NewPassword) && login.Sent.Applied < login.Sent.Committed;
}
