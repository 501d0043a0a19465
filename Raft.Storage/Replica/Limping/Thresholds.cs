namespace Raft.Storage.Limping;

/// <summary>
/// The figures that decide whether a member limps, in the order in which they are applied. About ten echoes are sent a
/// second while a member is under suspicion.
/// </summary>
internal static class Thresholds
{
    // 1. When is one answer late? See PeerComparison.

    /// <summary>An answer may take this many times as long as the other voters', because machines differ.</summary>
    public const double RoundTripFactor = 2;

    /// <summary>It may take this much longer still, which covers the scheduling of a healthy machine.</summary>
    public static readonly TimeSpan Margin = TimeSpan.FromMilliseconds(20);

    /// <summary>The allowance for a peer's extra distance is multiplied by this, as long links have jitter.</summary>
    public const double DistanceFactor = 1.5;

    /// <summary>The allowance for a process that uses a whole core, because requests queue in it.</summary>
    public static readonly TimeSpan FullLoadAllowance = TimeSpan.FromMilliseconds(200);

    // 2. When are late answers more than noise? See LateEchoes. A "streak" is a series of late answers with only short
    // gaps between them.

    /// <summary>A longer gap between late answers ends a streak, so occasional garbage collections form none.</summary>
    public static readonly TimeSpan MaxStreakGap = TimeSpan.FromSeconds(3);

    /// <summary>A streak must last this long, because a shorter fault is not worth a change of leader.</summary>
    public static readonly TimeSpan MinStreak = TimeSpan.FromSeconds(5);

    /// <summary>Each half of a streak needs one late answer in this many, so a single pause is not enough.</summary>
    public const int EchoesPerLateAnswer = 12;

    /// <summary>A warning needs this many separate occasions, so that one or two pauses raise none.</summary>
    public const int FrequentOccasions = 3;

    /// <summary>A steady delay is only one occasion, so this share of late answers raises the warning too.</summary>
    public const double FrequentShare = 1.0 / 3;

    // 3. When is a member clearly worse than another voter? See PeerFindings.

    /// <summary>It must be late this many times as often, or the other would hardly be a better leader.</summary>
    public const double LateShareFactor = 4;

    /// <summary>Such a jump in latency suggests a lost packet, which TCP repeats after 200 ms or more.</summary>
    public static readonly TimeSpan MinLatencySpike = TimeSpan.FromMilliseconds(150);

    // A link's count of such spikes grades its packet loss. The count fades with time, so the limits for one, two and
    // five spikes are a little lower than those numbers.

    /// <summary>The count stays above this for about ten seconds after a single spike.</summary>
    public const double LightLossSpikes = 0.7;

    /// <summary>Two recent spikes are unlikely to be an accident.</summary>
    public const double HeavyLossSpikes = 1.5;

    /// <summary>A link with five recent spikes is too bad to compare another member with.</summary>
    public const double ExtremeLossSpikes = 4.5;

    /// <summary>The share of late answers that a light loss of packets can no longer explain.</summary>
    public const double MostlyLate = 2.0 / 3;

    /// <summary>The share that even a heavy loss cannot explain, whereas a steady delay can.</summary>
    public const double NearlyAlwaysLate = 0.95;

    // 4. What follows from the reports of all members? See LimpVerdict.

    /// <summary>An older report does not count towards a majority, because several newer ones are missing.</summary>
    public static readonly TimeSpan MaxReportAge = TimeSpan.FromSeconds(2);

    /// <summary>A link is broken after this many unanswered echoes, which leaves time to reconnect.</summary>
    public const int EchoesUntilLinkIsBroken = 50;

    // 5. When do a member's own requests wait too long? See WaitComparison and WaitHistory.

    /// <summary>Its requests must wait this many times as long as the others', or clients gain little there.</summary>
    public const int WaitFactor = 4;

    /// <summary>A shorter wait may be due to a burst of requests.</summary>
    public static readonly TimeSpan LongWait = TimeSpan.FromSeconds(1);

    /// <summary>Less evidence is needed at a member that is known to limp.</summary>
    public static readonly TimeSpan LongWaitWhileLimping = TimeSpan.FromMilliseconds(200);

    /// <summary>The leader's wait is trusted for this long, because a bad link delivers few reports.</summary>
    public static readonly TimeSpan MaxLeaderReportAge = TimeSpan.FromSeconds(10);

    /// <summary>Long waits must add up to this time, so that a short stall sends no clients away.</summary>
    public static readonly TimeSpan SlowTimeUntilUnready = TimeSpan.FromSeconds(3);

    // 6. Is a member delayed by its network, or only by its process? See SelfMonitor.

    /// <summary>A round trip passes several threads, so it may meet this many pauses of the process.</summary>
    public const int PausesPerRoundTrip = 3;

    /// <summary>A delay is remembered for longer than <see cref="MaxStreakGap"/>, and so outlasts its streak.</summary>
    public static readonly TimeSpan DelayMemory = TimeSpan.FromSeconds(4);

    /// <summary>A pause is remembered for longer than any delay that it has caused.</summary>
    public static readonly TimeSpan PauseMemory = 2 * DelayMemory;

    /// <summary>A program's leader-only job counts as running until the findings that it caused are gone.</summary>
    public static readonly TimeSpan WorkMemory = MaxStreakGap + MaxReportAge;
}
