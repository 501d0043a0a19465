// Lists the guards that the tests take only one way.

using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using System.Xml.Linq;

// The code that deletes, overwrites, acknowledges or authorizes. A file belongs to the first area that it matches.
(string Name, string Paths)[] guardedAreas =
[
    ("backups", "/Backups/|NodeBackup|RestoredTerms|Frontend/Loading/(DataReplacement|IncomingCopy)"),
    ("log", "Persistence/(Log|Disk)/|Core/Replication/|DurabilityTracker|ReplicaFiles"),
    ("snapshots", "Snapshot|/Durable/"),
    ("digests, repair", "/Scrubbing/|Digests|DigestView|DamageRecovery|CompareCommand|Tools/Recovery"),
    ("holds", "/Holds/|HoldHost|HeldCommand|SkipCommand|Refusal(Record|File)"),
    ("leases", "Core/Reads/|/Leadership.cs|/HeartbeatRounds.cs|/Election.cs|/VoteTally.cs|/Lease"),
    ("eviction", "Evict|VictimSampler"),
    ("migration", "/Migration/|/Resharding/|MigrateCommand|ImportCommand|SlotMigration|SlotGuard|ShardState"
        + "|InspectedRequest|DepartingKeys"),
    ("permissions",
        "Acl|/Permissions/|Security/.*(User|Login|Protected)|Authenticator|WaiterRights|/Gate|PeerAcceptor"
        + "|/BarrierRules|/WaitRules"),
    ("tokens", "/Once|/Token(Entry|Results)|ImportReplies|StoredReplies|AppliedProposals|ProposalDeduplicator"),
    ("timers", "ReplicatedTimers|LeaderTime|ClusterClock"),
];

// The numbers of the product's lines that are new or changed since a commit, by file. Moving a file changes none.
Dictionary<string, HashSet<int>> LinesAddedSince(string commit)
{
    var arguments = $"diff --unified=0 --no-color --no-prefix -M -l0 {commit} -- Raft.Core Raft.Storage Redis.Server";
    var git = new ProcessSettings { Arguments = arguments, RedirectStandardOutput = true };
    if (StartProcess("git", git, out var diff) != 0) throw new CakeException($"git {arguments} has failed.");

    var added = new Dictionary<string, HashSet<int>>();
    var lines = new HashSet<int>();
    var next = 0;
    foreach (var line in diff)
    {
        if (line.StartsWith("+++ "))
            added[line[4..]] = lines = new HashSet<int>();
        else if (line.StartsWith("@@ "))
            next = int.Parse(Regex.Match(line, @"\+(\d+)").Groups[1].Value);
        else if (line.StartsWith('+'))
            lines.Add(next++);
    }

    return added;
}

Task("Coverage")
    .Description("Lists the guards that the default tests take only one way, in artifacts/coverage; "
        + "--filter=EXPRESSION selects other tests, and --since=COMMIT the lines added since then.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var (root, output) = (MakeAbsolute(Directory(".")).FullPath, MakeAbsolute(artifacts + Directory("coverage")));
    string Relative(string file) => file[(root.Length + 1)..].Replace('\\', '/');
    var added = HasArgument("since") ? LinesAddedSince(Argument<string>("since")) : null;
    bool IsSelected(string file, int line) =>
        added is null || (added.TryGetValue(Relative(file), out var lines) && lines.Contains(line));

    string AreaOf(string file)
    {
        var name = guardedAreas.FirstOrDefault(area => Regex.IsMatch(Relative(file), area.Paths)).Name;
        if (added is null)
            return name;

        return added.ContainsKey(Relative(file)) ? name ?? "other" : null;
    }

    // Coverlet can only exclude files, and tries each pattern on each method, so whole folders get one pattern.
    var excluded = GetFiles("{Raft.Core,Raft.Storage,Redis.Server}/**/*.cs")
        .GroupBy(file => file.GetDirectory().FullPath, file => file.FullPath)
        .SelectMany(folder => folder.All(file => AreaOf(file) is null)
            ? [$"{folder.Key}/*.cs"] : folder.Where(file => AreaOf(file) is null));
    var settings = XElement.Load("Raft.Core.Tests/quick.runsettings");
    settings.Add(new XElement("DataCollectionRunSettings", new XElement("DataCollectors", new XElement("DataCollector",
        new XAttribute("friendlyName", "XPlat Code Coverage"),
        new XElement("Configuration", new XElement("Format", "json"), new XElement("SingleHit", true),
            new XElement("Include", "[Raft.*]*,[Redis.Server*]*"),
            new XElement("ExcludeByFile", string.Join(',', excluded.Append("**/*.g.cs"))))))));
    CleanDirectory(output);
    settings.Save($"{output}/coverage.runsettings");

    var version = "10.1.1";
    Call(".", "dotnet", $"restore Raft.Core.Tests -p:CoverletVersion={version}");
    var exitCode = 0;
    DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = Argument("filter", (string)null),
        Settings = $"{output}/coverage.runsettings",
        TestAdapterPath = $"{NuGetPackages()}/coverlet.collector/{version}/build/net10.0",
        ResultsDirectory = output,
        HandleExitCode = code => { exitCode = code; return true; },
    });

    // A report nests assemblies, files, classes and methods. A decision is a conditional jump in a method's IL.
    var decisions = (
        from report in GetFiles($"{output}/*/coverage.json")
        from assembly in JsonNode.Parse(System.IO.File.ReadAllText(report.FullPath)).AsObject()
        from file in assembly.Value.AsObject()
        from method in file.Value.AsObject().SelectMany(type => type.Value.AsObject())
        from branch in method.Value["Branches"].AsArray()
        where IsSelected(file.Key, (int)branch["Line"])
        group branch by (File: file.Key, Line: (int)branch["Line"], method.Key, (int)branch["Offset"]) into jump
        orderby jump.Key
        let ways = jump.GroupBy(way => (int)way["Path"], (_, runs) => runs.Any(run => (int)run["Hits"] > 0))
        select (jump.Key.File, jump.Key.Line,
            Mark: !ways.Contains(false) ? '+' : ways.Contains(true) ? '1' : '0')).ToList();
    if (decisions.Count == 0) throw new CakeException("No coverage was recorded.");

    System.IO.File.WriteAllLines($"{output}/decisions.txt",
        from decision in decisions
        group decision.Mark by (decision.File, decision.Line) into line
        where line.Any(mark => mark != '+')
        let source = System.IO.File.ReadLines(line.Key.File).ElementAt(Math.Max(line.Key.Line - 1, 0))
        select $"{Relative(line.Key.File)}:{line.Key.Line} [{string.Concat(line)}] {source.Trim()}");
    Information($"{"area",-16} {"every way (+)",14} {"one way (1)",14} {"unreached (0)",14}");
    foreach (var area in decisions.GroupBy(decision => AreaOf(decision.File)).Concat(decisions.GroupBy(_ => "total")))
    {
        var counts = "+10".Select(mark => $"{area.Count(one => one.Mark == mark),15}");
        Information($"{area.Key,-16}{string.Concat(counts)}");
    }
    Information($"The decisions are listed in {output}/decisions.txt.");
    if (exitCode != 0) throw new CakeException("Some tests failed, so they may not have reached their guards.");
});
