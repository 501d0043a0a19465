using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Limping;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Limping;

/// <summary>Node 1 compares the answers of node 2 with those of node 3, ten times a second.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class PeerComparisonTests
{
    private readonly EchoPeers _peers = new();
    private readonly PeerComparison _comparison;
    private TimeSpan _now = TimeSpan.FromHours(1);

    public PeerComparisonTests() => _comparison = new PeerComparison(_peers);

    private EchoPeer Second => _peers.Find(2)!;

    [SetUp]
    public void MeasureTheUsualRoundTrips()
    {
        Configure("b");
        Exchange(echoes: 5, second: 1, third: 1);
    }

    [TestCase(21, 1, false)]
    [TestCase(23, 1, true)]
    [TestCase(79, 30, false)]
    [TestCase(81, 30, true)]
    public void AnAnswer_IsLateAfterTwiceTheOtherVotersTime_AndAMargin(int second, int third, bool isSlow)
    {
        Exchange(echoes: 60, second, third);
        Assert.That(Second.Finding, Is.EqualTo(isSlow ? Finding.Slow : Finding.Answers));
    }

    [TestCase(100, 90, false)]
    [TestCase(70, 90, false)]
    [TestCase(20, 90, true)]
    public void ABusyProcess_MayTakeLonger(byte load, int second, bool isSlow)
    {
        Second.Report.Load = load;
        Exchange(echoes: 60, second, third: 1);
        Assert.That(Second.Finding, Is.EqualTo(isSlow ? Finding.Slow : Finding.Answers));
    }

    [TestCase(40, false)]
    [TestCase(1, true)]
    public void ABacklog_IsAllowedFor_IfTheOtherVoterWouldDeliverItNoFaster(int paddingTime, bool isSlow)
    {
        Exchange(echoes: 80, second: 90, third: 1, bytes: EchoCodec.PaddingBytes, paddingTime);
        Assert.That(Second.Finding, Is.EqualTo(isSlow ? Finding.Slow : Finding.Answers));
    }

    [Test]
    public void OnePause_AfterSomeNoise_IsNoVerdict()
    {
        for (int i = 0; i < 2; i++)
        {
            Exchange(echoes: 1, second: 50, third: 1);
            Exchange(echoes: 27, second: 1, third: 1);
        }

        Exchange(echoes: 9, second: 90, third: 1);
        Assert.That(Second.Finding, Is.Not.EqualTo(Finding.Slow));
    }

    [TestCase(4, false, false, true)]
    [TestCase(4, true, false, false)]
    [TestCase(4, true, true, true)]
    [TestCase(8, true, false, true)]
    public void OneLatencySpikeOfTheOtherVoter_AllowsForALinkThatIsLateNowAndThen(
        int lateOfTen, bool hasSpike, bool isStarved, bool isSlow)
    {
        Second.Report.Flags = isStarved ? EchoFlags.IsStarved : EchoFlags.None;
        for (int second = 0; second < 7; second++)
        {
            Exchange(echoes: lateOfTen, second: 90, third: 1);
            Exchange(echoes: 1, second: 1, third: hasSpike && second == 1 ? 200 : 1);
            Exchange(echoes: 9 - lateOfTen, second: 1, third: 1);
        }

        Assert.That(Second.Finding, Is.EqualTo(isSlow ? Finding.Slow : Finding.OftenLate));
    }

    [Test]
    public void ADelayThatLasts_BecomesTheUsualDistance()
    {
        Exchange(echoes: 6000, second: 90, third: 1);
        Assert.That(Second.Finding, Is.EqualTo(Finding.Slow));

        Exchange(echoes: 6200, second: 90, third: 1);
        Assert.That(Second.Finding, Is.EqualTo(Finding.Answers));
    }

    [Test]
    public void AMemberThatHasMoved_IsMeasuredAnew()
    {
        Configure("far away");
        Exchange(echoes: 60, second: 90, third: 1);
        Assert.That(Second.Finding, Is.EqualTo(Finding.Answers));
    }

    [Test]
    public void AReply_KeepsItsFields_AndATruncatedOneIsRefused()
    {
        EchoReport sent = new() { Term = 2, Committed = 3, Wait = _now, TimeToEndLeaderWork = 2 * _now, Load = 4 };
        (sent.Flags, sent.Findings[7]) = (EchoFlags.CanLead, Finding.Slow);
        Frame frame = new();
        EchoCodec.Write(frame, PeerFrame.EchoReply, new Echo(_now, IsPadded: true, 3 * _now), sent);

        EchoReport received = new();
        Assert.That(Read(frame.Bytes), Is.EqualTo(new Echo(_now, IsPadded: true, 3 * _now)));
        Assert.That(received, Is.EqualTo(sent).UsingPropertiesComparer());
        Assert.That(frame.Bytes[^EchoCodec.PaddingBytes..], Is.All.Zero);
        Assert.Throws<FormatException>(() => Read(frame.Bytes[..^(EchoCodec.PaddingBytes + 1)]));

        Echo Read(byte[] bytes)
        {
            ByteReader reader = PeerCodec.Open(bytes);
            return EchoCodec.Read(ref reader, received);
        }
    }

    [Test]
    public void AReplyToAnEarlierRunWithALaterClock_IsIgnored()
    {
        _comparison.OnReply(Second, new Echo(_now + TimeSpan.FromHours(1), IsPadded: false), _now);
        Assert.That(Second.Distance.OwnMinimum, Is.EqualTo(TimeSpan.FromMilliseconds(1)));
    }

    [Test]
    public void ASecondReply_DoesNotChangeTheRoundTrip()
    {
        int slot = _comparison.Begin(_now, out _);
        Second.OnEchoBegun(slot, isSent: true, isRunning: true);
        _comparison.OnReply(Second, new Echo(_now, IsPadded: false), _now + TimeSpan.FromMilliseconds(1));
        _comparison.OnReply(Second, new Echo(_now, IsPadded: false), _now + TimeSpan.FromMilliseconds(90));
        Assert.That(Second.RoundTrip(slot), Is.EqualTo(TimeSpan.FromMilliseconds(1)));
    }

    [Test]
    public void AFullRingOfUnansweredEchoes_FreesItsOldestSlot()
    {
        for (int i = 0; i < EchoPeer.Slots; i++)
            Second.OnEchoBegun(_comparison.Begin(_now, out _), isSent: true, isRunning: true);

        _comparison.Judge(_now);
        Assert.That(() => _comparison.Begin(_now, out _), Throws.Nothing);
    }

    [Test]
    public void AVoterThatHasStoppedAnswering_MakesNoOtherLookSlow()
    {
        Exchange(echoes: 60, second: 90, third: 1);
        Assert.That(Second.Finding, Is.EqualTo(Finding.Slow));
        for (int slot = 0; slot < EchoPeer.Slots; slot++)
            _peers.Find(3)!.OnEchoBegun(slot, isSent: true, isRunning: true);

        Assert.That(PeerFindings.Of(Second, _peers), Is.EqualTo(Finding.Answers));
    }

    private void Configure(string secondAddress) => _peers.Configure(
        ClusterConfiguration.Empty.With(new Member(1, true, "a")).With(new Member(2, true, secondAddress))
            .With(new Member(3, true, "c")), self: 1);

    /// <summary>The times are milliseconds. Node 2 delivers the bytes before each answer.</summary>
    private void Exchange(int echoes, int second, int third, int bytes = 0, int paddingTime = 0)
    {
        for (int i = 0; i < echoes; i++)
        {
            int slot = _comparison.Begin(_now, out bool isPadded);
            foreach (EchoPeer peer in _peers.All)
            {
                bool pads = isPadded && peer != Second;
                int took = peer == Second ? second : third + (pads ? paddingTime : 0);
                TimeSpan at = _now + TimeSpan.FromMilliseconds(took);
                peer.OnEchoBegun(slot, isSent: true, isRunning: true);
                peer.OnFrame(peer == Second ? bytes : 0, at);
                _comparison.OnReply(peer, new Echo(_now, pads), at);
            }

            _now += TimeSpan.FromMilliseconds(100);
            _comparison.Judge(_now);
        }
    }

    private sealed class Frame : IFrameQueue
    {
        public byte[] Bytes { get; private set; } = [];

        public void Append<TState>(int length, in TState state, SpanWriter<TState> write)
            where TState : allows ref struct
        {
            Bytes = [.. Enumerable.Repeat(byte.MaxValue, length)];
            write(Bytes, state);
        }
    }
}
