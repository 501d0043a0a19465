using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Digests;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Compares the states of the members, and repairs this member if it differs from the majority. Raft guarantees equal
/// logs; this detects what makes states differ nevertheless, such as faulty memory or a nondeterministic state machine.
/// </summary>
/// <remarks>
/// <para>
/// The leader names a log index. Each member captures its state when it has applied exactly that entry, and replies
/// with a digest. The leader then sends all members the digest that a majority of the voters has, if there is such a
/// majority. This message is the "verdict", and each member compares its own digest with it. Nothing is written to the
/// log. A new member's digest counts only once the member is confirmed, by agreeing with the existing members.
/// </para>
/// <para>
/// A member that differs stops serving, applying and leading (<see cref="RaftServer.RequireSnapshot"/>), copies its
/// data files for later diagnosis, and asks the leader for a snapshot. The leader sends the snapshot only if the
/// leader's own digest matched the majority's. The diverged member keeps its vote and its log throughout, so it still
/// counts towards the quorum and nothing that it has acknowledged is lost.
/// </para>
/// </remarks>
internal sealed class StateDigests
{
    /// <summary>The empty file that is in a member's data directory while <see cref="IsDiverged"/> is true.</summary>
    public const string MarkerFileName = "raft.diverged";

    /// <summary>The longest time that a comparison may take.</summary>
    internal const long MaxRoundMilliseconds = 10 * 60 * 1000;

    private readonly RaftReplica _replica;
    private readonly IDigestSource? _source; // null if the host computes no digests, and so is _coordinator
    private readonly IPeerLinks _links;
    private readonly ILogger _logger;
    private readonly DigestCoordinator? _coordinator;
    private readonly DivergenceFiles _divergenceFiles;

    private readonly StateConfirmation _confirmation;
    private readonly RepairBackoff _backoff = new();
    private readonly ComparisonHistory _history;
    private readonly PendingComparisons _pending; // the unanswered CompareAsync calls
    private volatile OwnDigest? _own; // for the latest request that this member accepted; a repair clears it
    private volatile bool _isDiverged;

    private volatile bool _isCopyingFiles;
    private BackgroundThread? _copyThread;

    private long _awaitedIndex;
    private long _askAgainAt; // when OnTick may repeat AskLeader, in monotonic milliseconds

    internal StateDigests(RaftReplica replica, IPeerLinks links, ReplicaOptions options)
    {
        _replica = replica;
        _links = links;
        _source = options.DigestSource;
        _logger = options.Logger;
        _coordinator = _source is null ? null : new DigestCoordinator(replica, this, _source, links);
        _divergenceFiles = new DivergenceFiles(replica);
        _confirmation = new StateConfirmation(replica, _logger);
        _history = new ComparisonHistory(_logger);
        _pending = new PendingComparisons(replica.Time);
        replica.Housekeeping += OnTick;
        replica.StateChanged += _ => OnLeaderChanged();
    }

    /// <summary>
    /// Raised under the consensus lock when <see cref="IsDiverged"/> has changed, with its new value.
    /// </summary>
    public event Action<bool>? DivergedChanged;

    /// <summary>Whether this member's state differs from the majority's and has not been replaced yet.</summary>
    public bool IsDiverged => _isDiverged;

    /// <summary>When this member was last found to differ, since its start; null if it never was.</summary>
    public DateTimeOffset? DivergedAt { get; private set; }

    /// <summary>
    /// The latest conclusive comparison: one with enough digests to show agreement or a difference. Null before the
    /// first.
    /// </summary>
    public StateComparison? Latest => _history.Latest;

    /// <summary>
    /// Whether to raise an alert: states differ and no majority agrees, or this member's state has differed within the
    /// last hour. A repair takes only seconds, so the alert stays on for an hour in order to be noticed.
    /// </summary>
    public bool NeedsAttention => _isDiverged || OpenDifference?.Outcome == ComparisonOutcome.NoMajority
        || (IsAdvisory && OpenDifference is not null) || _replica.Time.GetUtcNow() - DivergedAt < TimeSpan.FromHours(1);

    /// <summary>Whether this member's latest digest was advisory, so that no difference is repaired.</summary>
    internal bool IsAdvisory { get; private set; }

    /// <summary>Whether this member had been repaired before when it was last found to differ.</summary>
    internal bool HasDifferedAgain => _backoff.Delay > 0;

