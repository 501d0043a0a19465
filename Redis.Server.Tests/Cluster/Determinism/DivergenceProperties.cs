using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Raft.Storage.Digests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Determinism;

/// <summary>Members of every role have a wrong state, in memory and on disk, while leaders change.</summary>
[Category(ScheduleProperty.Category)]
public sealed class DivergenceProperties
{
    private const int Right = 0, Election = 200;

    private static readonly Gen<Case> Cases =
        from seed in ScheduleProperty.Seeds
        from voters in Gen.Elements(2, 3, 3, 3, 4, 5)
        from learners in Gen.Choose(voters < 3 ? 1 : 0, Math.Min(2, 5 - voters))
        from values in Gen.Elements(Right, Right, Right, 1, 1, 2).ArrayOf(voters + learners)
        from leader in Gen.Choose(1, voters)
        from down in Gen.Choose(0, voters + learners).Select(id => id == leader || (voters < 3 && id < 3) ? 0 : id)
        from steps in Gen.Elements("timeout_now", "timeout_now", "restart", "isolate", "compare", "write")
            .Zip(Gen.Choose(1, voters + learners), (verb, id) => $"{verb} {id}").ArrayOf(5)
        select new Case(seed, voters, values, leader, down, steps);

    [TestCase(4)]
    [TestCase(12, Category = LongInGateAttribute.Categories)]
    public void OnlyAMajorityOfVoters_OverrulesAState(int runs) => Check(runs);

    [Test]
    [Category("Long")]
    public void TheSame_InMoreCases() => Check(TestScale.Of(30));

    /// <summary>The count alone, with witnesses, members that are still joining, and missing digests.</summary>
    [Test]
    public void ADigestIsBinding_ExactlyIfMostVotersThatCountHaveIt()
    {
        Gen<Ballot> ballots =
            from role in Gen.Elements(MemberRole.Voter, MemberRole.Voter, MemberRole.Learner, MemberRole.Witness)
            from hasJoined in Gen.Elements(true, true, true, false)
            from digest in Gen.Elements<int?>(null, 1, 1, 2, 2, 3)
            from isConfirmed in Gen.Elements(true, true, true, false)
            select new Ballot(role, hasJoined, role == MemberRole.Witness ? null : digest, isConfirmed);
        Prop.ForAll(
            Arb.From(Gen.Choose(1, 7).SelectMany(count => ballots.ArrayOf(count)), ScheduleProperty.Shorten), Count)
            .Check(TestDefaults.Properties.WithMaxTest(1000).WithQuietOnSuccess(true));
    }

    private static bool Count(Ballot[] ballots)
    {
        ClusterConfiguration members = ballots.Index().Aggregate(ClusterConfiguration.Empty,
            (all, one) => all.With(new Member(one.Index + 1, one.Item.Votes, "") { Role = one.Item.Role }));
        DigestRound round = new(index: 1, members, members.UsedIds, startedAt: 0);
        foreach ((int index, (_, _, int? digest, bool isConfirmed)) in ballots.Index())
            round.Add(index + 1, digest is { } value ? new(Version: 1, (uint)value, TimeSpan.Zero) : null, isConfirmed);

        // A voter that has not replied may be confirmed. Unconfirmed voters can only be unanimous.
        Ballot[] voters = [.. ballots.Where(ballot => ballot.Votes)];
        Ballot[] counted = [.. voters.Where(voter => voter.IsConfirmed || voter.Digest is null)];
        int binding = Array.Find([1, 2, 3], digest => IsMajority(counted, digest) || (IsMajority(voters, digest)
            && voters.All(voter => voter.Digest == digest || voter.Role == MemberRole.Witness)));
        return (round.Decide(diverged: new HashSet<int>()).Majority?.Value ?? 0) == (uint)binding;

        static bool IsMajority(Ballot[] all, int digest) => 2 * all.Count(one => one.Digest == digest) > all.Length;
    }

    private static void Check(int count) => Prop.ForAll(
        Arb.From(Cases, one => ScheduleProperty.Shorten(one.Steps).Select(steps => one with { Steps = steps })), Run)
        .Check(TestDefaults.Properties.WithMaxTest(count).WithQuietOnSuccess(true));

