using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Each row of the command table is refused once its name, keys or channels are revoked: in every form of request,
/// through every command that runs scripts, and also at a node that has not applied the revocation yet.
/// </summary>
internal sealed class PermissionTableTests() : FreshSimulation("--enable-debug-command yes")
{
    private const string Script = "\"return redis.call(unpack(ARGV))\"";

    // # is the call, and $ a new token. The permission is revoked at the bar.
    private static readonly string[] Forms =
    [
        "|#", "|RAFT #", "|RAFT.ONCE $ #", "|RAFT RAFT.ONCE $ RAFT #", "HELLO 3;SELECT 1|RAFT.ONCE $ #",
        "|MULTI;#;EXEC", "|MULTI;RAFT.ONCE $;#;EXEC", "WATCH w|MULTI;PING;RAFT #;EXEC", "MULTI;#|EXEC",
    ];

    private static readonly Command[] Rows = [.. Workload.Table.Commands
        .SelectMany(command => command.Subcommands.Count > 0 ? command.Subcommands : [command])
        .Where(row => !row.Has(CommandFlags.NoAuth) && !row.Has(CommandTraits.NeedsNoPermission))
        .Where(row => !RefusedCommands.Includes(row))];

    private int _tokens;

    [TestCaseSource(nameof(Forms))]
    [LongInGate(DefaultCases = 1)]
    public void ARowOfEachKind_IsRefused(string form) => Check(form, [.. Rows.DistinctBy(row => (row is LocalCommand,
        row.EntersLog, row.NeedsCallerRights, row.IsForAllGroups, row.Has(CommandFlags.Blocking),
        row.Has(CommandFlags.PubSub)))], false, true);

    [TestCaseSource(nameof(Forms))]
    [Category("Long")]
    public void EveryRow_IsRefused(string form) => Check(form, Rows, true);

    private static IEnumerable<string> RevocationsOf(Command row)
    {
        yield return $"-{(row.PermittedAs ?? row).FullName}";
        if (row.Keys.Any(key => key.Begin == BeginSearch.Index && !key.Flags.HasFlag(KeyFlags.NotKey)))
            yield return "resetkeys ~w";
        if (row.Has(CommandTraits.TakesChannel) || row.Has(CommandTraits.TakesChannels))
            yield return "resetchannels";
    }

    /// <summary>Each argument is 1, which is a key, a channel and a number of keys.</summary>
    private static string CallOf(Command row) => row.Name is "replicaof" or "slaveof" ? $"{row.Name} NO ONE"
        : string.Join(' ', row.FullName.Split('|').Concat(Enumerable.Repeat("1", 20))
            .Take(Math.Abs(row.Arity) + (row is ScriptCommand ? 1 : 0)));

    /// <summary>A node handles commands about one connection without asking for the current users.</summary>
    private static bool NeedsCurrentUsers(Command row) => row is not LocalCommand || row.Has(CommandFlags.Admin)
        || !(row.Categories.HasFlag(AclCategories.Connection) || row.Name.Contains("unsub", StringComparison.Ordinal));

    private void Check(string form, Command[] rows, params bool[] lagging)
    {
        using SimulatedClient admin = Cluster[3].Connect();
        string hash = admin.Call($"SCRIPT LOAD {Script}");
        admin.Call("FUNCTION LOAD \"#!lua name=l\\nredis.register_function{function_name='f', flags={'no-writes'}, "
            + "callback=function(_, args) return redis.call(unpack(args)) end}\"");
        string[] scripts = [.. Rows.OfType<ScriptCommand>().Select(row => $"{row.Name} " + (row.Name[0] == 'f' ? "f"
            : row.Name.Contains("sha", StringComparison.Ordinal) ? hash : Script) + " 0 ")];

        string[] served = [..
            from row in rows
            let isControl = row.Name is "raft" or "raft.once" || row.Categories.HasFlag(AclCategories.Transaction)
                || row == PeerHandshake.Row || row is LocalCommand { IsNeverQueued: true }
            where !isControl || form == Forms[0]
            from script in row.Handler is null || row.Has(CommandFlags.NoScript) ? [""]
                : new[] { "", scripts[Cluster.Random.Next(scripts.Length)] }
            from rule in RevocationsOf(row)
            from lags in lagging.Select(wanted => wanted && !isControl && NeedsCurrentUsers(row)).Distinct()
            let replies = Send(admin, form.Replace("#", script + CallOf(row), StringComparison.Ordinal), rule, lags)
            where !new[] { "NOPERM", "ACL failure", "cannot have a token", "not allowed inside a transaction" }
                .Any(replies.Contains)
            select $"{script}{row.FullName} after {rule}, lagging {lags}: {replies}"];

        Assert.That(served, Is.Empty, string.Join('\n', served));
        Assert.That(admin.Call("INFO keyspace"), Does.Not.Contain("keys="));
    }

    private string Send(SimulatedClient admin, string form, string rule, bool lags)
    {
        string[][] lines = [.. form.Replace("$", $"t{++_tokens}", StringComparison.Ordinal).Split('|')
            .Select(part => part.Split(';', StringSplitOptions.RemoveEmptyEntries))];
        using SimulatedClient client = Cluster[Cluster.Random.Next(1, 3)].Connect();
        admin.Call("ACL SETUSER ann reset on >pw ~* &* +@all");
        string[] before = client.Pipeline(["AUTH ann pw", .. lines[0]]);
        client.Node.WithholdEntries(lags);
        Assert.That(admin.Call($"ACL SETUSER ann {rule}"), Is.EqualTo("OK"));
        Cluster.RunUntil(() => lags || client.Node.AppliedIndex >= admin.Node.AppliedIndex);
        client.Send(lines[1]);
        Cluster.RunFor(3);
        client.Node.WithholdEntries(false);
        return string.Join(' ', before.Concat(lines[1].Select(_ => client.Read())));
    }
}