    /// <summary>The name of the folder with the latest copies of this member's state.</summary>
    internal string CopiesFolder { get; private set; } = DivergenceFiles.FolderName;

    /// <summary>The difference between members that is believed to persist; null if there is none.</summary>
    internal StateComparison? OpenDifference => _history.OpenDifference;

    /// <summary>Whether this member had the majority's digest when it was last compared.</summary>
    internal bool AgreesWithMajority { get; private set; }

    private long Now => _replica.Time.Milliseconds();

    /// <summary>
    /// Asks the leader to compare the states now. The result is inconclusive if no leader starts the comparison in
    /// time.
    /// </summary>
    public Task<StateComparison> CompareAsync()
    {
        Completion<StateComparison>? result = null;
        _replica.Step(server =>
        {
            if (_source is not { IsSupportedByAll: true })
                return;

            result = _pending.Add(server);
            AskLeader(server);
        });
        return result?.Task ?? Task.FromResult(StateComparison.None);
    }

    /// <summary>At the start, under the lock: resumes a repair that a restart has interrupted.</summary>
    /// <param name="server">This member's server.</param>
    /// <param name="isOrigin">Whether the cluster's state originates from this member.</param>
    internal void Start(RaftServer server, bool isOrigin)
    {
        Affinity.Require(ThreadRole.Consensus);
        _confirmation.Start(server, isOrigin && _source is not null);
        if (!_divergenceFiles.IsIncomplete)
            _backoff.OnDifference(Now); // the copies show one before this start

        if (!_divergenceFiles.IsMarked)
            return;

        _logger.LogError("This node's state differed from the majority's. It serves nothing until it has reloaded it");
        BeginRepair(server, copiesFiles: _divergenceFiles.IsIncomplete);
    }

    /// <summary>
    /// Completes the pending <see cref="CompareAsync"/> calls as inconclusive. Needs the consensus lock.
    /// </summary>
    internal void Stop() => _pending.AbandonAll();

    /// <summary>
    /// Logs an error if this member is diverged. Called before an operator forces this node to recover from the loss of
    /// a quorum. Such a recovery cancels the repair, so the node keeps its wrong state.
    /// </summary>
    internal void WarnIfDiverged()
    {
        if (_isDiverged)
        {
            _logger.LogError(
                "This node is recovered although its state differed from the majority's, so its state may be wrong. "
                + "{Folder} has its files from that time", _divergenceFiles.Folder);
        }
    }

    /// <summary>Replaces a state that is known to be wrong without a comparison.</summary>
    internal void Reload(RaftServer server)
    {
        if (!_isDiverged)
            BeginRepair(server, copiesFiles: true);
    }

    internal void JoinCopyThread(TimeSpan timeout) => _copyThread?.Join(timeout);

    /// <summary>Called for every entry, after it was queued on the apply loop.</summary>
    internal void OnDelivered(long index)
    {
        if (index == _awaitedIndex)
            EnqueueCapture();
    }

    internal void Receive(RaftServer server, int from, PeerFrame kind, ref ByteReader reader)
    {
        switch (kind)
        {
            case PeerFrame.DigestRequest:
                long term = reader.Long();
                long index = reader.Long();
                if (term >= server.Term)
                    OnRequest(server, from, index);

                break;
            case PeerFrame.DigestReply:
                long compared = reader.Long();
                (ComputedDigest? digest, bool isConfirmed) = DigestCodec.ReadDigest(ref reader);
                _coordinator?.OnDigest(server, from, compared, digest, isConfirmed);
                break;
            case PeerFrame.DigestVerdict:
                OnVerdict(server, DigestCodec.ReadVerdict(ref reader));
                break;
            case PeerFrame.DigestWanted:
                _coordinator?.OnComparisonRequested(server);
                break;
            case PeerFrame.ReloadWanted:
                long damaged = reader.OptionalLong();
                if (damaged == 0)
                    _coordinator?.OnSnapshotRequested(server, from);
                else
                    _replica.Snapshots.Provide(server, from, damaged);

                break;
        }
    }