    private static void Run(Case input)
    {
        using SimulatedCluster cluster = Corrupt(input);
        int[] compared = [.. Enumerable.Range(1, input.Values.Length).Where(id => id != input.Down)];
        IGrouping<int, int>[] camps = [.. compared.GroupBy(id => input.Values[id - 1])];
        IGrouping<int, int>? majority = Array.Find(camps, camp => 2 * camp.Count(input.IsVoter) > input.Voters);
        int[] differing = [.. compared.Except(majority ?? Enumerable.Empty<int>())];

        Assert.That(cluster[input.Leader].Call("RAFT.COMPARE"),
            Does.StartWith($"[outcome, {(majority is null ? "no-majority" : camps.Length > 1 ? "minority" : "equal")}")
                .And.EndWith($"agreeing, [{string.Join(", ", majority ?? Enumerable.Empty<int>())}], "
                    + $"differing, [{string.Join(", ", differing)}]]"));
        cluster.RunFor(2);
        Assert.That(compared.Where(id => Digests(cluster[id]).DivergedAt is not null),
            Is.EqualTo(majority is null ? [] : differing));
        if (majority is not null)
            Repair(cluster, input, majority.Key);

        cluster.ComparesStatesAtEnd = majority is not null;
    }

    private static SimulatedCluster Corrupt(Case input)
    {
        SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Seed = input.Seed,
            Nodes = input.Values.Length,
            ElectionTimeout = TimeSpan.FromMilliseconds(Election),
            Options = "--raft.digest-interval 0",
        });
        foreach (SimulatedNode learner in cluster.Nodes.Skip(input.Voters))
            Assert.That(cluster[1].Call($"RAFT.NODE ROLE {learner.Id} LEARNER"), Is.EqualTo("OK"));

        cluster[1].Call($"SET balance {Right}");
        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, equal"));
        cluster[1].Call($"RAFT.TRANSFER_LEADER {input.Leader}");
        cluster.RunUntil(() => cluster[input.Leader].IsLeader);
        cluster.Converge();
        foreach (SimulatedNode node in cluster.Nodes.Where(node => input.Values[node.Id - 1] != Right))
        {
            node.Call($"RAFT.DEBUG EXEC SET balance {input.Values[node.Id - 1]}");
            node.Compact();
        }

        if (input.Down > 0)
            cluster[input.Down].Crash();

        cluster.RunFor(5);
        return cluster;
    }

    /// <summary>Whatever happens meanwhile, only the others are repaired, and only with the majority's value.</summary>
    private static void Repair(SimulatedCluster cluster, Case input, int value)
    {
        HashSet<Node> underRepair = [];
        cluster.Stepped += node =>
        {
            bool isDiverged = Digests(node).IsDiverged;
            if (isDiverged && (node.IsLeader || input.Values[node.Id - 1] == value))
                throw new SimulationException("digests", $"n{node.Id} is repaired, although it leads or is right");

            if (isDiverged)
                underRepair.Add(node.Server);
            else if (underRepair.Remove(node.Server) && BalanceOf(node) != $"{value}")
                throw new SimulationException("digests", $"n{node.Id} was repaired with {BalanceOf(node)}");
        };
        cluster.Nodes.ToList().ForEach(node => node.Start());
        foreach (string[] words in input.Steps.Select(step => step.Split(' ')))
        {
            SimulatedNode node = cluster[words[1][0] - '0'];
            if (words[0] == "restart")
                node.Restart(CrashKind.Lost);
            else if (words[0] == "isolate")
                cluster.Network.Partition(node.Id);
            else
                node.Connect().Send(words[0] == "write" ? "INCR n" : $"RAFT.{words[0]}");

            cluster.RunFor(cluster.Random.Next(words[0] == "isolate" ? 3 * Election : Election / 4));
            cluster.Network.Heal();
        }

        for (int attempt = 0; cluster.Nodes.Any(node => BalanceOf(node) != $"{value}" || Digests(node).IsDiverged);)
        {
            Assert.That(attempt++, Is.LessThan(30), "the repair does not end");
            cluster.Leader.Connect().Send("RAFT.COMPARE");
            cluster.RunFor(Election);
        }
    }

    private static StateDigests Digests(SimulatedNode node) => node.Server.Host.Replica.Digests;

    private static string BalanceOf(SimulatedNode node) =>
        node.Server.Context.Databases[0].Peek("balance"u8) is { IsNone: false } value
            ? Encoding.ASCII.GetString(value.ToArray()) : "nothing";

    private sealed record Ballot(MemberRole Role, bool HasJoined, int? Digest, bool IsConfirmed)
    {
        public bool Votes => HasJoined && Role != MemberRole.Learner;
    }

    /// <param name="Seed">Of the cluster.</param>
    /// <param name="Voters">The nodes after so many are learners.</param>
    /// <param name="Values">What each node has in place of the right value.</param>
    /// <param name="Leader">During the first comparison.</param>
    /// <param name="Down">The node that misses this comparison, or 0.</param>
    /// <param name="Steps">A verb and a node each, after that comparison.</param>
    private sealed record Case(int Seed, int Voters, int[] Values, int Leader, int Down, string[] Steps)
    {
        public bool IsVoter(int id) => id <= Voters;

        public override string ToString() => $"seed {Seed}, {Voters} voters, values {string.Join(' ', Values)}, "
            + $"leader {Leader}, down {Down}: {string.Join(", ", Steps)}";
    }
}
