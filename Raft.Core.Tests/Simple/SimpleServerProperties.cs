using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>Under any faults, outcomes are true, reads are linearizable, and the healed cluster serves.</summary>
public sealed class SimpleServerProperties
{
    [FsCheck.NUnit.Property(MaxTest = 50)]
    public Property AnyFaults_LoseNoWrite_WithSnapshots() =>
        ForAllSchedules(hasSnapshots: true, run => run.HealAndCheck());

    [FsCheck.NUnit.Property(MaxTest = 50)]
    public Property AnyFaults_LoseNoWrite_WithoutSnapshots() =>
        ForAllSchedules(hasSnapshots: false, run => run.HealAndCheck());

    [FsCheck.NUnit.Property(MaxTest = 25)]
    public Property AnySurvivor_RecoversWhatItHasApplied() =>
        ForAllSchedules(hasSnapshots: true, run => run.RecoverAndCheck());

    [FsCheck.NUnit.Property(MaxTest = 25)]
    public Property ANodeThatDoesNotAdvance_IsExplained_WithSnapshots() =>
        ForAllSchedules(hasSnapshots: true, run => run.KeepFaultsAndCheck());

    [FsCheck.NUnit.Property(MaxTest = 25)]
    public Property ANodeThatDoesNotAdvance_IsExplained_WithoutSnapshots() =>
        ForAllSchedules(hasSnapshots: false, run => run.KeepFaultsAndCheck());

    [FsCheck.NUnit.Property(MaxTest = 25)]
    public Property AHealthyCluster_NeverWarns()
    {
        Gen<SimpleCluster> clusters =
            from seed in Gen.Choose(1, 1_000_000)
            from size in Gen.Choose(1, 5)
            from hasSnapshots in Gen.Elements(true, false)
            from idleSeconds in Gen.Elements(0, 30)
            select new SimpleCluster(
                seed, hasSnapshots, size, new() { IdleHeartbeatInterval = TimeSpan.FromSeconds(idleSeconds) });
        Gen<(string, int)> step =
            from verb in Gen.Elements("write", "read", "idle", "hand over", "move", "grow", "shrink", "start all")
            from number in Gen.Choose(0, 100_000)
            select (verb, number);
        return Prop.ForAll(clusters.ToArbitrary(), Arb.From(step.ArrayOf(12)), (cluster, steps) =>
        {
            FaultRun run = new(cluster);
            foreach ((string verb, int number) in steps)
                run.TakeWithoutWarnings(verb, number);
        });
    }

    private static Property ForAllSchedules(bool hasSnapshots, Action<FaultRun> finish)
    {
        Gen<(string, int)> step =
            from verb in Gen.Elements("write", "write", "write", "read", "run", "run", "wait", "crash", "restart",
                "blackout", "isolate", "cut", "lossy", "heal", "add", "remove", "burst", "narrow", "limit",
                "hand over", "disconnect", "move", "recover", "rivals")
            from number in Gen.Choose(0, 100_000)
            select (verb, number);
        return Prop.ForAll(Gen.Choose(1, 1_000_000).ToArbitrary(), step.ToArbitrary().Array(), (seed, steps) =>
        {
            FaultRun run = new(new SimpleCluster(seed, hasSnapshots));
            foreach ((string verb, int number) in steps)
                run.Take(verb, number);

            finish(run);
        });
    }

    private sealed class FaultRun(SimpleCluster cluster)
    {
        private readonly Dictionary<string, List<RequestOutcome>> _writes = [];
        private readonly List<(SimpleRaftServer Server, List<RequestOutcome> Outcomes)> _requests = [];

