using System.Runtime.ExceptionServices;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// Saves the term and the vote on another thread, so that a slow or hung disk does not block the consensus lock, and
/// with it every deadline and status command. Used under that lock.
/// </summary>
/// <remarks>
/// Raft assumes that a save is durable at once, so nothing that depends on it may leave the process until it really is
/// durable. Raft's messages are delayed until then, and the entries and snapshots of a term that is not saved are not
/// given to Raft (<see cref="MayStore"/>). To the other members, and to this one after a crash, that looks like a slow
/// network.
/// </remarks>
internal sealed class TermWriter(ReplicaFiles files, IPeerLinks links, RaftSteps steps)
{
    /// <summary>The name by which a simulator knows the thread.</summary>
    public const string ThreadName = "term";

    // Beyond this, the oldest message is dropped, and Raft repeats it. Only a leader's heartbeats cause so many.
    private const int MaxDelayedFrames = 256;

    // After a slow save, no pre-vote is requested for PreVotePauseFactor times its duration, but at most for
    // MaxPauseTimeouts election timeouts.
    private const double PreVotePauseFactor = 1.25;
    private const int MaxPauseTimeouts = 10;

    // Each frame waits until the term and vote that were current when it was queued are durable.
    private readonly Queue<(Vote Needed, int To, byte[] Frame)> _delayed = new(0);

    // If the log has no thread of its own, saves are synchronous too. A simulator schedules the thread's work itself.
    private readonly bool _savesInBackground = files.Log!.Syncer.HasThread || Platform.IsSimulated;
    private Vote _requested = Vote.Of(files.Identity); // the latest that Raft has asked to save
    private Vote _saved = Vote.Of(files.Identity);
    private bool _isBackgroundSavePending; // from StartBackgroundSave until OnWritten
    private long _runningSince; // a timestamp; 0 while the thread does not wait for the disk
    private (long From, TimeSpan Length) _preVotePause;

    /// <summary>Whether Raft's term or vote is not durable yet.</summary>
    public bool IsSaving => _saved != _requested;

    /// <summary>How long the save in progress has taken so far, or zero. Thread-safe.</summary>
    public TimeSpan Running
    {
        get
        {
            long since = Volatile.Read(ref _runningSince);
            return since == 0 ? TimeSpan.Zero : Platform.ElapsedSince(since);
        }
    }

    /// <summary>
    /// Makes a term and a vote durable before it returns. That is needed if Raft appends an entry of the new term in
    /// the same step, as the only voter does.
    /// </summary>
    public void Save(long term, int votedFor)
    {
        _requested = new Vote(term, votedFor);
        Write(_requested);
        OnDurable(_requested);
    }

    /// <summary>Begins to make a term and a vote durable.</summary>
    public void BeginSave(long term, int votedFor)
    {
        if (!_savesInBackground)
        {
            Save(term, votedFor);
            return;
        }

        _requested = new Vote(term, votedFor);
        if (!_isBackgroundSavePending)
            StartBackgroundSave();
    }

    /// <summary>Whether entries and snapshots that the leader of a term has sent may be stored and applied.</summary>
    public bool MayStore(long term) => term <= _saved.Term || !_savesInBackground;

    /// <summary>A queue whose frames go to a member once the present term and vote are durable.</summary>
    public IFrameQueue DelayFor(int node) => new DelayingQueue(this, node);

    /// <summary>
    /// False during a slow save: one that has taken longer than a heartbeat interval. Suppose this member is saving its
    /// vote for A, and grants B a pre-vote. Both replies would leave when the save ends, so B could depose A as soon as
    /// A is elected.
    /// </summary>
    public bool MayAnswerPreVotes(RaftOptions options) => Running <= options.HeartbeatInterval;

    /// <summary>
    /// False during a slow save, and for about as long after it. The other voters' disks are probably as slow, and a
    /// new term would discard the votes that they are saving.
    /// </summary>
    public bool MayRequestPreVotes(RaftOptions options) =>
        MayAnswerPreVotes(options) && Platform.ElapsedSince(_preVotePause.From) >= _preVotePause.Length;

