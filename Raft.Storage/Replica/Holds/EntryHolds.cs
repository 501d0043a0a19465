using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Holds;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Lets a cluster recover from a committed entry that crashes or hangs the process. A member that has died twice in the
/// same entry starts held: it votes and replicates, but applies only the entries before that one. The operator then
/// lets it try again, has it load the leader's snapshot, or skips the entry on all members.
/// </summary>
/// <remarks>
/// <para>
/// A skip is an entry too, and so it comes after the entry that it concerns. A held member therefore reads the
/// committed log ahead of its state machine, and records each skip in a file, for the next replay. No snapshot is taken
/// between a skipped entry and its skip. Afterwards one is taken and the entry is compacted, so new members never get
/// it. A member that meets a skip for an entry that it has applied knows that its state is wrong, and reloads it.
/// </para>
/// <para>
/// The members use frames of their own, which need neither a login nor the apply loop. A skip takes these steps:
/// <code>
/// 1. Report     A member sends its state to the leader, with the operator's request.
/// 2. OnPoll     The leader polls all members. Each promises not to apply the entry for now, and reports.
/// 3. OnSkip     The leader has committed the skip, which ends the promises. Or:
///    OnAnswer   The leader has refused, and its next poll ends the promises.
/// </code>
/// </para>
/// <para>
/// Three things can stop a member before an entry: its deaths there, a request to skip that was stored in its files
/// while it was stopped, and a promise. Only the first two make it <c>Held</c>.
/// </para>
/// </remarks>
internal sealed class EntryHolds
{
    /// <summary>The file in a member's data directory that records skips.</summary>
    public const string FileName = HoldFile.FileName;

    private readonly RaftReplica _replica;
    private readonly IHoldHost _host;
    private readonly IPeerLinks _links;
    private readonly ReplicaOptions _options;
    private readonly ApplyGate _gate; // makes the apply loop obey skips and promises
    private readonly HoldCoordinator _coordinator; // the leader's side: it polls, and decides on requests to skip
    private readonly SkipRequester _requester;
    private readonly SkipScanner _scanner;
    private readonly SlowCommandDetector _slowCommands;
    private readonly AutomaticRetry _automaticRetry;
    private HoldFile _file = null!; // stores the skips, the promise, and the request from RequestSkip

    // from                     event                                              to
    // Applying                 UpdateHold finds a command to stop before          Held
    // Held                     Reload, if the leader has applied the entry        AwaitingSnapshot
    // AwaitingSnapshot         Reload, if it has not; or the hold moves           Held
    // Held, AwaitingSnapshot   a retry, a skip or a snapshot ends the hold        Applying
    // not AwaitingRestart      an applied command is skipped                      MustReload
    // MustReload               ReplaceWrongState requests a snapshot              Applying or Held
    // any                      the running command is skipped, perhaps half done  AwaitingRestart, which is final
    private HoldState _state;
    private volatile EntryPart? _held;
    private volatile LoggedSkip[] _skips = []; // a copy of _file.Skips for other threads

    // The latest poll that this member has acted on, and the leader's applied index in it.
    private (long Term, long Round) _lastPoll;
    private long _leaderApplied;

    private long _nextHeartbeatAt;

    internal EntryHolds(RaftReplica replica, IHoldHost host, IPeerLinks links, ReplicaOptions options)
    {
        _replica = replica;
        _host = host;
        _links = links;
        _options = options;
        _gate = replica.Loop.Gate;
        _requester = new SkipRequester(replica, options);
        _scanner = new SkipScanner(replica, this, host);
        _slowCommands = new SlowCommandDetector(replica, host);
        _automaticRetry = new AutomaticRetry(replica, options);
        _coordinator = new HoldCoordinator(replica, this, host, links);
        if (!host.IsOffline)
            replica.Housekeeping += OnTick;

        replica.StateChanged += _ => _coordinator.OnLeaderChanged();
    }

    /// <summary>The command before whose entry this member is held; null if it is not held.</summary>
    public EntryPart? Held => _held;

    /// <summary>The command that this member has been applying for two seconds or more; otherwise null.</summary>
    public EntryPart? Slow => _slowCommands.Current;

    /// <summary>The committed skips of which this member knows.</summary>
    public IEnumerable<EntryPart> Skipped => _skips.Select(static skip => skip.Part);

    /// <summary>
    /// Records the running command in a file, so that the next run knows in which one the process has died (Suspect).
    /// </summary>
    private ApplyMark Mark => _gate.Mark;

