using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>Under any faults, outcomes are true, reads are linearizable, and the healed cluster serves.</summary>
public sealed class SimpleServerProperties
{
    [FsCheck.NUnit.Property(MaxTest = 50)]
    public Property AnyFaults_LoseNoWrite_WithSnapshots() => ForAllSchedules(hasSnapshots: true);

    [FsCheck.NUnit.Property(MaxTest = 50)]
    public Property AnyFaults_LoseNoWrite_WithoutSnapshots() => ForAllSchedules(hasSnapshots: false);

    private static Property ForAllSchedules(bool hasSnapshots)
    {
        Gen<(string, int)> step =
            from verb in Gen.Elements("write", "write", "write", "read", "run", "run", "wait", "crash", "restart",
                "blackout", "isolate", "cut", "lossy", "heal", "add", "remove")
            from number in Gen.Choose(0, 100_000)
            select (verb, number);
        return Prop.ForAll(Gen.Choose(1, 1_000_000).ToArbitrary(), step.ToArbitrary().Array(), (seed, steps) =>
        {
            FaultRun run = new(new SimpleCluster(seed, hasSnapshots));
            foreach ((string verb, int number) in steps)
                run.Take(verb, number);

            run.HealAndCheck();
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
                "write" => () => cluster.Hosts.ForEach(Write),
                "read" => () => cluster.Hosts.ForEach(Read),
                "run" => () => cluster.Run(1 + (number % 4)),
                "wait" => () => cluster.Run(number % 80),
                "crash" => () => host.CrashAt = number,
                "restart" => () => host.Start(),
                "blackout" => () => cluster.Hosts.ForEach(each => each.CrashAt = number),
                "isolate" => () => cluster.Isolate(id),
                "cut" => () => cluster.CutLinks.Add((id, 1 + (number / 11 % cluster.Hosts.Count))),
                "lossy" => () => cluster.FaultRate = number % 40,
                "heal" => cluster.CutLinks.Clear,
                "add" => () => _requests.Add((leader.Raft, cluster.AddMember(leader))),
                _ => () => _requests.Add((leader.Raft, leader.Request(done => leader.Raft.RemoveMember(id, done)))),
            };
            action();
        }

        public void HealAndCheck()
        {
            cluster.CutLinks.Clear();
            cluster.FaultRate = 0;
            cluster.Hosts.ForEach(host => host.CrashAt = null);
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

        private void Write(ListHost host)
        {
            string command = $"c{_writes.Count}";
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
