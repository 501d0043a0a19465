// The build: dotnet tool restore && dotnet cake --target=NAME. Without a target it lists them.

using System.Security.Cryptography;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using System.Xml.Linq;

var targets = Arguments("target", "Help");
var configuration = Argument("configuration", "Release");
var solution = "RedisOnRaft.slnx";
var longTests = "Redis.Server.Tests/Long/Redis.Server.Tests.Long.csproj";
var artifacts = Directory("artifacts");
var platforms = Argument("platforms", "linux-x64,linux-arm64,osx-arm64,win-x64").Split(',');

// Forwards the remaining options (--rounds=5 --quick) to one of this repository's programs.
string PassedOn(params string[] names) => string.Join(' ', names.Where(HasArgument).Select(
    name => Argument(name, "") is { Length: > 0 } value ? $"--{name} \"{value}\"" : $"--{name}"));

void Benchmarks(string arguments) => DotNetRun("benchmarks/benchmarks.csproj", arguments,
    new DotNetRunSettings { Configuration = configuration, NoBuild = true });

void Simulator(string arguments) => DotNetRun("Raft.Core.Tests/Raft.Core.Tests.csproj", arguments,
    new DotNetRunSettings { Configuration = configuration, NoBuild = true });

Task("Help")
    .Description("Lists the targets.")
    .Does(() =>
{
    foreach (var task in Tasks) Information($"{task.Name,-18} {task.Description}");
});

Task("Clean")
    .Description("Removes everything that was built.")
    .Does(() =>
{
    CleanDirectory(artifacts);
    foreach (var project in GetFiles("**/*.csproj"))
    {
        CleanDirectory(project.GetDirectory().Combine("bin"));
        CleanDirectory(project.GetDirectory().Combine("obj"));
    }
});

Task("Build")
    .Description("Builds all projects with the analyzers; warnings are errors. --built skips this step.")
    .WithCriteria(() => !HasArgument("built"))
    .Does(() => DotNetBuild(solution, new DotNetBuildSettings
    {
        Configuration = configuration,
        NoLogo = true,
        MSBuildSettings = new DotNetMSBuildSettings().WithProperty("RunAnalyzers", "true"),
    }));

Task("Format")
    .Description("Formats the sources.")
    .Does(() => DotNetFormat(solution));

Task("Test")
    .Description("Runs all tests, including the long ones; --filter=EXPRESSION selects some.")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = Argument("filter", (string)null),
        ArgumentCustomization = arguments =>
            HasArgument("filter") ? arguments : arguments.Append("-- \"NUnit.Where=cat != None\""),
    }));

Task("Benchmark")
    .Description("Runs the microbenchmarks with BenchmarkDotNet; --filter=*Name* selects some.")
    .IsDependentOn("Build")
    .Does(() => Benchmarks($"--filter {Argument("filter", "*")} --artifacts {artifacts}/benchmarks"));

// A target that runs one command of the benchmark program, and forwards the listed options.
void BenchmarkTask(string name, string command, string[] options, string description) => Task(name)
    .Description(description)
    .IsDependentOn("Build")
    .Does(() => Benchmarks($"{command} {PassedOn(options)}"));

BenchmarkTask("Allocations", "allocations", ["record"],
    "Runs the microbenchmarks briefly, and fails if one crashes or allocates more than benchmarks/allocations.json; --record rewrites that file.");
BenchmarkTask("ClusterBenchmark", "cluster", ["rounds", "quick", "wide", "tls", "replicated", "open-loop", "baseline", "etcd", "redisraft", "redisraft-server", "recorded", "only", "output", "draw"],
    "Measures three nodes against one fsyncing redis-server; --rounds=N, --quick, --wide, --tls, --replicated, --open-loop, --baseline=SERVER, --etcd=PROGRAM, --redisraft=MODULE, --redisraft-server=PROGRAM, --recorded=FILE, --output=FILE; --draw=FILE draws the chart of earlier figures.");
