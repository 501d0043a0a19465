using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Every command and option is part of generated runs, or is listed here with the reason why it is not. A name in these
/// lists may end with *.
/// </summary>
public sealed class GeneratorCoverageTests
{
    private static readonly (string Reason, string Names)[] ExcludedCommands =
    [
        ("Nodes send it to each other, also in generated runs", "raft.peer raft.bootstrap raft.access raft.backup"),
        ("The real proxy sends it", "raft.proxy|2 raft.fence raft.asof raft.resume raft.lastid"),
        ("The real tools send it, also in generated runs", "raft.shardgroup raft.restore sync replconf"),
        ("The reshard tool moves keys with RAFT.SHARDGROUP instead", "migrate raft.import"),
        ("It needs a file outside the simulated disk", "acl|load acl|save config|rewrite"),
        ("It reads the real process's memory or processor time, so a run would not repeat",
            "memory|doctor memory|malloc-stats memory|purge memory|stats hotkeys|*"),
        ("It is for debugging, and may change one node alone", "debug raft.debug pfdebug pfselftest"),
        ("It carries the tokens of a moved slot, and the slots that move have none", "raft.answers"),
        ("It uses no state", "lolwut"),
        ("It is another way to run RAFT.TRANSFER_LEADER, which is generated", "sentinel|failover"),
    ];

    private static readonly (string Reason, string Names)[] ExcludedOptions =
    [
        ("All simulated nodes get it from their machine or from the election timeout",
            "raft.id raft.addr raft.bootstrap raft.election-timeout raft.request-timeout raft.periodic-interval bind "
            + "port protected-mode dir"),
        ("The feature Upgrade sets and raises it, through SimulatedCluster.VersionLimit", "raft.max-group-version"),
        ("The simulated network has one port of plain TCP",
            "tls-* raft.tls-enabled tcp-* unixsocket* sentinel-* metrics-*"),
        ("It concerns the real process, its log output or the names of files",
            "loglevel logfile syslog-* pidfile daemonize raft.loglevel raft.trace raft.log-filename dbfilename "
            + "hide-user-data-from-log"),
        ("It needs a file outside the simulated disk", "aclfile"),
        ("Generated groups get their slots from the reshard tool", "raft.external-sharding raft.slot-config"),
        ("It concerns only renamed commands, which no generated script calls", "script-original-names"),
        ("It concerns only the files of redis-cli --rdb", "rdb-field-times"),
        ("It refuses writes that a majority could commit (ReplicaMinimumTests)",
            "min-replicas-to-write min-replicas-max-lag"),
        ("It has only one valid value", "rdma-port cluster-enabled replicaof"),
        ("It is only reported", "save appendonly appendfsync replica-announce* availability-zone"),
        ("It concerns only the Sentinels of a Redis (LeftSourceTests)", "replica-priority"),
        ("It gives up a guarantee that the rules check", "raft.log-fsync raft.ignored-commands"),
        ("It unlocks commands that are not generated", "enable-debug-command enable-protected-configs"),
        ("The model of a client expects the default", "raft.follower-proxy raft.follower-role databases"),
    ];

    [Test]
    [Category("Long")]
    public void EveryCommand_IsGeneratedOrExcluded()
    {
        IEnumerable<Request> sent = Enumerable.Range(0, 40)
            .SelectMany(seed => ServerScheduleGenerator.Generate(seed, Features.All & ~Features.Groups).Steps)
            .SelectMany(RequestsOf)
            .Concat(Operators.Harmless.Append(Swarm.Login).Append(Procedures.Init).Select(Request.Parse));

        // Refusals and help texts are constant replies.
        IEnumerable<Command> rows = Workload.Table.Commands
            .SelectMany(command => command.Subcommands.Count > 0 ? command.Subcommands : [command])
            .Where(row => !RefusedCommands.Includes(row) && row.Name != "help");

        AssertCovered([.. rows.Select(row => row.FullName)],
            [.. sent.Select(RowOf).Concat(Workload.DataCommands).OfType<Command>().Select(row => row.FullName)],
            ExcludedCommands);
    }

    [Test]
    public void EveryOption_IsGeneratedOrExcluded()
    {
        IEnumerable<string> common = Swarm.Adjust(GeneratedRun.SettingsOf(0), Features.All).Options.Split(' ')
            .Concat(Swarm.NodeUserOptions(Swarm.Password).Split(' '))
            .Where(word => word.StartsWith("--", StringComparison.Ordinal)).Select(word => word[2..]);

        // The others have no effect, or inject faults into real processes.
        IEnumerable<Option> rows = new ServerOptions(ModuleList.All).Table.All
            .Where(row => !row.Has(OptionFlags.NoEffect) && row.Section != OptionSection.Failures);

        AssertCovered([.. rows.Select(row => row.Name)],
            [.. common, .. Swarm.Options.Select(row => row[0]),
                .. ArchiveSteps.OptionsOf("0").Concat(BackupSteps.OptionsOf("0")).Select(row => row.Name)],
            ExcludedOptions);
    }

    private static Request[] RequestsOf(ServerStep step) => step.Verb switch
    {
        "inspect" or "command" => [new(step.Words[1..])],
        "about" => [new(step.Words[2..])],
        "source" when step.Words is ["follow" or "leave", _, string command] => [new(command)],
        "procedure" when step.Words[0] == "replace" => [new("RAFT.NODE", "REPLACE")],
        "replica" => [new("PSYNC")],
        "config-set" => [new("CONFIG", "SET")],
        _ => step.Requests,
    };

    private static Command? RowOf(Request request)
    {
        Command? row = Workload.Table.Find(request.Args[0]);
        return row is { Subcommands.Count: > 0 } && request.Args.Length > 1
            ? Workload.Table.FindSubcommand(row, request.Args[1]) : row;
    }

    private static void AssertCovered(
        string[] rows, HashSet<string> generated, (string Reason, string Names)[] excluded)
    {
        string[] missing = [.. rows.Where(row => !generated.Contains(row))];
        string[] names = [.. excluded.SelectMany(exclusion => exclusion.Names.Split(' '))];
        using (Assert.EnterMultipleScope())
        {
            Assert.That(string.Join(' ', missing.Where(row => !names.Any(name => Matches(name, row)))), Is.Empty,
                "These rows are neither generated nor excluded.");
            Assert.That(string.Join(' ', names.Where(name => !missing.Any(row => Matches(name, row)))), Is.Empty,
                "These exclusions are no longer needed.");
        }

        static bool Matches(string name, string row) =>
            name[^1] == '*' ? row.StartsWith(name[..^1], StringComparison.Ordinal) : row == name;
    }
}
