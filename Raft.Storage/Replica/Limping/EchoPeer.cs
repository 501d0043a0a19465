using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>
/// What this member has measured of one peer, and what that peer has last reported. Some echoes ask for a padded reply,
/// whose extra bytes reveal the peer's bandwidth.
/// </summary>
/// <remarks>
/// Three properties tell a peer that is down from one that is slow, and from a broken link:
/// <code>
/// IsUp                     frames of any kind arrive from it, so it may be slow, but is not down
/// HasStoppedAnswering      it answers no echoes, for whatever reason
/// UnansweredWhileRunning   counts the echoes that it misses although it runs; many mean a broken link
/// </code>
/// </remarks>
internal sealed class EchoPeer(Member member)
{
    /// <summary>How many echoes can be in flight. Each has a slot in a ring, which is the same for all peers.</summary>
    public const int Slots = 32;

    private const int EchoesToLearnDistance = 5;
    private const int MaxUnansweredEchoes = 10;

    private static readonly TimeSpan LongAgo = TimeSpan.FromDays(-1);
    private static readonly TimeSpan SilenceUntilDown = TimeSpan.FromSeconds(3);

    private readonly Sample[] _samples = new Sample[Slots];
    private TimeSpan _lastContactAt = LongAgo;

    // All bytes received from the peer. A reply may be late only because it was queued behind them (see BytesDuring).
    private long _wholeFrameBytes;
    private int _partialFrameBytes;

    private long _sentEchoes;
    private long _unansweredEchoes;

    public Member Member { get; set; } = member;

    public int Id => Member.Id;

    public EchoReport Report { get; } = new();

    public TimeSpan ReportedAt { get; set; } = LongAgo;

    /// <summary>Its shortest recent round trip, which is put down to distance and not to a fault.</summary>
    public PeerDistance Distance { get; } = new();

    /// <summary>The most by which a recent round trip has exceeded what the distance explains.</summary>
    public RecentMaximum LongestDelay { get; } = new(Thresholds.DelayMemory);

    public CatchUpTracker CatchUp { get; } = new();

    /// <summary>The history of its late answers.</summary>
    public LateEchoes Late { get; } = new();

    public Finding Finding { get; set; }

    /// <summary>Whether the peer gets echoes even in an idle cluster, because its distance is not known yet.</summary>
    public bool IsNew => _sentEchoes < EchoesToLearnDistance;

    /// <summary>How much longer than usual its last padded reply took; zero before the first.</summary>
    public TimeSpan PaddingTime { get; private set; }

    /// <summary>Whether many echoes in a row got no answer, for any reason. The peer may simply be down.</summary>
    public bool HasStoppedAnswering => _unansweredEchoes > MaxUnansweredEchoes;

    /// <summary>
    /// The echoes in a row that it has not answered, although this or another member was in contact with it. A high
    /// count means that the link to it is broken, and not that it is down.
    /// </summary>
    public long UnansweredWhileRunning { get; private set; }

    /// <summary>
    /// Whether its answers have lately been late or missing. One unanswered echo is normal, because an echo counts as
    /// unanswered from the moment that it is sent.
    /// </summary>
    public bool IsSuspect => Late.IsInStreak || Finding >= Finding.OftenLate || UnansweredWhileRunning > 1;

    private long ReceivedBytes => _wholeFrameBytes + _partialFrameBytes;

    /// <summary>Whether anything has arrived from it in the last seconds.</summary>
    public bool IsUp(TimeSpan now) => now - _lastContactAt < SilenceUntilDown;

    public bool HasCurrentReport(TimeSpan now) => now - ReportedAt < Thresholds.MaxReportAge;

    public void OnFrame(int length, TimeSpan now)
    {
        _lastContactAt = now;
        _wholeFrameBytes += length;

        // If this frame is the partial one, its bytes must not count twice. A frame that is too short to be that one
        // has overtaken it, which is possible because large frames have a connection of their own.
        if (length >= _partialFrameBytes)
            _partialFrameBytes = 0;
    }

    /// <summary>Records how many bytes of an incomplete frame have arrived so far.</summary>
    public void OnPartialFrame(int length, TimeSpan now)
    {
        _lastContactAt = now;
        _partialFrameBytes = length;
    }

    /// <summary>Records that this member has begun an echo, even if it cannot be sent to this peer.</summary>
    /// <param name="slot">The echo's slot.</param>
    /// <param name="isSent">False if there is no connection.</param>
    /// <param name="isRunning">Whether this or another member is in contact with the peer.</param>
    public void OnEchoBegun(int slot, bool isSent, bool isRunning)
    {
        _samples[slot] = new Sample(isSent, BytesAtEcho: ReceivedBytes);
        _unansweredEchoes++;
        if (isSent)
            _sentEchoes++;

        if (isRunning)
            UnansweredWhileRunning++;
        else
            UnansweredWhileRunning = 0;
    }

    /// <param name="slot">The echo's slot; null if the echo has timed out.</param>
    /// <param name="echo">The echo that the peer has answered.</param>
    /// <param name="now">The time.</param>
    public void OnReply(int? slot, Echo echo, TimeSpan now)
    {
        TimeSpan roundTrip = now - echo.SentAt;
        _unansweredEchoes = 0;
        UnansweredWhileRunning = 0;
        Distance.Add(roundTrip);

        if (echo.IsPadded)
        {
            PaddingTime = roundTrip - Distance.UsualRoundTrip;
        }
        else
        {
            // Ordinary jitter is no sign of a slow network.
            TimeSpan usualWithJitter = Thresholds.DistanceFactor * Distance.UsualRoundTrip;
            LongestDelay.Add(roundTrip - usualWithJitter, now);
        }

        if (slot is { } index && OwesReply(index))
            _samples[index] = _samples[index] with { RoundTrip = roundTrip, BytesAtReply = ReceivedBytes };
    }

    public bool WasSent(int slot) => _samples[slot].IsSent;

    public bool OwesReply(int slot) => WasSent(slot) && RoundTrip(slot) is null;

    /// <summary>The round trip of an echo; null without an answer.</summary>
    public TimeSpan? RoundTrip(int slot) => _samples[slot].RoundTrip;

    /// <summary>The bytes that the peer has delivered while an echo waited for its answer.</summary>
    public long BytesDuring(int slot) => (_samples[slot].BytesAtReply ?? ReceivedBytes) - _samples[slot].BytesAtEcho;

    private readonly record struct Sample(
        bool IsSent, long BytesAtEcho, TimeSpan? RoundTrip = null, long? BytesAtReply = null);
}