BenchmarkTask("RoundTrips", "round-trips", ["link", "nodes", "only", "quick", "etcd", "server"],
    "Measures latency in round trips between nodes, beside etcd if it is installed; --link=MILLISECONDS, --nodes=5, --only=NAME, --quick, --etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Limping", "limping", ["only", "etcd", "server"],
    "Measures the latency at two healthy nodes while the third limps, beside etcd if it is installed; --only=NAME, --etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Workloads", "workloads", ["rounds", "only", "quick", "tls", "baseline", "server"],
    "Measures the leader's processor time for scripts and common commands against redis-server; --rounds=N, --only=NAME, --quick, --tls, --baseline=SERVER, --server=SERVER.");
BenchmarkTask("Idle", "idle", ["quick", "server"],
    "Measures the processor time of idle nodes, and of nodes with waiting workers, against redis-server; --quick, --server=SERVER.");
BenchmarkTask("SocketBenchmark", "sockets", ["only", "quick", "rounds", "baseline"],
    "Compares the epoll loop with System.IO.Pipelines by processor time per request; --quick, --rounds=N, --only=NAME, --baseline=SERVER.");
BenchmarkTask("Endurance", "endurance", ["minutes", "rate", "output"],
    "Measures the memory and GC pauses of three nodes under a mixed load; --minutes=N (60), --rate=N, --output=FILE.");
BenchmarkTask("LargeCluster", "large-cluster", ["gigabytes", "only"],
    "Takes three large nodes through failover, catch-up, backup, expiry and a join; --gigabytes=N, --only=NAME.");
BenchmarkTask("Bystander", "bystander", ["rounds", "only"],
    "Compares the longest wait of a small request beside large work with redis-server's; --rounds=N, --only=NAME.");
BenchmarkTask("Density", "density", ["only", "server"],
    "Compares the items that a full node holds in containers of 128 MB to 1 GB with redis-server's; --only=TEXT, --server=SERVER.");
BenchmarkTask("MemoryBenchmark", "memory", ["only", "keys", "wait"],
    "Measures the memory used by a million small values in one node and in redis-server; --only=NAME, --keys=N, --wait=SECONDS.");

Task("LibraryBenchmark")
    .Description("Compares RaftNode with other Raft libraries, on Linux; --libraries=raft,dotnext,kommander, --rounds=N, --only=LOAD, --failover, --groups, --output=FILE; --verify checks with strace that writes wait for a follower's disk.")
    .Does(() => DotNetRun("benchmarks/LibraryBenchmark/LibraryBenchmark.csproj",
        PassedOn("libraries", "rounds", "milliseconds", "only", "failover", "groups", "verify", "output"),
        new DotNetRunSettings { Configuration = configuration }));

Task("KillLoop")
    .Description("Kills one node after the other with -9 under load with snapshots, --rounds=N (100) times; --replica: kills, every 30 seconds, the leader of a cluster that feeds a redis-server, for --minutes=N (60).")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = HasArgument("replica") ? "Category=ReplicaKillLoop" : "FullyQualifiedName~KillLoopTests",
        Loggers = new[] { "console;verbosity=detailed" },
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["KILL_ROUNDS"] = Argument("rounds", "100"),
            ["REPLICA_MINUTES"] = HasArgument("replica") ? Argument("minutes", "60") : "0",
        },
    }));

Task("Failovers")
    .Description("Runs applications and client libraries while --kills=N (10) leaders are killed, and prints the pauses; --only=kue,Celery selects some.")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~Tests.Applications",
        Loggers = new[] { "console;verbosity=detailed" },
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["FAILOVERS"] = Argument("kills", "10"),
            ["FAILOVERS_OF"] = Argument("only", ""),
        },
    }));

Task("Chaos")
    .Description("Injects faults into real processes for --minutes=N (60), and checks what clients saw; --groups=3 also moves slots between groups, empties and restores them; --seed=N, --options=\"--raft...\".")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~ChaosTests",
        Loggers = new[] { "console;verbosity=detailed" },
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["CHAOS_MINUTES"] = Argument("minutes", "60"),
            ["CHAOS_SEED"] = Argument("seed", $"{DateTime.UtcNow.Ticks % int.MaxValue}"),
            ["CHAOS_GROUPS"] = Argument("groups", "1"),
            ["CHAOS_OPTIONS"] = Argument("options", ""),
            ["CHAOS_OUTPUT"] = MakeAbsolute(artifacts + Directory("chaos")).FullPath,
        },
    }));

