// The benchmarks. benchmarks/README.md explains them.

// Forwards the remaining options (--rounds=5 --quick) to one of this repository's programs.
string PassedOn(params string[] names) => string.Join(' ', names.Where(HasArgument).Select(
    name => Argument(name, "") is { Length: > 0 } value ? $"--{name} \"{value}\"" : $"--{name}"));

void Benchmarks(string arguments) => DotNetRun("benchmarks/benchmarks.csproj", arguments,
    new DotNetRunSettings { Configuration = configuration, NoBuild = true });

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
    "Runs the microbenchmarks briefly, and fails if one crashes or allocates more than benchmarks/allocations.json; "
    + "--record rewrites that file.");
BenchmarkTask("ClusterBenchmark", "cluster",
    ["rounds", "quick", "wide", "tls", "replicated", "open-loop", "baseline", "etcd", "redisraft", "redisraft-server",
        "recorded", "only", "output", "draw", "server"],
    "Measures three nodes against one fsyncing redis-server; --rounds=N, --quick, --wide, --tls, --replicated, "
    + "--open-loop, --baseline=SERVER, --etcd=PROGRAM, --redisraft=MODULE, --redisraft-server=PROGRAM, "
    + "--recorded=FILE, --server=SERVER, --output=FILE; --draw=FILE draws the chart of earlier figures.");
BenchmarkTask("RoundTrips", "round-trips", ["link", "nodes", "only", "quick", "etcd", "server"],
    "Measures latency in round trips between nodes, beside etcd if it is installed; --link=MILLISECONDS, --nodes=5, "
    + "--only=NAME, --quick, --etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Limping", "limping", ["only", "etcd", "server"],
    "Measures the latency at two healthy nodes while the third limps, beside etcd if it is installed; --only=NAME, "
    + "--etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Workloads", "workloads", ["rounds", "only", "quick", "tls", "baseline", "server"],
    "Measures the leader's processor time for scripts and common commands against redis-server; --rounds=N, "
    + "--only=NAME, --quick, --tls, --baseline=SERVER, --server=SERVER.");
BenchmarkTask("ClientLibraries", "client-libraries", ["rounds", "only", "quick", "baseline", "server"],
    "Measures client libraries with 100 callers on one connection against redis-server; --rounds=N, --only=NAME, "
    + "--quick, --baseline=SERVER, --server=SERVER.");
BenchmarkTask("FirstSeconds", "first-seconds", ["quick", "rounds", "server", "baseline"],
    "Measures the write rate of a new cluster and of a new leader, as a share of the warm rate; --quick, --rounds=N, "
    + "--server=SERVER, --baseline=SERVER.");
BenchmarkTask("LeaderLoss", "leader-loss", ["quick", "rounds", "server"],
    "Measures the time until a write succeeds after the leader is killed or stopped; --quick, --rounds=N, "
    + "--server=SERVER.");
BenchmarkTask("Proxy", "proxy", ["quick", "rounds", "only", "server"],
    "Compares the proxy's rate, and its pause at the failure of a node, with HAProxy's; --quick, --rounds=N, "
    + "--only=NAME, --server=SERVER.");
BenchmarkTask("Idle", "idle", ["quick", "server"],
    "Measures the processor time of idle nodes, and of nodes with waiting workers, against redis-server; --quick, "
    + "--server=SERVER.");
BenchmarkTask("SocketBenchmark", "sockets", ["only", "quick", "rounds", "baseline"],
    "Compares the epoll loop with System.IO.Pipelines by processor time per request; --quick, --rounds=N, "
    + "--only=NAME, --baseline=SERVER.");
BenchmarkTask("Endurance", "endurance", ["minutes", "rate", "output"],
    "Measures the memory and GC pauses of three nodes under a mixed load; --minutes=N (60), --rate=N, --output=FILE.");
BenchmarkTask("LargeCluster", "large-cluster", ["gigabytes", "only", "server"],
    "Takes three large nodes through failover, catch-up, backup, expiry, a join and a restore; --gigabytes=N, "
    + "--only=NAME, --server=SERVER.");
BenchmarkTask("Bystander", "bystander", ["rounds", "only"],
    "Compares the longest wait of a small request beside large work with redis-server's; --rounds=N, --only=NAME.");
BenchmarkTask("Density", "density", ["only", "server"],
    "Compares the items that a full node holds in containers of 128 MB to 1 GB with redis-server's; --only=TEXT, "
    + "--server=SERVER.");
BenchmarkTask("MemoryBenchmark", "memory", ["only", "keys", "wait", "server"],
    "Measures the memory used by a million small values in one node and in redis-server; --only=NAME, --keys=N, "
    + "--wait=SECONDS, --server=SERVER.");

Task("LibraryBenchmark")
    .Description("Compares RaftNode with other Raft libraries, on Linux; --libraries=raft,dotnext,kommander, "
        + "--rounds=N, --only=LOAD, --failover, --groups, --store, --output=FILE; --verify checks with strace that "
        + "writes wait for a follower's disk.")
    .Does(() => DotNetRun("benchmarks/LibraryBenchmark/LibraryBenchmark.csproj",
        PassedOn("libraries", "rounds", "milliseconds", "only", "failover", "groups", "store", "verify", "output"),
        new DotNetRunSettings { Configuration = configuration }));
