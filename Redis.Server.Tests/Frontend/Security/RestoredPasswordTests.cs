using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A restore returns a user to the passwords of its backup, while one node still has the later ones.</summary>
internal sealed class RestoredPasswordTests : FreshSimulation
{
    private const string Rights = "~* &* +@all";

    [TestCase("app", "on >old", "resetpass >old", "new", false)]
    [TestCase("app", "on >old", "resetpass >old", "old", true)]
    [TestCase("app", "on >old", "", "new", true)] // the backup sets no password, so the present ones stay
    [TestCase("app", "on >old", "-flushall", "new", true)]
    [TestCase("app", "on >old", ">new", "new", true)]
    [TestCase("default", "on >old", "resetpass >old", "new", false)]
    [TestCase("default", "on >old", "", "old", true)]
    [TestCase("default", "on >old", "off", "old", false)]
    [TestCase("default", "on nopass", "", "new", true)]
    public void ALogin_WritesAndStays_OnlyIfTheRestoredUserAcceptsIt(
        string user, string configured, string ruleInBackup, string password, bool isValid)
    {
        Start($"--user {user} {configured} {Rights}");
        RestoreWithoutNode3(user, ruleInBackup);

        AssertAccess(user, password, isValid);
    }

    [Test]
    public void AnObserver_IsClosed_OnlyIfTheRestoreRevokedItsPassword([Values] bool getsSnapshot)
    {
        Start($"--user app on >old {Rights}");
        RestoreWithoutNode3("app", "resetpass >old");
        SimulatedClient valid = Observe("old"), revoked = Observe("new");
        Heal(getsSnapshot);

        Assert.That((valid.IsClosed, revoked.IsClosed), Is.EqualTo((false, true)));
    }

    [Test]
    public void AStoredPassword_StaysValid_WhileItsNodeLoadsASnapshot()
    {
        Start($"--user app on >old {Rights}");
        Administer("ACL SETUSER app >new");
        CutOffNode3();
        Administer("SET k v");
        SimulatedClient client = Observe("new");
        Heal(getsSnapshot: true);

        Assert.That(client.IsClosed, Is.False);
    }

    [Test]
    public void AClientThatLoggedInBeforeTheRestore_StaysLoggedIn()
    {
        Start($"--user app on >old {Rights}");
        byte[] backup = BackUp();
        Administer("ACL SETUSER app >new");
        SimulatedClient client = Cluster[3].Connect();
        Assert.That(client.Call("AUTH app new"), Is.EqualTo("OK"));
        Restore(backup);
        Cluster.RunFor(500);

        Assert.That(client.Call("SET k v"), Is.EqualTo("OK"));
    }

    [TestCase("on >old", true)]
    [TestCase("off nopass", true)]
    [TestCase("on nopass", false)]
    public void AnAnonymousClient_IsClosed_OnlyIfItCameAfterTheRestoreLockedItOut(string configured, bool isLocked)
    {
        Start($"--user default {configured} {Rights}");
        byte[] backup = BackUp();
        Administer("ACL SETUSER default on nopass");
        CutOffNode3();
        SimulatedClient[] earlier = [Cluster[1].Connect(), Cluster[3].Connect()];
        Cluster.RunFor(100);
        Restore(backup);
        Cluster.RunFor(100);
        SimulatedClient later = Cluster[3].Connect();
        Assert.That(later.Call("SELECT 0"), Is.EqualTo("OK"));
        Heal(getsSnapshot: false);

        Assert.That(later.IsClosed, Is.EqualTo(isLocked));
        Assert.That(Array.ConvertAll(earlier, client => client.Call("SET k v")), Is.All.EqualTo("OK"));
    }

    [Test]
    public void AnAnonymousClient_StaysLoggedIn_WhenConfigSetAddsAPassword()
    {
        Start("");
        Restore(BackUp());
        Cluster.RunFor(100);

        Assert.That(Cluster[3].Connect().Pipeline("CONFIG SET requirepass new", "SET k v"), Is.All.EqualTo("OK"));
    }

    private void AssertAccess(string user, string password, bool isValid)
    {
        SimulatedClient idle = LogIn(user, password), writer = LogIn(user, password);
        Cluster[3].WithholdEntries();
        Cluster.Network.Heal();
        Cluster.RunUntil(() => Cluster[3].KnowsLeader);
        writer.Send("SET k v");
        Cluster.RunFor(200);
        Cluster[3].WithholdEntries(false);
        Cluster.RunFor(1000);

        Assert.That((Administer("GET k"), idle.IsClosed, writer.IsClosed),
            Is.EqualTo((isValid ? "v" : "nil", !isValid, !isValid)));
    }

    private void Start(string users)
    {
        string options = $"{users} --user admin on >admin {Rights} --raft.cluster-user nodes --raft.cluster-password n";
        Cluster = new SimulatedCluster(new ClusterSettings { Options = options });
        Cluster.Form();
    }

    /// <summary>Without a rule, the backup lacks the user. Node 3 is left with the additional password "new".</summary>
    private void RestoreWithoutNode3(string user, string ruleInBackup)
    {
        if (ruleInBackup.Length > 0)
            Administer($"ACL SETUSER {user} {ruleInBackup}");

        byte[] backup = BackUp();
        Administer($"ACL SETUSER {user} on >old >new");
        CutOffNode3();
        Restore(backup);
    }

    private void CutOffNode3()
    {
        Cluster.Converge();
        Cluster.Network.Partition(3);
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);
    }

    private void Heal(bool getsSnapshot)
    {
        if (getsSnapshot)
            Cluster[1].Compact();

        Cluster.Network.Heal();
        Cluster.Converge();
        Cluster.RunFor(1000);
    }

    private byte[] BackUp()
    {
        Cluster.Converge();
        Cluster[1].Compact();
        return Cluster[1].ReadSnapshot();
    }

    private void Restore(byte[] backup)
    {
        string id = Administer("RAFT.RESTORE BEGIN REPLACE");
        Administer($"RAFT.RESTORE PIECE {id} 0 {Request.Quote(backup)}");
        Administer($"RAFT.RESTORE CHECK {id}");
        Administer($"RAFT.RESTORE END {id}");
    }

    private SimulatedClient LogIn(string user, string password)
    {
        SimulatedClient client = Cluster[3].Connect();
        Assert.That(client.Call($"AUTH {user} {password}"), Is.EqualTo("OK"));
        return client;
    }

    private SimulatedClient Observe(string password)
    {
        SimulatedClient client = LogIn("app", password);
        Assert.That(client.Call("CLIENT TRACKING ON BCAST"), Is.EqualTo("OK"));
        return client;
    }

    private string Administer(string request)
    {
        using SimulatedClient admin = Cluster[1].Connect();
        string reply = admin.Pipeline("AUTH admin admin", request)[1];
        Assert.That(reply, Does.Not.StartWith("-"));
        return reply;
    }
}