Task("Soak")
    .Description("Simulates new seeds on all processors for --minutes=N (10) or until one fails.")
    .IsDependentOn("Build")
    .Does(() => Simulator($"soak {Argument("minutes", "10")}"));

Task("Explore")
    .Description("Runs the deeper exhaustive searches of Raft.Core; --depth=gate runs those of the tests, --only=lease,witness selects some.")
    .IsDependentOn("Build")
    .Does(() => Simulator($"explore {Argument("depth", "night")} {Argument("only", "").Replace(',', ' ')}"));

Task("ServerSoak")
    .Description("Simulates whole servers with generated clients and faults for --minutes=N (10) or until a seed fails; one percent may be late during faults.")
    .IsDependentOn("Build")
    .Does(() => DotNetRun("Redis.Server.Tests/Redis.Server.Tests.csproj", $"simulate {Argument("minutes", 10) * 60}",
        new DotNetRunSettings { Configuration = configuration, NoBuild = true }));

Task("Differential")
    .Description("Compares new generated commands and scripts with redis-server, also on real clusters, for --minutes=N (10) or until one differs; --scripts=N (2000) a round.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var end = DateTime.UtcNow.AddMinutes(Argument("minutes", 10));
    while (DateTime.UtcNow < end)
    {
        var seed = DateTime.UtcNow.Ticks; // scripts use a range of seeds from here on
        Information($"REDIS_ORACLE_SEED={seed}");
        DotNetTest(solution, new DotNetTestSettings
        {
            Configuration = configuration,
            NoBuild = true,
            Filter = "FullyQualifiedName~DifferentialTests",
            EnvironmentVariables = new Dictionary<string, string> { ["REDIS_ORACLE_SEED"] = $"{seed}", ["REDIS_ORACLE_SCRIPTS"] = Argument("scripts", "2000") },
        });
    }
});

Task("PlantedBugs")
    .Description("Plants known bugs one at a time and checks that the tests catch them; --bugs=6,13 selects some, --bugs=searches those that an exhaustive search must find.")
    .IsDependentOn("Build")
    .Does(() => Simulator($"planted {Argument("bugs", "").Replace(',', ' ')}"));

Task("PlantedBugList")
    .Description("Checks that every bug of the list can still be planted, by matching its quoted passage against the source.")
    .IsDependentOn("Build")
    .Does(() => Simulator("planted-list"));

Task("Mutation")
    .Description("Mutates Raft.Core with Stryker and runs its tests against every mutant; --files=Election,Peer selects files; report in artifacts/mutation.")
    .IsDependentOn("Build")
    .Does(() => DotNetTool("stryker", new DotNetToolSettings
    {
        WorkingDirectory = "Raft.Core.Tests",
        ArgumentCustomization = arguments => arguments.Append("--config-file stryker-config.json --output ../artifacts/mutation"
            + string.Concat(Argument("files", "").Split(',', StringSplitOptions.RemoveEmptyEntries).Select(file => $" --mutate **/{file}.cs"))),
    }));

// The code that deletes, overwrites, acknowledges or authorizes. A file belongs to the first area that its path matches.
(string Name, string Paths)[] guardedAreas =
[
    ("backups", "/Backups/|NodeBackup|RestoredTerms|Frontend/Loading/(DataReplacement|IncomingCopy)"),
    ("log", "Persistence/(Log|Disk)/|Core/Replication/|DurabilityTracker|ReplicaFiles"),
    ("snapshots", "Snapshot|/Durable/"),
    ("digests, repair", "/Scrubbing/|Digests|DigestView|DamageRecovery|CompareCommand|Tools/Recovery"),
    ("holds", "/Holds/|HoldHost|HeldCommand|SkipCommand|RefusalRecord"),
    ("leases", "Core/Reads/|/Leadership.cs|/Election.cs|/Lease"),
    ("eviction", "Evict|VictimSampler"),
    ("migration", "/Migration/|/Resharding/|MigrateCommand|ImportCommand|SlotMigration|SlotGuard|ShardState"),
    ("permissions", "Acl|/Permissions/|Security/.*(User|Login|Protected)|Authenticator|WaiterRights|/Gate|PeerAcceptor"),
    ("tokens", "/Once|/Token(Entry|Results)|ImportReplies|StoredReplies|AppliedProposals|ProposalDeduplicator"),
    ("timers", "ReplicatedTimers|LeaderTime|ClusterClock"),
];