    /// <summary>
    /// True after two deaths in the suspect. Allowing a retry, through Mark or _automaticRetry, clears it until the
    /// next death there. That alone does not release the member: the next UpdateHold does.
    /// </summary>
    private bool IsCrashLooping => Mark.IsHeld;

    private long Now => _replica.Time.Milliseconds();

    private long AppliedIndex => _replica.Loop.AppliedIndex;

    /// <summary>The position of the last command that the state includes, whether applied or loaded.</summary>
    private long AppliedPosition => Math.Max(_gate.Reached, EntryPart.PositionOf(AppliedIndex, EntryPart.Whole));

    private bool HasLeaderAppliedHeldEntry => _held is { } held && _leaderApplied >= held.Index;

    private bool HasPromised => _file.Promise.Index != 0;

    /// <summary>Whether this member depends on the leader's polls, which an untroubled cluster does not send.</summary>
    private bool WantsPolls => _held is not null || HasPromised || _requester.IsPending;

    private bool IsSkipUnderWay => _requester.IsPending || HasPromised || _file.Requested is not null;

    /// <summary>What an entry of the log skips; null for any other entry.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="kind">The host's <see cref="IHoldHost.SkipEntryKind"/>.</param>
    public static EntryPart? SkipOf(in LogEntry entry, byte kind) => HoldCodec.SkipOf(entry, kind);

    /// <summary>
    /// Requests a skip in the files of a stopped member. It then starts held, and repeats the request to its leader
    /// until the entry is skipped, or is found to be applied.
    /// </summary>
    /// <returns>
    /// What is to be skipped: the command in which this member has died, or else the whole entry. Null if nothing was
    /// recorded, because this member has applied the entry and the request is not forced.
    /// </returns>
    /// <exception cref="StorageException">The files are damaged.</exception>
    /// <exception cref="IOException">The files cannot be written.</exception>
    public static EntryPart? RequestSkip(ReplicaFiles files, long index, bool isForced)
    {
        ApplyMark mark = ApplyMark.Read(files);
        EntryPart part = EntryPart.IndexOf(mark.Suspect) == index
            ? EntryPart.At(mark.Suspect)! : new EntryPart(index, EntryPart.Whole);
        bool wasApplied = mark.Passed >= part.Start; // Passed is the last command that counts as applied, in any run
        if (wasApplied && !isForced)
            return null;

        new HoldFile(files) { Requested = part, IsForced = isForced }.Save();
        return part;
    }

