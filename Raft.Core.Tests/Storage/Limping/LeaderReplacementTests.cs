using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage.Limping;

namespace Raft.Core.Tests.Storage.Limping;

/// <summary>Hours of verdicts, one a second. Nodes 1, 2 and 3 lead in turn, and all times are seconds.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class LeaderReplacementTests
{
    private const int Hour = 3600;
    private const int TimeToVerdict = 6;

    private readonly LeaderReplacement _replacement = new(NullLogger.Instance);
    private readonly List<int> _attempts = [];
    private int _now;
    private long _term;
    private int _slowFor;
    private bool _handsOver = true;

    [SetUp]
    public void ElectTheFirstLeader() => Elect(1);

    [Test]
    public void AnHourlyJob_CostsOneChangeInAll([Values(20, 1800)] int length)
    {
        for (int i = 0; i < 4; i++)
        {
            Pass(length, CooldownCause.Processor);
            Pass(Hour - length);
        }

        Assert.That(_attempts, Has.Count.EqualTo(1));
    }

    [Test]
    public void ALoadThatNeverEnds_CostsOneChangeAnHour()
    {
        Pass(3 * Hour, CooldownCause.Processor);

        Assert.That(_attempts, Has.Count.EqualTo(3));
        Assert.That(GapsBetweenAttempts(), Is.All.InRange(Hour, Hour + 10));
    }

    [TestCase(Hour - 10, CooldownCause.Processor, 1)]
    [TestCase(Hour, CooldownCause.Processor, 2)]
    [TestCase(1, CooldownCause.Network, 2)]
    public void AChangeThatHasNotHelped_PreventsOthersForItsCause_ForAnHour(int pause, CooldownCause next, int changes)
    {
        Pass(20, CooldownCause.Processor);
        Pass(pause);
        Pass(60, next);

        Assert.That(_attempts, Has.Count.EqualTo(changes));
    }

    [Test]
    public void AlternatingCauses_CostOneChangeEach()
    {
        for (int i = 0; i < 10; i++)
        {
            Pass(TimeToVerdict, CooldownCause.Processor);
            Pass(TimeToVerdict, CooldownCause.Network);
        }

        Assert.That(_attempts, Has.Count.EqualTo(2));
    }

    [TestCase(0, 280, 1)]
    [TestCase(0, 300, 2)]
    [TestCase(9, 20, 1)]
    [TestCase(12, 20, 2)]
    [TestCase(600, 0, 1)]
    public void AChange_HasHelped_IfTheSuccessorStaysFast(int formerLeaderSlowFor, int allFastFor, int changes)
    {
        Pass(TimeToVerdict, CooldownCause.Processor);
        Pass(formerLeaderSlowFor, slowFollower: 1);
        Pass(allFastFor);
        Pass(TimeToVerdict, CooldownCause.Processor);

        Assert.That(_attempts, Has.Count.EqualTo(changes));
    }

    [Test]
    public void AFormerLeader_ThatRecoversAsTheCooldownEnds_BeginsNoSecondOne()
    {
        Pass(2 * TimeToVerdict, CooldownCause.Processor);
        Pass(Hour, CooldownCause.Processor, slowFollower: 1);
        Assert.That(_replacement.IsInCooldown);

        Pass(1, CooldownCause.Processor);
        Assert.That(_replacement.IsInCooldown, Is.False);
    }

    [Test]
    public void AnElectionDuringACooldown_BeginsNoSecondOne()
    {
        Pass(2 * TimeToVerdict, CooldownCause.Processor);
        Pass(Hour - 30, CooldownCause.Processor);
        Elect(3);
        Pass(20, CooldownCause.Processor);
        Assert.That(_attempts, Has.Count.EqualTo(1));

        Pass(20, CooldownCause.Processor);
        Assert.That(_attempts, Has.Count.EqualTo(2));
    }

    [Test]
    public void ASlowNodeThatLeadsAgain_IsReplacedAgain()
    {
        Pass(TimeToVerdict, CooldownCause.Processor);
        Pass(20);
        Elect(1);
        Pass(TimeToVerdict, CooldownCause.Processor);

        Assert.That(_attempts, Has.Count.EqualTo(2));
    }

    [Test]
    public void ALeaderThatDoesNotHandOver_IsIgnoredForAWhile_AndEverMoreRarely()
    {
        _handsOver = false;
        Pass(TimeToVerdict + 1, CooldownCause.Network);
        Assert.That(_replacement.Ignores(1), Is.False);

        Pass(1, CooldownCause.Network);
        Assert.That(_replacement.Ignores(1));

        Pass(3, CooldownCause.Network);
        Assert.That(_replacement.Ignores(1), Is.False);

        Pass(100, CooldownCause.Network);
        Assert.That(GapsBetweenAttempts(), Is.EqualTo((int[])[11, 21, 41]));
    }

    [Test]
    public void ANewLeader_InheritsNoAttemptsAgainstItsPredecessor()
    {
        _handsOver = false;
        Pass(100, CooldownCause.Network);
        Pass(5);
        Elect(2);
        Pass(TimeToVerdict, CooldownCause.Processor);

        Assert.That(_attempts[^1], Is.EqualTo(_now));
    }

    [TestCase(5, true)]
    [TestCase(15, false)]
    public void AnElectionLongAfterASuspicion_IsNoChangeThatHasFailed(int seconds, bool isInCooldown)
    {
        _handsOver = false;
        Pass(TimeToVerdict, CooldownCause.Processor);
        Pass(seconds);
        Elect(2);
        Pass(TimeToVerdict, CooldownCause.Processor);
        Assert.That(_replacement.IsInCooldown, Is.EqualTo(isInCooldown));
    }

    [Test]
    public void ANewLeaderThatIsAlreadyFoundSlow_GetsTimeToProveItself()
    {
        _slowFor = TimeToVerdict;
        Pass(TimeToVerdict, CooldownCause.Processor);
        Assert.That(_attempts.Single(), Is.EqualTo(Thresholds.MinStreak.TotalSeconds));
    }

    private IEnumerable<int> GapsBetweenAttempts() => _attempts.Zip(_attempts.Skip(1), (one, next) => next - one);

    private void Elect(int leader)
    {
        _replacement.OnStateChanged(++_term, leader, TimeSpan.FromSeconds(_now));
        _slowFor = 0;
    }

    /// <summary>Lets time pass, during which any leader has the given fault.</summary>
    private void Pass(int seconds, CooldownCause? fault = null, int slowFollower = 0)
    {
        for (int i = 0; i < seconds; i++)
        {
            _now++;
            _slowFor = fault is null ? 0 : _slowFor + 1;
            bool isSlow = _slowFor >= TimeToVerdict;
            LimpVerdict verdict = new()
            {
                Slow = isSlow ? [_replacement.Leader, slowFollower] : [slowFollower],
                IsLeaderSuspected = isSlow,
                ShouldReplaceLeader = isSlow,
                CooldownCause = fault ?? CooldownCause.Processor,
                AcceptsForcedElection = true,
            };
            bool wasAttemptRunning = _replacement.IsAttemptRunning;
            _replacement.Update(verdict, _term, TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(_now));
            if (_replacement.IsAttemptRunning && !wasAttemptRunning)
                _attempts.Add(_now);

            if (_replacement.IsAttemptRunning && _handsOver)
                Elect((_replacement.Leader % 3) + 1);
        }
    }
}