Task("Coverage")
    .Description("Lists the guards that the default tests take only one way, in artifacts/coverage; --filter=EXPRESSION selects other tests.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var (root, output) = (MakeAbsolute(Directory(".")).FullPath, MakeAbsolute(artifacts + Directory("coverage")));
    string Relative(string file) => file[(root.Length + 1)..].Replace('\\', '/');
    string AreaOf(string file) => guardedAreas.FirstOrDefault(area => Regex.IsMatch(Relative(file), area.Paths)).Name;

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
        group branch by (File: file.Key, Line: (int)branch["Line"], method.Key, (int)branch["Offset"]) into jump
        orderby jump.Key
        let ways = jump.GroupBy(way => (int)way["Path"], (_, runs) => runs.Any(run => (int)run["Hits"] > 0))
        select (jump.Key.File, jump.Key.Line, Mark: !ways.Contains(false) ? '+' : ways.Contains(true) ? '1' : '0')).ToList();
    if (decisions.Count == 0) throw new CakeException("No coverage was recorded.");

    System.IO.File.WriteAllLines($"{output}/decisions.txt",
        from decision in decisions
        group decision.Mark by (decision.File, decision.Line) into line
        where line.Any(mark => mark != '+')
        let source = System.IO.File.ReadLines(line.Key.File).ElementAt(Math.Max(line.Key.Line - 1, 0))
        select $"{Relative(line.Key.File)}:{line.Key.Line} [{string.Concat(line)}] {source.Trim()}");
    Information($"{"area",-16} {"every way (+)",14} {"one way (1)",14} {"unreached (0)",14}");
    foreach (var area in decisions.GroupBy(decision => AreaOf(decision.File)).Concat(decisions.GroupBy(_ => "total")))
        Information($"{area.Key,-16}" + string.Concat("+10".Select(mark => $"{area.Count(one => one.Mark == mark),15}")));
    Information($"The decisions are listed in {output}/decisions.txt.");
    if (exitCode != 0) throw new CakeException("Some tests failed, so they may not have reached their guards.");
});

Task("Pack")
    .Description("Makes the NuGet packages of Raft.Core, Raft.Storage and the server as a tool in artifacts/packages.")
    .IsDependentOn("Build")
    .Does(() =>
{
    CleanDirectory(artifacts + Directory("packages")); // a stale package is not always rebuilt
    foreach (var project in new[] { "Raft.Core", "Raft.Storage", "Redis.Server" })
    {
        DotNetPack($"{project}/{project}.csproj", new DotNetPackSettings
        {
            Configuration = configuration,
            NoBuild = true,
            OutputDirectory = artifacts + Directory("packages"),
            ArgumentCustomization = arguments => arguments.Append("-p:IsRelease=true"),
        });
    }
});

Task("ApiCompatibility")
    .Description("Validates that the packages break no public API of the previous release, which it packs from the history; --release=COMMIT.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var commit = Argument("release", "d11294ae");
    var directory = MakeAbsolute(artifacts + Directory("api-compatibility"));
    CleanDirectory(directory);
    Call(".", "git", $"archive --output \"{directory}/sources.tar\" {commit}");
    Call(directory, "tar", "-xf sources.tar");
    foreach (var project in new[] { "Raft.Core", "Raft.Storage" })
    {
        Call(directory, "dotnet", $"pack {project} --output baseline -p:RunAnalyzers=false -p:NuGetAudit=false");
        var baseline = GetFiles($"{directory}/baseline/{project}.*.nupkg").Single();
        Call(".", "dotnet", $"pack {project} --no-build --configuration {configuration} --output \"{directory}/current\""
            + $" -p:EnablePackageValidation=true \"-p:PackageValidationBaselinePath={baseline}\""
            + " -p:ApiCompatEnableRuleCannotChangeParameterName=true");
    }
});

