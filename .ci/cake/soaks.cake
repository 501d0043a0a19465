// Long runs with new seeds: simulations, searches, and faults of real processes.

Task("KillLoop")
    .Description("Kills one node after the other with -9 under load with snapshots, --rounds=N (100) times; "
        + "--replica: kills, every 30 seconds, the leader of a cluster that feeds a redis-server, for --minutes=N "
        + "(60).")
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
    .Description("Runs applications and client libraries while --kills=N (10) leaders are killed, and prints the "
        + "pauses; --only=kue,Celery selects some.")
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
    .Description("Injects faults into real processes for --minutes=N (60), and checks what clients saw; --groups=3 "
        + "also moves slots between groups, empties and restores them; --seed=N, --options=\"--raft...\".")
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
    .Description("Runs the deeper exhaustive searches of Raft.Core; --depth=gate runs those of the tests, "
        + "--only=lease,witness selects some.")
    .IsDependentOn("Build")
    .Does(() => Simulator($"explore {Argument("depth", "night")} {Argument("only", "").Replace(',', ' ')}"));

Task("ServerSoak")
    .Description("Simulates whole servers with generated clients and faults for --minutes=N (10) or until a seed "
        + "fails; one percent may be late during faults.")
    .IsDependentOn("Build")
    .Does(() => DotNetRun("Redis.Server.Tests/Redis.Server.Tests.csproj", $"simulate {Argument("minutes", 10) * 60}",
        new DotNetRunSettings { Configuration = configuration, NoBuild = true }));

Task("Differential")
    .Description("Compares new generated commands and scripts with redis-server, also on real clusters, for "
        + "--minutes=N (10) or until one differs; --scripts=N (2000) a round.")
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
            EnvironmentVariables = new Dictionary<string, string>
            {
                ["REDIS_ORACLE_SEED"] = $"{seed}",
                ["REDIS_ORACLE_SCRIPTS"] = Argument("scripts", "2000"),
            },
        });
    }
});
