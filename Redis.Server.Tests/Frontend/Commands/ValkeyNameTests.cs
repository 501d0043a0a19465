using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Commands;

/// <summary>Valkey's names for what this server does, and what older logs must not see of them.</summary>
internal sealed class ValkeyNameTests : FreshSimulation
{
    private const int VersionWithoutThem = 9;

    [Test]
    public void Primary_MeansMaster()
    {
        string[] requests =
        [
            "SENTINEL GET-MASTER-ADDR-BY-NAME m", "SENTINEL MASTER m", "SENTINEL MASTERS", "CLIENT LIST TYPE MASTER",
            "CLIENT KILL TYPE MASTER",
        ];
        string[] replies = Cluster[2].Connect().Pipeline(requests);

        Assert.That(replies, Has.None.StartsWith("-"));
        Assert.That(Cluster[2].Connect().Pipeline([.. requests.Select(Renamed)]), Is.EqualTo(replies));
        Assert.That(Cluster[2].Call("CLIENT CAPA redirect unknown"), Is.EqualTo("OK"));

        static string Renamed(string request) => request.Replace("MASTERS", "PRIMARIES", StringComparison.Ordinal)
            .Replace("MASTER", "PRIMARY", StringComparison.Ordinal);
    }

    [Test]
    public void TheAvailabilityZone_IsInInfo_AndInHelloIfItIsSet()
    {
        Cluster[2].Call("CONFIG SET availability-zone eu-1a");

        Assert.That(Cluster[2].Call("INFO server"), Does.Contain("\r\navailability_zone:eu-1a\r\n"));
        Assert.That(Cluster[2].Call("HELLO 3"), Does.EndWith("modules, [], availability_zone, eu-1a]"));
        Assert.That(Cluster[1].Call("INFO server"), Does.Contain("\r\navailability_zone:\r\n"));
        Assert.That(Cluster[1].Call("HELLO 2"), Does.EndWith("modules, []]"));
    }

    [Test]
    public void Scripts_SeeTheNames_ExceptInOlderLogs([Values] bool isUpgraded)
    {
        Start(isUpgraded);
        string[] calls =
        [
            "call('SENTINEL', 'HELP')", "call('COMMAND', 'INFO', 'sentinel')", "call('COMMAND', 'DOCS', 'client')",
            "call('COMMAND', 'INFO', 'client|capa')", "call('COMMAND', 'LIST', 'FILTERBY', 'PATTERN', 'client*')",
        ];

        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string call in calls)
        {
            Assert.That(Evaluate($"return redis.{call}"), isUpgraded
                ? Does.Match("(?i)primaries|capa") : Does.Not.Match("(?i)primar|capa|failover|^-"), call);
        }

        Assert.That(Evaluate("return redis.call('SENTINEL', 'PRIMARIES')"),
            Does.Contain(isUpgraded ? "not allowed from script" : "Unknown Redis command"));
        Assert.That(Cluster[1].Call("SENTINEL HELP"), Does.Contain("PRIMARIES"));
    }

    [Test]
    public void Rules_NameThem_ExceptInOlderLogs([Values] bool isUpgraded)
    {
        Start(isUpgraded);

        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string rule in (string[])["+sentinel|primary", "-SENTINEL|FAILOVER", "(+sentinel|primaries)"])
        {
            Assert.That(Cluster[1].Call($"ACL SETUSER u {rule}"),
                isUpgraded ? Is.EqualTo("OK") : Does.Contain("Unknown command or category"), rule);
        }

        Assert.That(Cluster[1].Call("ACL SETUSER u +client|capa"), Is.EqualTo("OK"));
        Assert.That(Cluster[1].Call("ACL DRYRUN u CLIENT CAPA redirect"), Is.EqualTo("OK"));
    }

    [TestCase("-@all +client -client|capa +sentinel -sentinel|failover", "-@all +client +sentinel")]
    [TestCase("+@all -sentinel|primary", "+@all")]
    public void ThePermissionsThatAnotherGroupCompares_LeaveThemOut(string rules, string without)
    {
        CommandTable table = new(Node.Commands);

        Assert.That(Describe(rules), Is.EqualTo(Describe(without)));

        string Describe(string text) => AclText.Permissions(new AclRules(table, false).Parse(text), table);
    }

    [Test]
    public void EveryGroup_GetsTheRulesAboutThem()
    {
        using SimulatedShards shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(shards[0].Call("ACL SETUSER u +get +sentinel|primary +client|capa"), Is.EqualTo("OK"));

        string[] users = [.. shards.Groups.Select(group => group.Call("ACL GETUSER u"))];
        Assert.That(users, Has.All.Contains("+get").And.All.Contains("+client|capa"));
        Assert.That(users, Has.All.Contains("+sentinel|primary"));
    }

    private string Evaluate(string script) => Cluster[1].Call($"EVAL \"{script}\" 0");

    private void Start(bool isUpgraded) => Cluster.ApplyAsOf(isUpgraded ? GroupVersion.Newest : VersionWithoutThem);
}