    /// <summary>
    /// Handles the leader's request for the digest at a log index. To decline the request, this member replies with a
    /// null digest.
    /// </summary>
    internal void OnRequest(RaftServer server, int leader, long index)
    {
        Affinity.Require(ThreadRole.Consensus);
        _confirmation.OnRequest();
        _pending.OnComparisonBegun(index);

        // If this member is still computing an earlier digest, it declines the new request. It finishes the earlier
        // digest and compares it with the verdict of that earlier comparison.
        if (_source is null || _isDiverged || _own is { Stage: DigestStage.Computing })
        {
            Reply(server, leader, index, digest: null);
            return;
        }

        _own = new OwnDigest(index, leader);
        _awaitedIndex = index;
        EnqueueCapture(); // the entry may have been delivered already
    }

    internal void OnVerdict(RaftServer server, DigestVerdict verdict)
    {
        Affinity.Require(ThreadRole.Consensus);
        StateComparison comparison = verdict.Comparison;
        _history.Record(comparison, IsAdvisory);

        // The flag is only cleared here. CompareOwn alone sets it, once this member's own digest has matched.
        if (comparison.Differing.Count > 0 && !comparison.Agreeing.Contains(server.NodeId))
            AgreesWithMajority = false;

        _confirmation.OnVerdict(server, verdict, IsAdvisory);
        _coordinator?.OnVerdict(verdict);
        _pending.OnComparisonEnded(comparison);
        if (_own is { } own && own.Index == comparison.Index)
        {
            own.Majority = verdict.Majority;
            CompareOwn(server, own);
        }
    }

    private void EnqueueCapture()
    {
        if (_own is { } own)
            _replica.Loop.Enqueue(() => Capture(own));
    }

    /// <summary>Starts computing the digest once the requested entry is applied. Runs on the apply loop.</summary>
    private void Capture(OwnDigest own)
    {
        Affinity.Require(ThreadRole.Apply);
        ApplyLoop loop = _replica.Loop;

        // Both OnRequest and OnDelivered queue this method, so a call may be outdated, repeated or too early.
        if (own != _own || own.Stage != DigestStage.AwaitingEntry || loop.AppliedIndex < own.Index)
            return;

        own.Stage = DigestStage.Computing;

        // If this member has already applied later entries, the requested state is gone, so it declines.
        if (loop.AppliedIndex == own.Index && !loop.IsInstallingSnapshot)
            _source!.Compute(Complete);
        else
            Complete(digest: null);

        void Complete(ComputedDigest? digest) => _replica.Step(server =>
        {
            own.Stage = DigestStage.Replied;
            own.Digest = digest;
            IsAdvisory = digest?.IsAdvisory ?? IsAdvisory;
            Reply(server, own.Leader, own.Index, digest);
            CompareOwn(server, own);
        });
    }

    private void Reply(RaftServer server, int leader, long index, ComputedDigest? digest)
    {
        // A leader with another build does not know which digests are advisory, and must not act on them.
        bool counts = _confirmation.IsConfirmed && digest is not { IsAdvisory: true };
        if (leader == server.NodeId)
            _coordinator!.OnDigest(server, leader, index, digest, counts);
        else
            DigestCodec.WriteReply(_links.LinkTo(leader)?.Queue, index, digest, counts);
    }

    /// <summary>Compares this member's digest with the majority's, once both have arrived.</summary>
    private void CompareOwn(RaftServer server, OwnDigest own)
    {
        if (own != _own || own is not { Digest: { IsAdvisory: false } digest, Majority: { } majority })
            return;

        if (digest.Version != majority.Version)
            return; // they were computed by different algorithms

        AgreesWithMajority = digest.Value == majority.Value;
        if (AgreesWithMajority)
        {
            _confirmation.Confirm();
            return;
        }

        _logger.LogError(
            "This node's state differs from the majority's at entry {Index}. It serves nothing until it has reloaded "
            + "it, and copies its files to {Folder}. If the majority is wrong, that folder may hold the only copy of "
            + "acknowledged writes: to find them, load its file state-in-memory into a separate node and compare the "
            + "data (see docs/repairs.md#nodes-whose-data-differs)", own.Index, _divergenceFiles.NextFolder);
        _backoff.OnDifference(Now);
        if (HasDifferedAgain)
        {
            _logger.LogError(
                "This node differs again after its repair, so the cause is probably a bug. It keeps its vote, and "
                + "waits {Seconds} s before it reloads", _backoff.Delay / 1000);
        }

        BeginRepair(server, copiesFiles: true);
    }