Task("ApiReference")
    .Description("Builds the API reference of Raft.Core and Raft.Storage with docfx in artifacts/api; warnings are errors.")
    .Does(() =>
{
    CleanDirectory(artifacts + Directory("api"));
    CleanDirectory(artifacts + Directory("api-metadata"));
    Call(".", "dotnet", "docfx docs/api/docfx.json --warningsAsErrors");
});

Task("PackageCheck")
    .Description("Runs only the tests that use the packages alone: the manual's first example, and the server as a tool.")
    .IsDependentOn("Build")
    .Does(() => DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~LibraryPackageTests|FullyQualifiedName~ToolPackageTests",
    }));

void Call(DirectoryPath directory, string program, string arguments)
{
    var exit = StartProcess(program, new ProcessSettings { Arguments = arguments, WorkingDirectory = directory });
    if (exit != 0) throw new CakeException($"{program} {arguments} ended with {exit}.");
}

// ELF's e_machine, Mach-O's cputype, the machine of a PE header.
string PlatformOf(byte[] program) => BitConverter.ToUInt32(program) switch
{
    0x464C457F => BitConverter.ToUInt16(program, 18) switch { 62 => "linux-x64", 183 => "linux-arm64", _ => "another Linux" },
    0xFEEDFACF => BitConverter.ToUInt32(program, 4) == 0x0100000C ? "osx-arm64" : "osx-x64",
    uint dos when (ushort)dos == 0x5A4D => BitConverter.ToUInt16(program, BitConverter.ToInt32(program, 60) + 4) == 0x8664 ? "win-x64" : "another Windows",
    _ => "no program",
};

// Checks that the program embeds the script engine's native library for this platform, exactly as packaged.
void CheckProgram(string platform, byte[] program)
{
    if (PlatformOf(program) is var built && built != platform) throw new CakeException($"This is a program for {built}, not for {platform}.");
    var version = XmlPeek("Directory.Packages.props", "/Project/ItemGroup/PackageVersion[@Include='KeraLua']/@Version");
    var libraries = System.IO.Path.Combine(NuGetPackages(), "keralua", version, "runtimes", platform.StartsWith("osx") ? "osx" : platform, "native");
    var library = System.IO.Directory.GetFiles(libraries).Single();
    if (program.AsSpan().IndexOf(System.IO.File.ReadAllBytes(library)) < 0) throw new CakeException($"The file for {platform} lacks {library}.");
}

string NuGetPackages() => EnvironmentVariable("NUGET_PACKAGES")
    ?? System.IO.Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");

string Checksum(string file) => $"{Convert.ToHexStringLower(SHA256.HashData(System.IO.File.ReadAllBytes(file)))}  {System.IO.Path.GetFileName(file)}\n";

// linux-x64 is a single file that includes the JIT. linux-x64-native is compiled ahead of time, which needs a machine
// of that platform with a C linker.
const string NativeSuffix = "-native";

bool IsNative(string platform) => platform.EndsWith(NativeSuffix);

string RuntimeOf(string platform) => IsNative(platform) ? platform[..^NativeSuffix.Length] : platform;

void PublishServers(IEnumerable<string> names)
{
    foreach (var platform in names)
    {
        // Use a separate, clean directory: the regular build must stay unchanged, and code precompiled with other
        // settings is not detected as stale.
        var build = MakeAbsolute(artifacts + Directory("published-build"));
        CleanDirectory(build);
        var output = artifacts + Directory("publish") + Directory(platform);
        CleanDirectory(output);
        DeleteFiles("**/obj/publish.lock.json"); // NuGet refuses an old one in a project that no longer uses lock files
        // The lock files describe the portable build; a published platform adds its runtime, which is not recorded.
        DotNetPublish("Redis.Server/Redis.Server.csproj", new DotNetPublishSettings
        {
            Configuration = configuration,
            Runtime = RuntimeOf(platform),
            SelfContained = true,
            OutputDirectory = output,
            ArgumentCustomization = arguments => arguments
                .Append("--artifacts-path").AppendQuoted(build.FullPath)
                .Append(IsNative(platform) ? "-p:PublishAot=true" : "-p:PublishSingleFile=true -p:PublishReadyToRun=true -p:DebugType=embedded")
                .Append("-p:GenerateDocumentationFile=false -p:NuGetLockFilePath=obj/publish.lock.json"),
        });
        var suffix = platform.StartsWith("win") ? ".exe" : "";
        var program = output + File($"redis-raft-server{suffix}");
        MoveFile(output + File($"Redis.Server{suffix}"), program);
        CheckProgram(RuntimeOf(platform), System.IO.File.ReadAllBytes(program));
        System.IO.File.WriteAllText($"{program}.sha256", Checksum(program));
        Information($"{program}: {new System.IO.FileInfo(program).Length / (1 << 20)} MiB");
    }
}

