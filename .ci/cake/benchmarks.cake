// The benchmarks. benchmarks/README.md explains them.

// All options but those of the build itself, such as --rounds=5 --quick. The benchmark refuses an unknown one.
string PassedOn() => string.Join(' ',
    from option in Arguments()
    where option.Key is not ("target" or "configuration" or "built")
    from value in option.Value.DefaultIfEmpty()
    select string.IsNullOrEmpty(value) ? $"--{option.Key}" : $"--{option.Key} \"{value}\"");

void Benchmarks(string arguments) => DotNetRun("benchmarks/benchmarks.csproj", arguments,
    new DotNetRunSettings { Configuration = configuration, NoBuild = true });

Task("Benchmark")
    .Description("Runs the microbenchmarks with BenchmarkDotNet; --filter=*Name* selects some.")
    .IsDependentOn("Build")
    .Does(() => Benchmarks(
        $"{(HasArgument("filter") ? "" : "--filter *")} {PassedOn()} --artifacts {artifacts}/benchmarks"));

// A target that runs one command of the benchmark program.
void BenchmarkTask(string name, string command, string description) => Task(name)
    .Description(description)
    .IsDependentOn("Build")
    .Does(() => Benchmarks($"{command} {PassedOn()}"));

BenchmarkTask("Allocations", "allocations",
    "Runs the microbenchmarks briefly, and fails if one crashes or allocates more than benchmarks/allocations.json; "
    + "--record rewrites that file.");
BenchmarkTask("ClusterBenchmark", "cluster",
    "Measures three nodes against one fsyncing redis-server; --rounds=N, --quick, --wide, --tls, --replicated, "
    + "--open-loop, --baseline=SERVER, --etcd=PROGRAM, --redisraft=MODULE, --redisraft-server=PROGRAM, "
    + "--recorded=FILE, --server=SERVER, --output=FILE; --draw=FILE draws the chart of earlier figures.");
BenchmarkTask("RoundTrips", "round-trips",
    "Measures latency in round trips between nodes, beside etcd if it is installed; --link=MILLISECONDS, --nodes=5, "
    + "--only=NAME, --quick, --etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Limping", "limping",
    "Measures the latency at two healthy nodes while the third limps, beside etcd if it is installed; --only=NAME, "
    + "--etcd=PROGRAM, --server=SERVER.");
BenchmarkTask("Workloads", "workloads",
    "Measures the leader's processor time for scripts and common commands against redis-server; --rounds=N, "
    + "--only=NAME, --quick, --tls, --baseline=SERVER, --server=SERVER.");
BenchmarkTask("ClientLibraries", "client-libraries",
    "Measures client libraries with 100 callers on one connection against redis-server; --rounds=N, --only=NAME, "
    + "--quick, --baseline=SERVER, --server=SERVER.");
BenchmarkTask("FirstSeconds", "first-seconds",
    "Measures the write rate of a new cluster and of a new leader, as a share of the warm rate; --quick, --rounds=N, "
    + "--server=SERVER, --baseline=SERVER.");
BenchmarkTask("LeaderLoss", "leader-loss",
    "Measures the time until a write succeeds after the leader is killed or stopped; --quick, --rounds=N, "
    + "--server=SERVER.");
BenchmarkTask("Proxy", "proxy",
    "Compares the proxy's rate, and its pause at the failure of a node, with HAProxy's; --quick, --rounds=N, "
    + "--only=NAME, --server=SERVER.");
BenchmarkTask("Idle", "idle",
    "Measures the processor time of idle nodes, and of nodes with waiting workers, against redis-server; --quick, "
    + "--server=SERVER.");
BenchmarkTask("SocketBenchmark", "sockets",
    "Compares the epoll loop with System.IO.Pipelines by processor time per request; --quick, --rounds=N, "
    + "--only=NAME, --baseline=SERVER.");
BenchmarkTask("Endurance", "endurance",
    "Measures the memory and GC pauses of three nodes under a mixed load; --minutes=N (60), --rate=N, --output=FILE.");
BenchmarkTask("LargeCluster", "large-cluster",
    "Takes three large nodes through failover, catch-up, backup, expiry, a join and a restore; --gigabytes=N, "
    + "--only=NAME, --server=SERVER.");
BenchmarkTask("Bystander", "bystander",
    "Compares the longest wait of a small request beside large work with redis-server's; --rounds=N, --only=NAME.");
BenchmarkTask("Density", "density",
    "Compares the items that a full node holds in containers of 128 MB to 1 GB with redis-server's; --only=TEXT, "
    + "--server=SERVER.");
BenchmarkTask("MemoryBenchmark", "memory",
    "Measures the memory used by a million small values in one node and in redis-server; --only=NAME, --keys=N, "
    + "--wait=SECONDS, --server=SERVER.");

Task("LibraryBenchmark")
    .Description("Compares RaftNode with other Raft libraries, on Linux; --libraries=raft,dotnext,kommander, "
        + "--rounds=N, --only=LOAD, --failover, --groups, --store, --output=FILE; --verify checks with strace that "
        + "writes wait for a follower's disk; --postgres=FOLDER compares the store with the PostgreSQL in that folder.")
    .Does(() => DotNetRun("benchmarks/LibraryBenchmark/LibraryBenchmark.csproj", PassedOn(),
        new DotNetRunSettings { Configuration = configuration }));
