using System.Diagnostics.CodeAnalysis;
using Raft.Storage;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Runs the real subcommand <c>recover</c> on a stopped node's machine, with simulated time, threads, randomness and
/// connections. Only its files are real: it gets a copy of the node's directory, which then replaces the original.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The subcommand disposes of the nodes that it creates.")]
internal sealed class SimulatedRecovery
{
    private static readonly TimeSpan SyncInterval = TimeSpan.FromMilliseconds(1);

    private readonly SimulatedCluster _cluster;
    private readonly SimulatedNode _survivor;
    private readonly SimulatedProcess _process;
    private IsolatedNode? _latest;

    private SimulatedRecovery(SimulatedCluster cluster, SimulatedNode survivor)
    {
        (_cluster, _survivor) = (cluster, survivor);
        _process = new SimulatedProcess(cluster, survivor) { IsServer = false, Disk = new PosixDisk() };
    }

    /// <summary>Time passes until the tool has ended. The node stays stopped.</summary>
    public static (int ExitCode, string Text) Run(SimulatedCluster cluster, SimulatedNode survivor, string[] arguments)
    {
        using TemporaryDirectory directory = new();
        survivor.Crash();
        survivor.CopyFilesTo(directory.Path);
        survivor.ReplaceDisk(); // a start that is already scheduled finds nothing
        (int, string) result = new SimulatedRecovery(cluster, survivor).Run([.. arguments, "--dir", directory.Path]);
        survivor.ReplaceFilesWith(directory.Path);
        return result;
    }

    private (int ExitCode, string Text) Run(string[] arguments)
    {
        using StringWriter output = new();
        ToolContext context = Redis.Server.Program.Tools(TextReader.Null, output) with { CreateIsolatedNode = Create };
        int? code = null;
        _process.Schedule("tool", () => code = context.Run("recover", [.. arguments, "--yes"]));
        SyncLogRepeatedly();
        _cluster.RunUntil(() => code is not null);
        _process.Kill();
        _cluster.Network.OnProcessEnded(_process, hasPower: true);
        _cluster.Trace($"recover at n{_survivor.Id} ends with {code}");
        return (code!.Value, $"{output}");
    }

    private IsolatedNode Create(ServerOptions options)
    {
        options.Heap = options.Heap with { Bytes = _survivor.Memory };
        return _latest = new IsolatedNode(options);
    }

    /// <summary>A simulated log has no thread of its own.</summary>
    private void SyncLogRepeatedly() => _cluster.Scheduler.After(SyncInterval, _process, () =>
    {
        if (_latest?.Replica.Files?.Log?.Syncer is { } syncer && syncer.TakeRequest())
            syncer.SyncOnce();

        SyncLogRepeatedly();
    }, SimulatedProcess.LogThread);
}