// Creates one archive per platform, with the program and its supporting files, and checksums of all release files.
void MakeRelease(IEnumerable<string> names)
{
    PublishServers(names);
    var release = artifacts + Directory("release");
    CleanDirectory(release);
    var version = XmlPeek("Directory.Build.props", "/Project/PropertyGroup/VersionPrefix");
    foreach (var platform in names)
    {
        var name = $"redis-raft-server-{version}-{platform}";
        var content = artifacts + Directory("content") + Directory(name);
        CleanDirectory(content);
        CopyFiles($"{artifacts}/publish/{platform}/redis-raft-server*", content);
        DeleteFiles($"{content}/*.sha256");
        CopyFiles(new FilePath[] { "LICENSE", "THIRD-PARTY-NOTICES" }, content);
        CopyFile(GetFiles($"{NuGetPackages()}/microsoft.netcore.app.runtime.{(IsNative(platform) ? "nativeaot." : "")}{RuntimeOf(platform)}/*/THIRD-PARTY-NOTICES.TXT").Last(), content + File("dotnet-notices.txt"));
        CopyDirectory("docs/deploy", content + Directory("docs/deploy"));
        if (platform.StartsWith("win"))
        {
            System.IO.Compression.ZipFile.CreateFromDirectory(content, release + File($"{name}.zip"), System.IO.Compression.CompressionLevel.Optimal, includeBaseDirectory: true);
        }
        else
        {
            using var archive = new System.IO.Compression.GZipStream(System.IO.File.Create(release + File($"{name}.tar.gz")), System.IO.Compression.CompressionLevel.Optimal);
            System.Formats.Tar.TarFile.CreateFromDirectory(content, archive, includeBaseDirectory: true); // keeps who may execute what
        }
    }
    CopyFiles($"{artifacts}/packages/*.{version}.*nupkg", release);
    var files = GetFiles($"{release}/*").Select(file => file.FullPath).Order(StringComparer.Ordinal).ToArray();
    System.IO.File.WriteAllText(release + File("SHA256SUMS"), string.Concat(files.Select(Checksum)));
    foreach (var file in files) Information($"{file}: {new System.IO.FileInfo(file).Length / (1 << 20)} MiB");
}