        public void Take(string verb, int number)
        {
            ListHost leader = cluster.Leader;
            ListHost host = number % 7 < 2 ? leader : cluster.Hosts[number % cluster.Hosts.Count];
            int id = host.Raft.NodeId;
            Action action = verb switch
            {
                "write" => () => cluster.Hosts.ForEach(each => Write(each, padding: number % 50)),
                "burst" => () => OverwriteBurst(leader, count: 3 + (number % 20)),
                "read" => () => cluster.Hosts.ForEach(Read),
                "run" => () => cluster.Run(1 + (number % 4)),
                "wait" => () => cluster.Run(number % 80),
                "crash" => () => host.CrashAt = number,
                "restart" => () => host.Start(),
                "blackout" => () => cluster.Hosts.ForEach(each => each.CrashAt = number),
                "isolate" => () => cluster.Isolate(id),
                "cut" => () => cluster.CutLinks.Add((id, 1 + (number / 11 % cluster.Hosts.Count))),
                "lossy" => () => cluster.FaultRate = number % 40,
                "narrow" => () => cluster.BytesPerStep = 100 + (number % 1000),
                "limit" => () => cluster.MaxMessageBytes = 200 + (number % 400),
                "heal" => number % 2 == 0 ? cluster.CutLinks.Clear : cluster.Heal,
                "hand over" => () => _requests.Add((host.Raft, host.Request(host.Raft.HandOver))),
                "disconnect" => () => cluster.Hosts.ForEach(each => each.Raft.PeerDisconnected(id)),
                "move" => () =>
                    _requests.Add((leader.Raft, leader.Request(done => leader.Raft.MoveMember(id, $"{number}", done)))),
                "rivals" => () => VoteInAKnownTerm(leader, voter: cluster[1 + (leader.Id % 3)]),
                "recover" => () => RecoverNeedlessly(host),
                "add" => () => _requests.Add((leader.Raft, cluster.AddMember(leader))),
                _ => () => _requests.Add((leader.Raft, leader.Request(done => leader.Raft.RemoveMember(id, done)))),
            };
            action();
        }

        public void TakeWithoutWarnings(string verb, int number)
        {
            if (verb == "start all")
                cluster.Hosts.ForEach(host => host.Start());
            else if (verb != "idle")
                Take(verb switch { "grow" => "add", "shrink" => "remove", _ => verb }, number);

            for (int left = verb == "idle" ? 300 : 15; left > 0 || cluster.Leader.Raft.LeadingTerm is null; left--)
            {
                Assert.That(left, Is.GreaterThan(-200), "a leader is elected");
                cluster.Run(1);
                IEnumerable<Member> members = cluster.Hosts.MaxBy(host => host.Raft.Status().LastEntry)!
                    .Raft.Status().Configuration.Members;
                Assert.That(members.SelectMany(member => cluster[member.Id].Raft.Status().Warnings), Is.Empty);
            }
        }

        /// <summary>
        /// Writes in periods of 15 s. A node that applies nothing in the second must be explained at its end. A new
        /// leader needs five election timeouts to warn, so a period in which the leader has changed may be repeated.
        /// </summary>
        public void KeepFaultsAndCheck()
        {
            cluster.Hosts.ForEach(host => host.CrashAt = null);
            WriteFor(seconds: 15);
            ListHost[] unexplained = [.. cluster.Hosts];
            for (int repeats = 0; unexplained.Length > 0; repeats++)
            {
                int[] applied = [.. cluster.Hosts.Select(host => host.State.Count)];
                int history = cluster.History.Count;
                (long, int)[] leaders = Leaders();
                WriteFor(seconds: 15);
                unexplained = [.. unexplained.Where(host => host.State.Count == applied[host.Id - 1]
                    && !IsExplained(host, isClusterStalled: history == cluster.History.Count))];
                if (leaders.SequenceEqual(Leaders()) || repeats == 8)
                    Assert.That(unexplained.Select(host => $"{host.Raft.Status()}"), Is.Empty);
            }

            (long, int)[] Leaders() => [.. cluster.Hosts.Select(host => (host.Raft.Status().Term, host.Raft.Leader))];
        }

        public void HealAndCheck()
        {
            cluster.Heal();
            cluster.Run(220);
            foreach ((SimpleRaftServer server, List<RequestOutcome> outcomes) in _requests)
                Assert.That(outcomes, Has.Count.InRange(cluster[server.NodeId].Raft == server ? 1 : 0, 1));

            cluster.Hosts.ForEach(host => host.Start());
            cluster.Run(120);
            List<RequestOutcome> last = cluster.Leader.Propose("last");
            cluster.Run(20);
            Assert.That(last.Single(), Is.EqualTo(Succeeded));
            Assert.That(cluster.History, Is.Unique);
            foreach (Member member in cluster.Leader.Raft.Status().Configuration.Members)
            {
                Assert.That(cluster[member.Id].State, Is.EqualTo(cluster.History));
                Assert.That(cluster[member.Id].Raft.Status().Warnings, Is.Empty);
            }

            foreach ((string command, List<RequestOutcome> outcomes) in _writes)
            {
                if (outcomes is [not Unknown])
                    Assert.That(cluster.History.Contains(command), Is.EqualTo(outcomes is [Succeeded]), command);
            }
        }