    public void OnLeaderKnown() => _preVotePause = default;

    /// <summary>Called at the end of each step, before the log's thread is woken.</summary>
    public void CheckInvariants(RaftServer server, RaftLog log) => Invariant.Check(
        !IsSaving || (server.Role != RaftRole.Leader && log.Last.Term <= _saved.Term),
        "a member leads a term, or has its entries, only once the term is durable");

    private void Delay(int to, byte[] frame)
    {
        if (_delayed.Count == MaxDelayedFrames)
            _delayed.Dequeue();

        _delayed.Enqueue((_requested, to, frame));
    }

    private void StartBackgroundSave()
    {
        Vote vote = _requested;
        _isBackgroundSavePending = true;
        Volatile.Write(ref _runningSince, Platform.Timestamp);
        if (Platform.Simulation is { } simulation)
            simulation.Schedule(ThreadName, () => WriteAndReport(vote));
        else
            SharedThreads.Logs.Post(() => WriteAndReport(vote));
    }

    /// <summary>Runs outside the lock.</summary>
    private void WriteAndReport(Vote vote)
    {
        ExceptionDispatchInfo? failure = null;
        try
        {
            Write(vote);
        }
        catch (Exception exception)
        {
            failure = ExceptionDispatchInfo.Capture(exception);
        }

        TimeSpan took = Running;
        Volatile.Write(ref _runningSince, 0);

        // Step takes the consensus lock. The ban keeps the apply loop from running on this disk thread afterwards.
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        steps.Step(server =>
        {
            failure?.Throw(); // fails the replica, so the delayed messages never leave
            OnWritten(server, vote, took);
        });
    }

    /// <summary>A <see cref="Save"/> may overtake the thread, which then must not bring back an earlier vote.</summary>
    private void Write(Vote vote) => files.MetadataFile.Update(saved =>
        vote.Covers(Vote.Of(saved)) ? saved with { Term = vote.Term, VotedFor = vote.For } : saved);

    private void OnWritten(RaftServer server, Vote vote, TimeSpan took)
    {
        if (server.Leader == 0 && took > server.Options.HeartbeatInterval)
            PausePreVotes(server.Options, took);

        _isBackgroundSavePending = false;
        OnDurable(vote);

        // Raft may have moved on to another term or vote during the save.
        if (IsSaving)
            StartBackgroundSave();
    }

    private void PausePreVotes(RaftOptions options, TimeSpan saveTime)
    {
        long maxTicks = MaxPauseTimeouts * options.ElectionTimeout.Ticks;
        double ticks = Math.Min(PreVotePauseFactor * saveTime.Ticks, maxTicks);
        _preVotePause = (Platform.Timestamp, new TimeSpan((long)ticks));
    }

    private void OnDurable(Vote vote)
    {
        if (vote.Covers(_saved))
            _saved = vote;

        while (_delayed.TryPeek(out (Vote Needed, int To, byte[] Frame) next) && _saved.Covers(next.Needed))
        {
            _delayed.Dequeue();
            links.LinkTo(next.To)?.Queue?.Append(
                next.Frame.Length, next.Frame, static (span, in frame) => frame.CopyTo(span));
        }
    }

    private sealed class DelayingQueue(TermWriter writer, int to) : IFrameQueue
    {
        void IFrameQueue.Append<TState>(int length, in TState state, SpanWriter<TState> write)
        {
            byte[] frame = new byte[length];
            write(frame, state);
            writer.Delay(to, frame);
        }
    }

    /// <param name="Term">The term.</param>
    /// <param name="For">The member voted for in it, or 0.</param>
    private readonly record struct Vote(long Term, int For)
    {
        public static Vote Of(Metadata metadata) => new(metadata.Term, metadata.VotedFor);

        /// <summary>
        /// Whether this term and vote equal or supersede the other, which then needs no save of its own.
        /// </summary>
        public bool Covers(Vote other) =>
            Term > other.Term || (Term == other.Term && (For == other.For || other.For == 0));
    }
}
