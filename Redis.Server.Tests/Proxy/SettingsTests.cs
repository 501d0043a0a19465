using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>A move restores a connection's login and settings.</summary>
internal sealed partial class SettingsTests : ProxySimulation
{
    private static readonly string[] Settings =
    [
        "AUTH admin a", "AUTH reader r", "HELLO 3 AUTH admin a SETNAME hello", "HELLO 2 AUTH reader r", "HELLO 3",
        "HELLO 2", "CLIENT SETNAME first", "CLIENT SETNAME second", "CLIENT SETINFO lib-name one",
        "CLIENT SETINFO lib-ver 2", "CLIENT NO-EVICT on", "CLIENT NO-EVICT off", "CLIENT NO-TOUCH on", "SELECT 1",
        "SELECT 2", "SELECT 99", "AUTH admin wrong", "RESET", "MULTI,SELECT 3,CLIENT SETNAME queued,EXEC",
    ];

    [Test]
    public void AfterGeneratedSettings_AMove_ChangesNothingInClientInfo([Range(1, 3)] int seed)
    {
        Cluster.Leader.Call("ACL SETUSER admin on >a ~* +@all");
        Cluster.Leader.Call("ACL SETUSER reader on >r ~* +@read +@transaction +client|info");
        Random random = new(seed);
        string[][] calls = [.. Enumerable.Range(0, 40)
            .Select(_ => random.GetItems(Settings, random.Next(1, 9)).SelectMany(one => one.Split(',')).ToArray())];
        SimulatedClient[] clients = [.. calls.Select(_ => Connect())];
        foreach ((SimulatedClient client, string[] settings) in clients.Zip(calls))
            client.Pipeline(settings);

        string[] before = [.. clients.Select(Describe)];
        Node.Crash();

        foreach ((int i, SimulatedClient client) in clients.Index())
            Assert.That(Describe(client), Is.EqualTo(before[i]), string.Join("; ", calls[i]));
    }

    [Test]
    public void APasswordThatWasReplaced_IsNotSentAgain()
    {
        Cluster.Leader.Call("ACL SETUSER app on >old >new ~* +@all");
        SimulatedClient client = Connect("AUTH app old", "SELECT 1", "AUTH app new");
        Cluster.Leader.Call("ACL SETUSER app <old");
        Node.Crash();
        Assert.That(client.Call("CLIENT INFO"), Does.Contain(" db=1 ").And.Contain(" user=app "));
        Assert.That(client.Call("ACL LOG"), Is.EqualTo("[]"));
    }

    [TestCase("CLIENT SETNAME mine", false)]
    [TestCase("SELECT 1", true)]
    public void ASettingThatIsForbiddenByNow_ClosesItsClient_OnlyIfRepliesDependOnIt(string setting, bool isClosed)
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@all");
        SimulatedClient client = Connect("AUTH app x", setting);
        Cluster.Leader.Call("ACL SETUSER app -select -client");
        Node.Crash();
        Cluster.RunFor(1000);
        Assert.That(client.IsClosed, Is.EqualTo(isClosed));
    }

    private static string Describe(SimulatedClient client) =>
        string.Concat(Restored().Matches(client.Call("CLIENT INFO")).Select(match => match.Value));

    [GeneratedRegex(@"^-.*| (name|db|user|resp|flags|lib-name|lib-ver)=\S*")]
    private static partial Regex Restored();
}