        public void RecoverAndCheck()
        {
            cluster.Heal();
            ListHost survivor = cluster[1 + (_writes.Count % 3)];
            string[] applied = [.. survivor.State];
            cluster.LoseAllBut(survivor);
            cluster.Run(10); // empties the links
            Assert.That(cluster.Await(done => survivor.Raft.RecoverAlone(done)), Is.EqualTo(Succeeded));
            Assert.That(survivor.State.Take(applied.Length), Is.EqualTo(applied));
            Assert.That(survivor.State, Is.Unique.And.SubsetOf(_writes.Keys));

            cluster.Stopped.Clear();
            ListHost joiner = cluster.AddHost();
            Assert.That(cluster.Await(done => survivor.Raft.AddMember(joiner.Id, done)), Is.EqualTo(Succeeded));
            cluster.Run(40);
            Assert.That(joiner.State, Is.EqualTo(survivor.State));
        }

        /// <summary>An isolated leader takes many commands, and its successor replaces them with fewer.</summary>
        private void OverwriteBurst(ListHost leader, int count)
        {
            cluster.Isolate(leader.Id);
            for (int i = 0; i < count; i++)
                Write(leader, padding: i);

            cluster.Run(60);
            Write(cluster.Leader, padding: count);
            cluster.Run(4);
            cluster.CutLinks.Clear();
            cluster.Run(10);
        }

        /// <summary>A voter learns the next term from a candidate that it refuses, and then grants a vote.</summary>
        private void VoteInAKnownTerm(ListHost leader, ListHost voter)
        {
            long term = voter.Raft.Status().Term + 1;
            VoteRequest hopeless = new(term, leader.Id, EntryId.None, IsPreVote: false, IsTransfer: true);
            cluster.CutLinks.Add((voter.Id, leader.Id));
            new Sender(leader.Id, voter).Send(to => to.Send(voter.Id, hopeless));
            _requests.Add((leader.Raft, leader.Request(leader.Raft.HandOver)));
            cluster.Run(8);
            cluster.CutLinks.Remove((voter.Id, leader.Id));
        }

        /// <summary>A member of a healthy cluster restarts with a switch that was left on.</summary>
        private void RecoverNeedlessly(ListHost host)
        {
            cluster.Heal();
            cluster.Run(100);
            ClusterConfiguration members = cluster.Leader.Raft.Status().Configuration;
            if (members.Members.Count > 1 && members.Find(host.Id) is not null)
                Assert.That(cluster.Await(done => host.Start().Raft.RecoverAlone(done)), Is.EqualTo(Rejected));
        }

        /// <summary>
        /// The node has a warning, or a leader has one that names it. If no node applies anything, any warning of its
        /// leader will do.
        /// </summary>
        private bool IsExplained(ListHost host, bool isClusterStalled)
        {
            RaftStatus own = host.Raft.Status();
            bool isNamed = cluster.Warnings.Any(text => text.Split(' ') is ["Node", var id, ..] && id == $"{host.Id}");
            bool waitsWithLeader =
                isClusterStalled && own.Leader != 0 && cluster[own.Leader].Raft.Status().Warnings.Count > 0;
            return own.Warnings.Count > 0 || isNamed || waitsWithLeader;
        }

        private void WriteFor(int seconds)
        {
            for (; seconds > 0; seconds--)
            {
                Write(cluster.Leader, padding: 0);
                cluster.Run(20);
            }
        }

        private void Write(ListHost host, int padding)
        {
            string command = $"c{_writes.Count}{new string('.', padding)}";
            _writes[command] = host.Propose(command);
            _requests.Add((host.Raft, _writes[command]));
        }

        private void Read(ListHost host)
        {
            int visible = cluster.History.Count;
            _requests.Add((host.Raft, host.Request(done => host.Raft.Read(outcome =>
            {
                Assert.That(host.State, Has.Count.AtLeast(outcome == Succeeded ? visible : 0), "a stale read");
                done(outcome);
            }))));
        }
    }
}
