using System.Runtime.InteropServices;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Measures the round trip to each peer, and has Raft pipeline its messages where the network causes most of the delay.
/// Raft cannot measure that itself, because its clock advances only with each tick. Used under the consensus lock.
/// </summary>
internal sealed class PeerRoundTrips(TimeProvider time, RaftTracing tracing)
{
    private readonly Dictionary<int, RoundTripEstimator> _peers = [];
    private (long Term, bool IsPreVote, TimeSpan SentAt) _campaign; // the first request for these votes

    public bool IsPipelined(int peer) => _peers.TryGetValue(peer, out RoundTripEstimator? link) && link.Depth > 1;

    public void ForgetRemoved(ClusterConfiguration members) => _peers.ForgetRemoved(members);

    /// <inheritdoc cref="RoundTripEstimator.OnSent"/>
    public void OnSent(int to, long term, long number)
    {
        ref RoundTripEstimator? link = ref CollectionsMarshal.GetValueRefOrAddDefault(_peers, to, out _);
        link ??= new RoundTripEstimator(time);
        link.OnSent(term, number);
    }

    /// <inheritdoc cref="RoundTripEstimator.OnReply"/>
    public TimeSpan? OnReply(RaftServer server, int from, long term, long number)
    {
        if (!_peers.TryGetValue(from, out RoundTripEstimator? link) || link.OnReply(term, number) is not { } sample)
            return null;

        server.SetPipelineDepth(from, link.Depth);
        tracing.Write(RaftTrace.RaftLibrary,
            $"round trip to node {from}: {(long)sample.TotalMicroseconds} us, pipeline depth {link.Depth}");
        return sample;
    }

    public void OnSent(in VoteRequest request)
    {
        if (_campaign.Term != request.Term || _campaign.IsPreVote != request.IsPreVote)
            _campaign = (request.Term, request.IsPreVote, time.Elapsed());
    }

    /// <summary>At least the round trip of a vote. Null for a refusal, which may answer an earlier campaign.</summary>
    public TimeSpan? OnReply(in VoteReply reply) =>
        reply.Granted && _campaign.Term == reply.Term && _campaign.IsPreVote == reply.IsPreVote
            ? time.Elapsed() - _campaign.SentAt : null;
}

/// <summary>
/// Estimates how much of the round trip to one peer is spent in the network, and derives the link's pipeline depth.
/// </summary>
/// <remarks>
/// It times one message at a time, and only those that the peer answers without its disk: the first append of a round,
/// or a request for a read index. A sample also includes queueing for the processors, which more messages would make
/// worse. So any sample lowers the estimate, but only a period of nearly equal samples raises it: queueing varies, and
/// distance does not. A link with jitter has no such period, but its estimate is raised if the minima of many periods
/// are nearly equal.
/// </remarks>
internal sealed class RoundTripEstimator(TimeProvider time)
{
    // A period ends once it has MinSamples and has lasted for MinPeriod. The minima of PeriodsWithJitter periods are
    // compared at a time.
    private const int MinSamples = 5;
    private const int PeriodsWithJitter = 10;

    private static readonly TimeSpan MinPeriod = TimeSpan.FromSeconds(1);

    // A shorter round trip consists mostly of system calls and wake-ups.
    private static readonly TimeSpan MinNetworkDelay = TimeSpan.FromMicroseconds(600);

    // The pipeline depth allows one message per this interval, a rate that costs little processor time.
    private static readonly TimeSpan MessageSpacing = TimeSpan.FromMicroseconds(200);

    private TimeSpan? _estimate;
    private (long Term, long Number) _lastSent;
    private (long Number, TimeSpan SentAt)? _timed; // the message whose round trip is being measured
    private TimeSpan _periodStart;
    private Samples _period;
    private Samples _periodMinima;

    /// <summary>The argument for <see cref="RaftServer.SetPipelineDepth"/>.</summary>
    public int Depth { get; private set; } = 1;

    /// <summary>
    /// Records a message with the number that its reply will echo: a leader's heartbeat round, or the id of a
    /// follower's request for a read index. The number never decreases within a term.
    /// </summary>
    public void OnSent(long term, long number)
    {
        bool isNewTerm = term != _lastSent.Term;
        if (isNewTerm)
            _timed = null;

        // Only the first message with a number is timed, because a reply does not say which copy it answers.
        bool hasNumber = number > 0;
        bool isFirstWithNumber = isNewTerm || number > _lastSent.Number;
        if (_timed is null && hasNumber && isFirstWithNumber)
            _timed = (number, time.Elapsed());

        _lastSent = (term, number);
    }

    /// <summary>Records a reply with the number that it echoes. Returns the round trip, if it was timed.</summary>
    public TimeSpan? OnReply(long term, long number)
    {
        if (_timed is not { } timed || term != _lastSent.Term)
            return null;

        // Ignore replies to earlier messages, and numbers not yet sent. A reply to a later message ends the timing too.
        if (number < timed.Number || number > _lastSent.Number)
            return null;

        _timed = null;
        TimeSpan now = time.Elapsed();
        TimeSpan sample = now - timed.SentAt;
        AddSample(sample, now);
        return sample;
    }

    private void AddSample(TimeSpan sample, TimeSpan now)
    {
        if (_estimate is null || sample < _estimate)
            _estimate = sample;

        if (_period.Count == 0)
            _periodStart = now;

        _period = _period.With(sample);
        if (_period.Count >= MinSamples && now - _periodStart >= MinPeriod)
            EndPeriod();

        Depth = _estimate < MinNetworkDelay ? 1 : (int)(_estimate.Value / MessageSpacing);
    }

    private void EndPeriod()
    {
        _periodMinima = _periodMinima.With(_period.Min);
        if (_periodMinima.Count == PeriodsWithJitter)
        {
            if (_periodMinima.AreNearlyEqual)
                _estimate = _periodMinima.Min;

            _periodMinima = default;
        }

        if (_period.AreNearlyEqual)
            _estimate = _period.Min;

        _period = default;
    }

    private readonly record struct Samples(int Count, TimeSpan Sum, TimeSpan Min)
    {
        /// <summary>Whether the mean is at most a quarter above the minimum.</summary>
        public bool AreNearlyEqual => Sum / Count <= 1.25 * Min;

        public Samples With(TimeSpan sample) => new(Count + 1, Sum + sample, Count == 0 || sample < Min ? sample : Min);
    }
}