    private void BeginRepair(RaftServer server, bool copiesFiles)
    {
        _isCopyingFiles = copiesFiles;
        if (copiesFiles)
            CopiesFolder = Path.GetFileName(_divergenceFiles.NextFolder);

        _own = null;
        DivergedAt = _replica.Time.GetUtcNow();
        server.RequireSnapshot("its state differs from the majority's");
        SetDiverged(true);
        if (copiesFiles)
            _copyThread = BackgroundThread.Start("diverged files", MarkAndCopyFiles);
    }

    private void SetDiverged(bool isDiverged)
    {
        Invariant.Check(isDiverged || _replica.Steps.Server is not { NeedsSnapshot: true },
            "a member serves again only once its state has been replaced");
        _isDiverged = isDiverged;
        _replica.Loop.Enqueue(() => _replica.Loop.IsDiverged = isDiverged);
        DivergedChanged?.Invoke(isDiverged);
    }

    private void MarkAndCopyFiles()
    {
        string folder = _divergenceFiles.NextFolder;
        try
        {
            _divergenceFiles.Mark();
            _divergenceFiles.Preserve(folder);
        }
        catch (Exception exception) when (exception
            is IOException or StorageException or UnauthorizedAccessException or ObjectDisposedException)
        {
            _logger.LogWarning("The copies in {Folder} are incomplete: {Reason}", folder, exception.Message);
        }

        _isCopyingFiles = false;
    }

    private void OnTick(RaftServer server)
    {
        EndRepairIfDone(server);
        _history.ForgetRemoved(server.Configuration);
        _coordinator?.OnTick(server);
        _pending.AbandonExpired();

        bool waitsForLeader = _isDiverged || _pending.HasCalls || WantsConfirmation(server);
        if (waitsForLeader && Now >= _askAgainAt)
            AskLeader(server);
    }

    private bool WantsConfirmation(RaftServer server) =>
        !_isDiverged && _confirmation.WantsComparison(server) && _source is { IsSupportedByAll: true };

    /// <summary>
    /// Asks the leader for the snapshot or the comparison that this member waits for. Called repeatedly, because frames
    /// may be lost and the leader may change.
    /// </summary>
    private void AskLeader(RaftServer server)
    {
        _askAgainAt = Now + (long)server.Options.HeartbeatInterval.TotalMilliseconds;
        IFrameQueue? leader = server.Role == RaftRole.Leader ? null : _links.LinkTo(server.Leader)?.Queue;

        // The snapshot would replace the files that are being copied for diagnosis, so the request waits for the copy.
        if (server.NeedsSnapshot && !_isCopyingFiles && _backoff.IsDue(Now))
            DigestCodec.WriteEmpty(leader, PeerFrame.ReloadWanted);

        bool wantsComparison = _pending.NeedsComparison || WantsConfirmation(server);
        if (!wantsComparison)
            return;

        if (server.Role == RaftRole.Leader)
            _coordinator!.OnComparisonRequested(server);
        else
            DigestCodec.WriteEmpty(leader, PeerFrame.DigestWanted);
    }

    private void EndRepairIfDone(RaftServer server)
    {
        // NeedsSnapshot is set by BeginRepair, and Raft clears it when the snapshot is installed.
        if (!_isDiverged || server.NeedsSnapshot || _isCopyingFiles)
            return;

        try
        {
            _divergenceFiles.Unmark();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            _logger.LogWarning("The state will be reloaded again at the next start: {Reason}", exception.Message);
        }

        _logger.LogWarning("This node serves again, from entry {Index}", _replica.Loop.AppliedIndex);
        _confirmation.OnRepaired();
        SetDiverged(false);
    }

    private void OnLeaderChanged()
    {
        _coordinator?.OnLeaderChanged();
        _confirmation.OnLeaderChanged();
        if (_replica.Steps.Server is not { } server)
            return;

        EndRepairIfDone(server); // a forced recovery ends the repair; the process may exit before the next tick
        _pending.OnLeaderChanged(server);
    }

    private enum DigestStage
    {
        AwaitingEntry,
        Computing,
        Replied,
    }

    /// <summary>This member's part in a comparison. Its digest and the verdict may arrive in either order.</summary>
    private sealed class OwnDigest(long index, int leader)
    {
        public long Index => index;

        public int Leader => leader;

        public DigestStage Stage { get; set; }

        public ComputedDigest? Digest { get; set; }

        public ComputedDigest? Majority { get; set; } // null until a verdict brings the majority's digest
    }
}
