using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Schedules whose clients use proxies, judged by the checkers of all generated runs. In the written ones, the clients
/// whose names end with 1 use the proxy that prefers node 2, and g4 connects to node 1 itself.
/// </summary>
public sealed class ProxyScheduleTests
{
    private const int WrittenSeed = 1;
    private const string LoseReplies = "proxy 2 cut-replies";
    private const string Moment = "run 100000", Move = "run 3500000";

    private static readonly string[] Failures =
        ["crash 2 Killed", "crash 2 Lost", "pause 2", "stop 2", "isolate 2", "proxy 2 reset", "proxy 2 close"];

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void GeneratedSchedules_BreakNoRule([Range(0, 7)] int seed)
    {
        ScheduleShape shape = ScheduleShape.Of(seed) with
        {
            Features = Features.Proxy | Features.Subscribers | (seed % 4 == 3 ? Features.Groups : Features.None)
                | (seed % 2 == 0 ? Features.LargeValues : Features.Password),
            Episodes = [Episode.LoseLeader, seed % 4 < 2 ? Episode.JobsThroughOutage : Episode.InstallSnapshot],
            Pipeline = 4,
            TrafficPercent = 20,
            DamagesDisks = false,
        };

        AssertMovesAndHolds(ServerScheduleGenerator.Generate(shape));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void LinksThatFailDuringAMove_BreakNoRule([Range(0, 5)] int seed)
    {
        ScheduleShape shape = ScheduleShape.Of(seed) with
        {
            Features = Features.Proxy | Features.Subscribers | (seed % 3 == 2 ? Features.Groups : Features.None),
            Episodes = [Episode.MoveAgain],
            Pipeline = 4,
            TrafficPercent = 20,
            DamagesDisks = false,
            RepeatsFaults = true,
        };

        Assert.That(AssertMovesAndHolds(ServerScheduleGenerator.Generate(shape)).ExceededLinks, Is.Positive);
    }

    [TestCaseSource(nameof(Failures))]
    public void WritesWhoseRepliesAreLost_RunOnce(string failure) => Check("send g1\tSELECT 1", Moment, LoseReplies,
        "send g1\tINCRBY n1 1\tMULTI\tEXISTS txn:1\tINCRBY n1 2\tEXEC\tRPUSH q1 a", Moment, failure, Move,
        "send g1\tINCRBY n1 4");

    [TestCaseSource(nameof(Failures))]
    public void ABlockedWorker_LosesNoJob(string failure) => Check("send g1\tBLPOP jobs:all 0\tBLPOP jobs:all 0",
        Moment, LoseReplies, "send g4\tRPUSH jobs:all <1>", Moment, failure, "send g4\tRPUSH jobs:all <2>", Move);

    [Test]
    public void ACopyThatArrivesLate_DoesNotRun() => Check("proxy 2 hold", "send g1\tINCRBY n1 1", Move,
        "run 10000", "heal", Moment, "send g1\tGET n1"); // between two attempts to reset the old link

    [Test]
    public void ATransactionWithTime_DoesNotRunLate() => Check("send g1\tGET n1",
        Moment, "stop-reading g1", "proxy 2 hold", "send g1\tMULTI\tEXISTS txn:1\tTIME\tINCRBY n1 1\tEXEC", Move,
        "send g1\tMULTI\tEXISTS txn:2\tINCRBY n1 2\tEXEC", "run 10000", "heal", Moment, "close g1");

    [Test]
    public void AResentRead_DoesNotSeeALaterWriteOfItsKey() => Check("send g1\tRPUSH q1 a", Moment, LoseReplies,
        "send g1\tLRANGE q1 0 -1\tDEL q1", Moment, "crash 2 Killed", Move);

    [Test]
    public void AResentTransactionWithXread_IsARead() => Check("send g1\tGET n1", Moment, LoseReplies,
        "send g1\tMULTI\tEXISTS txn:1\tXREAD BLOCK 20 STREAMS xq $\tEXEC\tXADD xq * j 1", Moment, "crash 2 Killed",
        Move);

    [Test]
    public void ABlockingCommandInATransaction_IsNotTakenForThatOfAnotherClient() => Check("send g1\tGET n1", Moment,
        LoseReplies, "send g1\tMULTI\tEXISTS txn:1\tBLPOP q1 0\tEXEC", Moment, "send g4\tRPUSH q1 a\tBLPOP q1 0",
        Moment, "crash 2 Killed", Move);

    [Test]
    public void ALateCopyOfAFunctionThatHasOnlyRead_DoesNotRunItsNewCode() => Check(
        Load("flags={'no-writes'}, callback=function() return 1 end"), Moment, "proxy 2 hold", "send g1\tFCALL f 1 n1",
        Move, Load("callback=function(k) return redis.call('incr', k[1]) end"), "run 10000", "heal", Moment,
        "send g1\tGET n1");

    [Test]
    public void AnOvertakenFunctionThatHasOnlyRead_DoesNotRunItsNewCode() => Check(
        Load("flags={'no-writes'}, callback=function() return 1 end"), Moment, LoseReplies, "send g1\tFCALL f 1 n1",
        Moment, Load("callback=function(k) return redis.call('incr', k[1]) end"), Moment, "send g1\tINCRBY n1 2",
        Moment, "crash 2 Killed", Move, "send g1\tGET n1");

    [Test]
    public void AWaitThatAFrozenNodeResumes_TakesNoSecondJob() => Check("send g1\tBLPOP jobs:all 0", Moment,
        "proxy 2 cut", "pause 2", Move, "send g4\tRPUSH jobs:all <1>\tRPUSH jobs:all <2>", Moment, "heal",
        "proxy 2 cut", Move);

    [Test]
    public void AWriteAfterATransactionThatSelects_RunsInThatDatabase() => Check("send g1\tGET n1", Moment, LoseReplies,
        "send g1\tMULTI\tEXISTS txn:1\tGET n1\tSELECT 1\tEXEC\tINCRBY n1 1", Moment, "crash 2 Killed", Move);

    [Test]
    public void AFailedTransactionBeforeAWriteOfItsKey_IsAborted() => Check("send g1\tGET n1", Moment, LoseReplies,
        "send g1\tMULTI\tEXISTS txn:1\tGET n1\tGET\tEXEC\tINCRBY n1 1", Moment, "crash 2 Killed", Move);

    [Test]
    public void ATransactionWhoseWatchedKeyChangedBeforeTheMove_DoesNotRun() => Check("send g1\tWATCH w1", Moment,
        "send g4\tSET w1 a", Moment, "crash 2 Killed", Move, "send g1\tMULTI\tEXISTS txn:1\tSET w1 b\tEXEC");

    [Test]
    public void ATransactionWhoseWatchedKeysChangeHasLeftTheJournal_DoesNotRun() => Check("send g1\tWATCH w1", Moment,
        $"send g4\tSET w1 a\t{new Request("EVAL", Workload.FillingScript, "2", "a", "b")}", Moment, "crash 2 Killed",
        Move, "send g1\tMULTI\tEXISTS txn:1\tSET w1 b\tEXEC");

    [Test]
    public void AFailedTransactionWhoseWatchWasCarried_IsAborted() =>
        Check("send g1\tWATCH w1", Moment, "crash 2 Killed", Move, "send g1\tMULTI\tEXISTS txn:1\tGET\tEXEC");

    [Test]
    public void SubscribersAndCaches_MissNothing() => Check("connect s1 2", "connect t1 2", "send t1\tGET w1", Moment,
        LoseReplies, "send g4\tPUBLISH news m1\tSET w1 a", Moment, "crash 2 Killed", Move);

    private static string Load(string function) => "send g4\t" + new Request(
        "FUNCTION", "LOAD", "REPLACE", $"#!lua name=l\nredis.register_function{{function_name='f', {function}}}");

    private static void Check(params string[] steps) => AssertMovesAndHolds(ServerSchedule.Parse(string.Join('\n',
        [$"seed {WrittenSeed} Proxy", "connect g1 2", "connect g4 1", Moment, .. steps, Moment])));

    private static RunResult AssertMovesAndHolds(ServerSchedule schedule)
    {
        RunResult result = GeneratedRun.Run(schedule);

        Assert.That(result.Failure, Is.Null);
        Assert.That(result.Moves, Is.Positive, "No client's link to its node has failed.");
        return result;
    }
}
