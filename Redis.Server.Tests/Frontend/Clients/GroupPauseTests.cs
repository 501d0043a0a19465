using NUnit.Framework;
using Redis.Server.Frontend.Clients;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>The commands that lock clients out hold at every member.</summary>
internal sealed class GroupPauseTests() : FreshSimulation("--raft.cluster-user nodes --raft.cluster-password pw "
    + "--user nodes on >pw +raft.peer +raft.node +raft.nodeshutdown")
{
    [Test]
    public void APause_HoldsTheWritesOfEveryNode_UntilAnyNodeEndsIt([Values(1, 2)] int node)
    {
        Assert.That(Cluster[node].Call("CLIENT PAUSE 60000 WRITE"), Is.EqualTo("OK"));
        SimulatedClient[] writers = [.. Cluster.Nodes.Select(Write)];

        Assert.That(writers.Select(writer => writer.Available), Is.All.Zero);
        Assert.That(Cluster.Nodes.Select(one => one.Call("GET k")), Is.All.EqualTo("nil"));
        Assert.That(Cluster[3].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Assert.That(writers.Select(writer => writer.Read()), Is.EquivalentTo(["1", "2", "3"]));
    }

    [Test]
    public void APauseOfAllCommands_EndsByItself_AlsoIfATransactionBeganIt()
    {
        Assert.That(Cluster[2].Connect().Pipeline("MULTI", "CLIENT PAUSE 1000", "EXEC")[2], Is.EqualTo("[OK]"));
        Cluster.RunFor(100);
        SimulatedClient writer = Write(Cluster[3]);

        Assert.That(writer.Available, Is.Zero);
        Assert.That(writer.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void AConnectedMemberThatDoesNotConfirm_IsAnError(
        [Values("PAUSE 10 WRITE", "UNPAUSE", "KILL USER nodes TYPE pubsub")] string command)
    {
        Cluster.Converge();
        Cluster[3].StallApply();

        Assert.That(Cluster[1].Call($"CLIENT {command}"), Does.StartWith("-TIMEOUT"));
        Cluster[3].StallApply(false);
    }

    [Test]
    public void AMemberThatIsDown_IsNoError_AndIsPausedWhenItReturns()
    {
        Cluster[3].Crash();
        Cluster.RunFor(2000);
        Assert.That(Cluster[2].Connect().Pipeline("CLIENT KILL USER nodes TYPE pubsub", "CLIENT PAUSE 60000 WRITE"),
            Is.EqualTo(["0", "OK"]));
        Cluster[3].Restart();
        Cluster.RunFor(2000);

        Assert.That(Write(Cluster[3]).Available, Is.Zero);
    }

    [Test]
    public void AMemberThatOnlyOthersReach_IsPausedAndReleasedByThem()
    {
        Cluster.Converge();
        Cluster.Network.Cut(2, 3);
        Cluster.Network.Cut(3, 2);
        Cluster.Network.Reset(2, 3);
        Cluster.Network.Reset(3, 2);
        Cluster.RunFor(2000);
        Assert.That(Cluster[3].Call("INCR k"), Is.EqualTo("1"));

        Assert.That(Cluster[2].Call("CLIENT PAUSE 60000 WRITE"), Is.EqualTo("OK"));
        Cluster.RunFor(300);
        SimulatedClient writer = Write(Cluster[3]);
        Assert.That(writer.Available, Is.Zero);

        Assert.That(Cluster[2].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Cluster.RunFor(500);
        Assert.That(writer.Available, Is.Positive);
        Cluster.Network.Heal();
    }

    [Test]
    public void APauseOfAllCommands_OutlivesARollingRestart_UntilAnOperatorLogsInAndEndsIt(
        [Values("AUTH app pw", "HELLO 2 AUTH app pw")] string login)
    {
        Cluster[1].Call("ACL SETUSER app on >pw ~* +@all");
        Cluster.Converge();
        Assert.That(Cluster[2].Call("CLIENT PAUSE 3600000"), Is.EqualTo("OK"));
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            node.Restart();
            Cluster.RunFor(5000);
            Assert.That(node.Call("RAFT.HEALTH"), Does.EndWith(" ready"));
        }

        SimulatedClient[] readers = [.. Cluster.Nodes.Select(node => Send(node, "GET k"))];
        Assert.That(readers.Select(reader => reader.Available), Is.All.Zero);

        string[] replies = Cluster[3].Connect().Pipeline(
            login, "CLIENT SETINFO lib-name x", "CLIENT SETNAME x", "COMMAND DOCS get", "INFO raft", "CLIENT UNPAUSE");

        Assert.That(replies[^2], Does.Contain("raft_pause_warning:CLIENT PAUSE holds back all commands"));
        Assert.That(replies[^1], Is.EqualTo("OK"));
        Assert.That(readers.Select(reader => reader.Read()), Is.All.EqualTo("nil"));
    }

    [Test]
    public void APauseOfAllCommands_HoldsWhatNoOperatorNeeds(
        [Values("PING", "INFO", "INFO raft keyspace", "CLIENT LIST", "CONFIG GET port", "MULTI")] string command)
    {
        Assert.That(Cluster[1].Call("CLIENT PAUSE 60000"), Is.EqualTo("OK"));

        Assert.That(Send(Cluster[2], command).Available, Is.Zero);
    }

    [Test]
    public void AMemberThatReturnsIntoAPause_AcknowledgesNoWrite_ButServesReads(
        [Values("restart", "partition", "reset", "freeze")] string absence)
    {
        Cluster.Converge();
        SimulatedNode member = Cluster[3];
        SimulatedClient writer = member.Connect();
        Cluster.RunFor(10);
        if (absence == "restart")
            member.Crash();
        else
            Cluster.Network.Partition(3);

        member.Pause(absence == "freeze");
        Cluster.RunFor(absence == "partition" ? 5000 : 0);
        foreach (int other in (int[])[1, 2])
        {
            Cluster.Network.Reset(other, 3);
            Cluster.Network.Reset(3, other);
        }

        Cluster.RunFor(absence == "freeze" ? 2000 : 200);
        Assert.That(Cluster[1].Call("CLIENT PAUSE 60000 WRITE"), Is.EqualTo("OK"));
        if (absence == "restart")
        {
            member.Start();
            Cluster.RunUntil(() => member.IsLoaded);
            writer = member.Connect();
        }

        SimulatedClient reader = member.Connect();
        writer.Send("INCR k");
        reader.Send("GET k");
        Cluster.Network.Heal();
        member.Pause(false);
        Cluster.RunFor(8000);

        Assert.That(writer.Available, Is.Zero);
        Assert.That(reader.Read(TimeSpan.FromSeconds(1)), Is.EqualTo("nil"));
        Assert.That(Cluster[2].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Assert.That(writer.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ARestartedMember_WaitsForItsLeadersAnswer_OnlyForTheConnectionTimeout()
    {
        Cluster.Converge();
        Cluster[3].Crash();
        Cluster[1].StallApply();
        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].KnowsLeader);
        SimulatedClient writer = Write(Cluster[3]);

        Cluster.RunFor(2500);
        Assert.That(writer.Available, Is.Zero);
        Assert.That(writer.Read(TimeSpan.FromSeconds(1)), Is.EqualTo("1"));
        Cluster[1].StallApply(false);
    }

    [Test]
    public void AMemberWhoseLoginIsRefused_FailsAWrite_AsInAnyOutage()
    {
        SimulatedNode member = RestartWithWrongLogin(whileDown: "PING");

        Assert.That(Write(member).Read(TimeSpan.FromSeconds(25)), Does.Contain("CLUSTERDOWN"));
    }

    [Test]
    public void AMemberWhoseLoginIsRefused_StillLearnsOfAPause()
    {
        SimulatedNode member = RestartWithWrongLogin(whileDown: "CLIENT PAUSE 60000 WRITE");
        SimulatedClient writer = Write(member);
        Cluster.RunFor(12_000);

        member.Configure("raft.cluster-password", "pw");
        Cluster.RunFor(8000);

        Assert.That(writer.Available, Is.Zero);
        Assert.That(Cluster[2].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Assert.That(writer.Read(), Is.EqualTo("1"));
    }

    /// <summary>The new leader's apply loop is stalled, so a follower that asked it would have to wait.</summary>
    [Test]
    public void APlannedChangeOfLeader_HoldsNoWriteBack()
    {
        Cluster.Converge();
        Cluster.RunFor(100);
        Cluster[2].StallApply();
        Cluster[1].Connect().Send("RAFT.TRANSFER_LEADER 2");
        Cluster.RunUntil(() => Cluster[2].IsLeader);

        Assert.That(Write(Cluster[3]).Available, Is.Positive);
        Cluster[2].StallApply(false);
    }

    [Test]
    public void AnElectionAfterACrash_HoldsNoWriteBack()
    {
        Cluster.Converge();
        Cluster.RunFor(100);
        Cluster[1].Crash();
        Cluster.RunUntil(() => Cluster.CurrentLeader is not null);
        SimulatedNode leader = Cluster.Leader;
        leader.StallApply();

        Assert.That(Write(Cluster[5 - leader.Id]).Available, Is.Positive);
        leader.StallApply(false);
    }

    [Test]
    public void AMemberThatMissedTheEndOfAPause_LearnsOfIt_AndPausesNobodyAgain()
    {
        Cluster.Converge();
        Cluster[3].Call("CLIENT PAUSE 600000 WRITE");
        Cluster.Network.Partition(3);
        Cluster.RunFor(15_000);
        Assert.That(Cluster[1].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Cluster.Network.Heal();
        Cluster.RunFor(5000);

        Assert.That(Cluster.Nodes.Select(node => node.Call("INCR k")), Is.EqualTo(["1", "2", "3"]));
    }

    [Test]
    public void Unpause_DoesNotEndTheDrainOfANodeThatLeaves([Values(1, 3)] int node)
    {
        Cluster.Converge();
        Cluster[1].Call("CLIENT PAUSE 60000 WRITE");
        Assert.That(Cluster[3].Call("RAFT.NODE DRAIN"), Is.EqualTo("1"));
        Assert.That(Cluster[node].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));

        Assert.That(Cluster[3].Server.Parts.Clients.Pause.Kind, Is.EqualTo(PauseKind.Write));
        Assert.That(Cluster[2].Call("INCR k"), Is.EqualTo("1"));
        Assert.That(Cluster[3].Call("INCR k"), Is.EqualTo("2"), "the drain ends by itself");
    }

    [Test]
    public void KillUser_ReachesEveryNode_AndSparesOtherUsers([Values] bool isInTransaction)
    {
        Cluster[1].Call("ACL SETUSER app on >pw +@all");
        SimulatedClient[] users = [.. Cluster.Nodes.Select(node => node.Connect())];
        Assert.That(users.Select(user => user.Call("AUTH app pw")), Is.All.EqualTo("OK"));
        SimulatedClient other = Cluster[3].Connect();

        if (isInTransaction)
            Assert.That(Cluster[2].Connect().Pipeline("MULTI", "CLIENT KILL USER app", "EXEC")[2], Is.EqualTo("[1]"));
        else
            Assert.That(Cluster[2].Call("CLIENT KILL USER app"), Is.EqualTo("3"));
        Cluster.RunFor(100);

        Assert.That(users.Select(user => user.IsClosed), Is.All.True);
        Assert.That(other.Call("PING"), Is.EqualTo("PONG"));
    }

    [Test]
    public void RequirePass_IsRefusedThroughAProxy_ButNotAtANode()
    {
        string[] replies = Cluster[1].Connect().Pipeline(
            "RAFT.PROXY 2", "CONFIG SET timeout 9 REQUIREPASS new", "CONFIG GET timeout", "CONFIG SET timeout 7");

        Assert.That(replies[1], Does.StartWith("-ERR").And.Contain("ACL SETUSER"));
        Assert.That(replies[2..], Is.EqualTo(["[timeout, 0]", "OK"]));
        Assert.That(Cluster[1].Call("CONFIG SET requirepass new"), Is.EqualTo("OK"));
    }

    /// <summary>The others still reach that member, so it knows its leader.</summary>
    private SimulatedNode RestartWithWrongLogin(string whileDown)
    {
        Cluster.Converge();
        SimulatedNode member = Cluster[3];
        member.Crash();
        Cluster.RunFor(200);
        Cluster[1].Call(whileDown);
        member.Options = "--raft.cluster-password wrong";
        member.Start();
        Cluster.RunUntil(() => member.KnowsLeader);
        return member;
    }

    private SimulatedClient Write(SimulatedNode node) => Send(node, "INCR k");

    private SimulatedClient Send(SimulatedNode node, string command)
    {
        SimulatedClient client = node.Connect();
        client.Send(command);
        Cluster.RunFor(200);
        return client;
    }
}
