using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Scripts and SORT use keys that their arguments do not name. The user's rights at the request's place in the log
/// decide, also if the node that receives it still knows wider ones.
/// </summary>
internal sealed class UndeclaredKeyTests
{
    private const string Script = "EVAL \"return redis.call(unpack(ARGV))\" 0 COMMAND";

    private static readonly string[] Forms = ["COMMAND", Script, $"RAFT.ONCE TOKEN {Script}", $"MULTI\n{Script}\nEXEC"];

    private static readonly (string Rules, Access Allowed)[] Patterns =
    [
        ("", Access.None), ("~*", Access.All), ("%RW~*", Access.All), ("%R~*", Access.Read | Access.ReadAll),
        ("%W~*", Access.Write), ("~secret*", Access.Read | Access.Write), ("%R~secret*", Access.Read),
        ("%W~secret*", Access.Write), ("%W~* ~secret*", Access.Read | Access.Write),
        ("(%R~* +get)", Access.Read), ("(%W~* %R~list +@all)", Access.Write),
    ];

    private static readonly (string Line, Access Needed, string Reply)[] Commands =
    [
        ("GET secret1", Access.Read, "hidden"), ("SET secret2 v", Access.Write, "OK"),
        ("SET secret1 hidden GET", Access.Read | Access.Write, "hidden"),
        ("SORT list GET secret*", Access.ReadAll, "[hidden]"), ("SORT_RO list BY secret* ALPHA", Access.ReadAll, "[1]"),
    ];

    /// <summary>What a user may do with the keys that begin with "secret", and whether it may read every key.</summary>
    [Flags]
    private enum Access
    {
        None = 0,
        Read = 1,
        Write = 2,
        ReadAll = 4,
        All = Read | Write | ReadAll,
    }

    /// <param name="earlier">The rights that the receiving node knows; null if it is up to date.</param>
    [TestCase(null)]
    [TestCase("~* &* +@all")]
    [TestCase("~* &* +@all -debug")]
    [TestCase("~list ~secret* %R~* +@all")]
    [LongInGate(DefaultCases = 1)]
    public void TheRightsInTheLog_Decide(string? earlier)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient admin = cluster[1].Connect();
        admin.Pipeline("RPUSH list 1", "SET secret1 hidden", "ACL SETUSER ann on >pw");
        cluster.Converge();
        (SimulatedClient Client, string Request, Access Needed, string Reply)[] cases =
        [
            .. from command in Commands
               from form in Forms
               select (cluster[2].Connect(), form.Replace("COMMAND", command.Line, StringComparison.Ordinal),
                   command.Needed, command.Reply),
        ];
        foreach ((SimulatedClient client, _, _, _) in cases)
            Assert.That(client.Call("AUTH ann pw"), Is.EqualTo("OK"));

        int tokens = 0;
        foreach ((string pattern, Access allowed) in Patterns)
        {
            string rules = $"~list +@all {pattern}";
            SetRights(earlier ?? rules);
            cluster.Converge();
            cluster[2].WithholdEntries();
            SetRights(rules);
            foreach ((SimulatedClient client, string request, _, _) in cases)
                client.Send(request.Replace("TOKEN", $"token{++tokens}", StringComparison.Ordinal).Split('\n'));

            cluster.RunFor(10);
            cluster[2].WithholdEntries(false);
            foreach ((SimulatedClient client, string request, Access needed, string reply) in cases)
            {
                string[] replies = [.. request.Split('\n').Select(_ => client.Read())];
                Assert.That(replies[^1], allowed.HasFlag(needed) ? Is.AnyOf(reply, $"[{reply}]")
                    : Does.Contain("permission"), $"{rules}: {request}");
            }
        }

        void SetRights(string rules) =>
            Assert.That(admin.Call($"ACL SETUSER ann reset on >pw {rules}"), Is.EqualTo("OK"));
    }
}