    /// <summary>Asks the leader to skip an entry at which a member is held, or which a member is applying.</summary>
    /// <param name="index">The entry. Of its commands, only the one at which the member is stuck is skipped.</param>
    /// <param name="isForced">
    /// Whether to disregard members that do not answer, and those that applied the entry only before a restart.
    /// </param>
    /// <returns>The outcome, and the member that has caused a refusal.</returns>
    public Task<(SkipOutcome Outcome, int Member)> SkipAsync(long index, bool isForced)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(index);
        Task<(SkipOutcome Outcome, int Member)>? result = null;
        _replica.Step(server =>
        {
            result = _requester.Begin(server, index, isForced);
            Report(server);
        });
        return result ?? Task.FromResult((SkipOutcome.Unknown, 0));
    }

    /// <summary>Lets a held member try once more. False if it is not held, or a skip is being decided.</summary>
    public bool Retry()
    {
        bool isRetried = false;
        _replica.Step(server =>
        {
            if (_held is null || HasPromised)
                return;

            isRetried = true;
            _requester.Abandon();
            _requester.WithdrawStoredRequest();
            Mark.AllowRetry();
            UpdateHold(server);
        });
        return isRetried;
    }

    /// <summary>Has a held member load the leader's snapshot. False unless the leader has applied the entry.</summary>
    public bool Reload() => _replica.Read(_ =>
    {
        if (_state is HoldState.Held or HoldState.AwaitingSnapshot)
            _state = HasLeaderAppliedHeldEntry ? HoldState.AwaitingSnapshot : HoldState.Held;

        return _state == HoldState.AwaitingSnapshot;
    }, otherwise: false);

    /// <summary>
    /// For a member that only replays its log (<c>IHoldHost.IsOffline</c>): skips a command whose skip is not in
    /// that log. Call it before the entry.
    /// </summary>
    public void Assume(EntryPart skipped) => _gate.Skip(skipped);

    /// <exception cref="StorageException">The record of skips is damaged.</exception>
    internal void Open()
    {
        _file = new HoldFile(_replica.Files!);
        _requester.Open(_file);
    }

    /// <summary>At the start, under the lock and before any entry is delivered.</summary>
    internal void Start(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        _file.Skips.ForEach(skip => _gate.Skip(skip.Part));
        if (_host.IsOffline)
        {
            if (_file.Requested is { } requested)
                _gate.Skip(requested);

            _scanner.ScanWholeLog(server);
            return;
        }

        OpenMark(server);
        _skips = [.. _file.Skips];
        _automaticRetry.StartDelay();
        _lastPoll = (_file.Promise.Term, _file.Promise.Round);
        _gate.BlockAt(_file.Promise.Index);
        UpdateHold(server);
    }

    /// <summary>Called under the lock.</summary>
    internal void Stop()
    {
        _gate.Close();
        _requester.Abandon();
    }

    /// <summary>
    /// Whether an index lies between a skipped entry and the entry that records the skip. A snapshot at such an index
    /// would hide the skip. Thread-safe.
    /// </summary>
    internal bool IsBeforeItsSkip(long index) =>
        Array.Exists(_skips, skip => index >= skip.Part.Index && index < skip.LoggedAt);

    internal bool HasSkipIn(long index) => Array.Exists(_skips, skip => skip.Part.Index == index);

    internal bool IsSkipped(EntryPart part) => _gate.IsSkipped(part.Index, part.Ordinal);

    /// <summary>Called before the host gets a committed entry.</summary>
    internal void OnDelivering(in LogEntry entry) => _scanner.Examine(entry);

    internal void Receive(RaftServer server, int from, PeerFrame kind, ref ByteReader reader)
    {
        if (kind == PeerFrame.HoldReport)
            _coordinator.OnReport(server, from, HoldCodec.ReadReport(ref reader));
        else if (kind == PeerFrame.HoldPoll)
            OnPoll(server, HoldCodec.ReadPoll(ref reader));
        else
            OnAnswer(server, HoldCodec.ReadAnswer(ref reader));
    }

    /// <summary>Reads ahead in the committed log, and returns whether all skips up to an index are known.</summary>
    internal bool TryLearnSkipsThrough(RaftServer server, long index) => _scanner.TryScanThrough(server, index);

    internal void OnPoll(RaftServer server, in HoldPoll poll)
    {
        Affinity.Require(ThreadRole.Consensus);

        // A poll can end this member's promise, so the member must first know whether the entry was skipped. A skip
        // from an earlier round is at or before the index DecidedThrough, or will never commit.
        if (IsStale(server, poll) || !TryLearnSkipsThrough(server, poll.DecidedThrough))
            return;

        // One of the skips that were just found may concern the running command.
        if (_state == HoldState.AwaitingRestart)
            return;

        _lastPoll = (poll.Term, poll.Round);
        _leaderApplied = poll.Applied;
        SetPromiseFrom(poll);

        // The first update brings _held up to date for the condition below. Allowing a retry changes only the mark, so
        // it takes a second update to release the member.
        UpdateHold(server);
        if (HasLeaderAppliedHeldEntry && !IsSkipUnderWay && _automaticRetry.TryAllowAfterLeaderApplied())
            UpdateHold(server);

        // The leader answers its own poll only if the poll asks for a promise. Otherwise each answer would cause
        // another poll.
        bool asksForPromise = poll.Promise != 0;
        if (server.Role != RaftRole.Leader || asksForPromise)
            Report(server);
    }

    internal void OnAnswer(RaftServer server, in SkipAnswer answer)
    {
        if (!_requester.Awaits(answer))
            return;

        _requester.HandleRefusalOfStoredRequest(answer);
        UpdateHold(server);
        _requester.Complete(answer.Outcome, answer.Member);
    }

    /// <summary>Handles a committed skip. This may run within Raft, so UpdateHold notifies Raft later.</summary>
    internal void OnSkip(EntryPart part, long loggedAt)
    {
        if (_host.IsOffline)
        {
            _gate.Skip(part);
            return;
        }

        _coordinator.OnSkipCommitted(loggedAt);

        // A known skip can be read again after a restart or a snapshot. It must not complete the pending request, which
        // is matched by index alone and may concern another command of the same entry.
        if (IsSkipped(part) || _state == HoldState.AwaitingRestart)
            return;

        _requester.OnSkipCommitted(part.Index);
        CarryOutSkip(part, loggedAt);
    }

    private void OpenMark(RaftServer server)
    {
        try
        {
            _gate.Mark = ApplyMark.Open(_replica.Files!, server.Cursors.Last);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            _options.Logger.LogWarning("An entry that ends this node cannot be found: {Reason}", exception.Message);
        }

        bool isNewEnvironment = Mark.RecordEnvironment(_host.Environment);
        if (isNewEnvironment)
            _automaticRetry.AllowInNewEnvironment();

        Mark.Save();
    }

    private bool IsStale(RaftServer server, in HoldPoll poll) =>
        poll.Term != server.Term || (poll.Term, poll.Round).CompareTo(_lastPoll) < 0;

    /// <summary>Durably promises not to apply the entry that the poll names, or else ends any promise.</summary>
    private void SetPromiseFrom(in HoldPoll poll)
    {
        Promise promise = poll.Promise > AppliedIndex ? new Promise(poll.Promise, poll.Term, poll.Round) : default;
        if (promise != _file.Promise)
        {
            _file.Promise = promise;
            _file.Save();
            _gate.BlockAt(promise.Index);
        }
    }

    private void OnTick(RaftServer server)
    {
        _scanner.RestartIfSnapshotReceived();
        _slowCommands.OnTick(server, Mark);
        Mark.OnTick(Now);
        if (WantsPolls || Slow is not null)
            _scanner.ScanNextBatch(server);

        if (_held is not null && !IsSkipUnderWay)
            _automaticRetry.AllowAfterDelay(server.Options.ElectionTimeout);

        UpdateHold(server);
        if (Now >= _nextHeartbeatAt)
            OnHeartbeat(server);
    }

    private void OnHeartbeat(RaftServer server)
    {
        _nextHeartbeatAt = Now + (long)server.Options.HeartbeatInterval.TotalMilliseconds;
        _requester.OnHeartbeat(server);
        if (WantsPolls)
            Report(server);

        _coordinator.OnHeartbeat(server);
        CompactSkippedEntries(server);
    }

    /// <summary>Derives from the mark and the file where this member is held, and notifies Raft and the host.</summary>
    private void UpdateHold(RaftServer server)
    {
        long applied = AppliedIndex;
        ReleaseAppliedOrSkipped(applied);
        EntryPart? held = FindHeldCommand();
        LimitDelivery(server, held, applied);
        if (_state == HoldState.MustReload)
            ReplaceWrongState(server, held);
        else
            SetHeldCommand(held);

        _requester.CompleteIfSkipped();
    }

    /// <summary>
    /// Makes Raft stop delivering entries at the held or the promised entry, whichever comes first. A promised entry
    /// may have been delivered already. The gate then blocks the apply loop before anybody sees the result.
    /// </summary>
    private void LimitDelivery(RaftServer server, EntryPart? held, long applied)
    {
        long holdAt = held?.Index ?? 0;
        long promised = _file.Promise.Index;
        if (promised > applied)
            holdAt = holdAt == 0 ? promised : Math.Min(holdAt, promised);

        if (holdAt != server.HeldAt)
            server.HoldAt(holdAt);
    }

    /// <summary>Leaves MustReload, and requests a snapshot to replace the data that a skip has made wrong.</summary>
    private void ReplaceWrongState(RaftServer server, EntryPart? held)
    {
        // The state is set here because SetHeldCommand does nothing if the held command is unchanged.
        _state = StateFor(held);
        SetHeldCommand(held);
        _replica.Digests.Reload(server);
    }

    /// <summary>If the hold has begun, moved or ended, updates the state and notifies the host.</summary>
    private void SetHeldCommand(EntryPart? held)
    {
        if (held?.Position == _held?.Position)
            return;

        if (_state != HoldState.AwaitingRestart)
            _state = StateFor(held);

        _held = held;
        _host.OnChanged();
    }

    private static HoldState StateFor(EntryPart? held) => held is null ? HoldState.Applying : HoldState.Held;

    /// <summary>
    /// Removes each reason for a hold whose command has been applied or skipped. The reasons are the suspect (the
    /// command in which the process has died) and the stored request to skip.
    /// </summary>
    private void ReleaseAppliedOrSkipped(long applied)
    {
        if (EntryPart.At(Mark.Suspect) is { } suspect)
        {
            if (suspect.Index <= applied)
                Mark.ClearSuspect();
            else if (IsSkipped(suspect))
                Mark.AllowRetry(); // clears IsCrashLooping, so that the entry is retried without the skipped command
        }

        if (_file.Requested is { } requested && (requested.Index <= applied || IsSkipped(requested)))
            _requester.WithdrawStoredRequest();
    }

    /// <summary>The earlier of the command in which the process keeps dying and the one requested for a skip.</summary>
    private EntryPart? FindHeldCommand()
    {
        EntryPart? fatal = IsCrashLooping ? EntryPart.At(Mark.Suspect) : null;
        if (_file.Requested is { } requested && (fatal is null || requested.Position < fatal.Position))
            return requested;

        return fatal;
    }

    /// <summary>Skips a command that has not been applied here; otherwise the state must be reloaded.</summary>
    private void CarryOutSkip(EntryPart part, long loggedAt)
    {
        // The apply loop must not pass the entry while its position is examined. A promise normally ensures that, but
        // a member that was not polled has given none.
        _gate.BlockAt(part.Index);
        if (AppliedPosition >= part.Start)
        {
            OnAppliedCommandSkipped(part);
        }
        else
        {
            SaveSkipAndEndPromise(part, loggedAt);
            if (part.Includes(Mark.Running))
                _state = HoldState.AwaitingRestart; // only a restart undoes what the command has changed

            _gate.Skip(part);
        }

        // A loop that is in the skipped command stays blocked. Otherwise only a promise that still stands blocks it.
        if (_state == HoldState.AwaitingRestart)
            _host.OnRunningCommandSkipped(part);
        else
            _gate.BlockAt(_file.Promise.Index);
    }

    private void OnAppliedCommandSkipped(EntryPart part)
    {
        _options.Logger.LogError(
            "Entry {Index} was skipped, but this node has applied it. It serves nothing until it has reloaded its "
            + "state", part.Index);
        _replica.Loop.Enqueue(() => _replica.Loop.DiscardsEntries = true);
        _state = HoldState.MustReload;
    }

    private void SaveSkipAndEndPromise(EntryPart part, long loggedAt)
    {
        _options.Logger.LogWarning("Entry {Index} is skipped at an operator's request", part.Index);
        _file.Skips.Add(new LoggedSkip(part, loggedAt));
        _file.Promise = default; // a promise is given only when all earlier skips are known, so this one ends it
        _file.Save();
        _skips = [.. _file.Skips];
    }

    /// <summary>Keeps skipped entries from members that join or lag: they get a snapshot instead.</summary>
    private void CompactSkippedEntries(RaftServer server)
    {
        foreach ((EntryPart part, long loggedAt) in _skips)
        {
            bool isCompacted = _replica.Files!.Log!.Base.Index >= part.Index;
            if (isCompacted || AppliedIndex < loggedAt || _replica.Snapshots.IsInProgress)
                continue;

            // First take a snapshot that includes the skip. A later call then compacts the log, once no outside reader,
            // such as an archiver, needs those entries (RetainedCount).
            if ((server.Status().Snapshot?.Last.Index ?? 0) < loggedAt)
                _replica.Loop.Enqueue(_replica.Snapshots.TakeUnlessPaused);
            else if (_replica.Snapshots.RetainedCount(part.Index) == 0)
                server.CompactLog(part.Index);
        }
    }

    private void Report(RaftServer server)
    {
        HoldReport report = new()
        {
            Term = server.Term,
            Round = _lastPoll.Term == server.Term ? _lastPoll.Round : 0,
            AppliedPosition = AppliedPosition,
            EverAppliedPosition = Mark.Passed,
            CurrentPosition = _held?.Position ?? Mark.Running,
            IsHeld = _held is not null,
            WantsPolls = WantsPolls,
            WantsSnapshot = _state == HoldState.AwaitingSnapshot,
            Request = _requester.Undecided,
        };
        SendToLeader(server, report);
    }

    private void SendToLeader(RaftServer server, in HoldReport report)
    {
        if (server.Role == RaftRole.Leader)
            _coordinator.OnReport(server, server.NodeId, report);
        else if (server.Leader != 0 && _host.IsSupportedBy(server.Leader))
            HoldCodec.Write(_links.LinkTo(server.Leader)?.Queue, report);
        else if (_links.LinkTo(server.Leader)?.Queue is not null) // the leader is connected, but too old
            OnAnswer(server, new SkipAnswer(report.Request.Id, SkipOutcome.MemberTooOld, server.Leader));
    }
}