// Unpacks the release as a user would.
void Unpack(string directory, string platform = "linux-x64")
{
    MakeRelease([platform]);
    var release = artifacts + Directory("release");
    Call(release, "sha256sum", "--check --ignore-missing SHA256SUMS");
    EnsureDirectoryExists(directory);
    Call(release, "tar", $"xzf {GetFiles($"{release}/*-{platform}.tar.gz").Single().GetFilename()} --strip-components=1 -C {directory}");
}

Task("Publish")
    .Description("Makes self-contained single-file servers in artifacts/publish; --platforms=linux-x64,linux-x64-native,...")
    .Does(() => PublishServers(platforms));

Task("Release")
    .Description("Builds the release in artifacts/release: one archive per platform with the sample files, the packages, SHA256SUMS; --platforms=linux-x64,...")
    .IsDependentOn("Pack")
    .Does(() => MakeRelease(platforms));

Task("Unpack")
    .Description("Makes the archive for linux-x64, compares its checksum and unpacks it: --to=DIRECTORY.")
    .IsDependentOn("Pack")
    .Does(() => Unpack(Argument<string>("to")));

Task("PublishCheck")
    .Description("Unpacks the archive for linux-x64 elsewhere and runs tests of real processes with it, without DOTNET_ROOT.")
    .IsDependentOn("Pack")
    .Does(() =>
{
    var elsewhere = System.IO.Directory.CreateTempSubdirectory("published-").FullName;
    Unpack(elsewhere);
    string[] tests = ["PublishedProgramTests", "BootstrapTests", "ServiceTests", "ContainerTests", "ProcessTests", "DeploymentTests", "WalkTests", "ScriptClusterTests"];
    DotNetTest(solution, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = string.Join('|', tests.Select(test => $"FullyQualifiedName~{test}")),
        EnvironmentVariables = new Dictionary<string, string> { ["REDIS_RAFT_SERVER"] = System.IO.Path.Combine(elsewhere, "redis-raft-server") },
    });
    System.IO.Directory.Delete(elsewhere, recursive: true);
});

Task("Wine")
    .Description("Publishes the server for win-x64 and runs a cluster of it under Wine; skipped without Wine.")
    .WithCriteria(() => IsRunningOnLinux() && Context.Tools.Resolve("wine") is not null, "Wine is not installed")
    .IsDependentOn("Build")
    .Does(() =>
{
    // As a folder, because Wine 8 cannot map assemblies out of a single file. Lua is embedded as in the single file.
    var output = MakeAbsolute(artifacts + Directory("wine"));
    DeleteFiles("**/obj/publish.lock.json"); // as in PublishServers
    DotNetPublish("Redis.Server/Redis.Server.csproj", new DotNetPublishSettings
    {
        Configuration = configuration,
        Runtime = "win-x64",
        SelfContained = true,
        OutputDirectory = output.Combine("server"),
        ArgumentCustomization = arguments => arguments
            .Append("--artifacts-path").AppendQuoted(output.Combine("build").FullPath)
            .Append("-p:IsOneFile=true -p:NuGetLockFilePath=obj/publish.lock.json"),
    });
    DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~WineTests",
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["REDIS_RAFT_WINDOWS_SERVER"] = output.CombineWithFilePath("server/Redis.Server.exe").FullPath,
        },
    });
});

Task("Arm64")
    .Description("Makes the archive for linux-arm64 and runs its program under qemu beside two nodes of this build; --qemu=PROGRAM, --sysroot=DIRECTORY with the arm64 libraries.")
    .IsDependentOn("Build")
    .Does(() =>
{
    var qemu = Argument("qemu", Context.Tools.Resolve("qemu-aarch64")?.FullPath)
        ?? throw new CakeException("qemu-aarch64 is not installed: see docs/development.md.");
    var directory = MakeAbsolute(artifacts + Directory("arm64"));
    CleanDirectory(directory);
    Unpack(directory.FullPath, "linux-arm64");
    DotNetTest(longTests, new DotNetTestSettings
    {
        Configuration = configuration,
        NoBuild = true,
        Filter = "FullyQualifiedName~Arm64Tests",
        EnvironmentVariables = new Dictionary<string, string>
        {
            ["REDIS_RAFT_ARM64_SERVER"] = directory.CombineWithFilePath("redis-raft-server").FullPath,
            ["REDIS_RAFT_QEMU"] = qemu.Contains('/') ? MakeAbsolute(File(qemu)).FullPath : qemu,
            ["QEMU_LD_PREFIX"] = MakeAbsolute(Directory(Argument("sysroot", "/"))).FullPath,
            ["TEST_TIMEOUT"] = "300",
        },
    });
});

Task("FormatCheck")
    .Description("Reports files that are not formatted.")
    .Does(() => DotNetFormat(solution, new DotNetFormatSettings { VerifyNoChanges = true }));

Task("Ci")
    .Description("Runs FormatCheck, Test, ApiCompatibility and PublishCheck with the programs that are installed.")
    .IsDependentOn("FormatCheck")
    .IsDependentOn("Test")
    .IsDependentOn("ApiCompatibility")
    .IsDependentOn("PublishCheck");

TaskSetup(context => Information($"{context.Task.Name}: {context.Task.Description}"));

RunTargets(targets);
