using Redis.Server.Modules.Sharding;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Simulation;

/// <summary>An operator's machine, which runs the real code of one command-line tool at a time.</summary>
internal sealed class SimulatedTools(SimulatedCluster cluster) : IDisposable
{
    // Longer than the timeouts of the tools.
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(5);

    private SimulatedProcess? _process;

    public static ToolContext Context { get; } = new(ModuleList.All, [], static options =>
    {
        // A replay runs outside the simulation. Its clock is set back, so that today's date expires no key.
        long offset = (long)(SimulatedTime.Start.AddDays(-1) - DateTimeOffset.UtcNow).TotalMilliseconds;
        options.Table.Set([("raft.clock-offset", $"{Math.Min(offset, 0)}")], mayChangeProtected: true);
        return new IsolatedNode(options);
    }, new(Redis.Server.Node.CreateEmptyState, IsInNode: false), TextReader.Null, TextWriter.Null);

    public SimulatedNode Machine { get; } = cluster.AddOutsider();

    public bool IsRunning => _process is not null;

    /// <summary>Why the last tool has not succeeded; null if it has.</summary>
    public string? Failure { get; private set; }

    public static string AddressOf(SimulatedNode node) => $"{node.Host}:{SimulatedNode.Port}";

    /// <summary>Kills the running tool, and starts another, which fails by throwing IOException.</summary>
    public void Start(Action tool)
    {
        Kill();
        Failure = "it has not ended";
        SimulatedProcess process = _process = new SimulatedProcess(cluster, Machine) { IsServer = false };
        process.Schedule("tool", () =>
        {
            string? failure = null;
            try
            {
                tool();
            }
            catch (IOException exception)
            {
                failure = exception.Message.ReplaceLineEndings(" ");
            }

            if (process.IsAlive)
            {
                cluster.Trace($"the tool ends: {failure ?? "done"}");
                Failure = failure;
                Kill();
            }
        });
    }

    /// <param name="arguments">Without the addresses.</param>
    /// <param name="nodes">A node of each group.</param>
    public void StartReshard(ReshardArguments arguments, IEnumerable<SimulatedNode> nodes)
    {
        arguments = arguments with { Addresses = [.. nodes.Select(AddressOf)] };
        Start(() =>
        {
            using StringWriter output = new();
            if (Reshard.Run(arguments, output, default) != 0)
                throw new IOException(output.ToString());
        });
    }

    /// <summary>Lets time pass until the tool that was just started has ended. Returns whether it succeeded.</summary>
    /// <param name="isInterrupted">
    /// Asked before each request that moves slots or keys, whether the tool is killed there. It may let time pass.
    /// </param>
    public bool Wait(Func<bool>? isInterrupted = null)
    {
        SimulatedProcess process = _process!;
        bool isHeld = false;
        process.Sending = isInterrupted is null ? null : bytes =>
        {
            isHeld = bytes.Span.IndexOf("REPLACEIF"u8) >= 0 || bytes.Span.IndexOf("MIGRATE"u8) >= 0;
            process.Block(() => !isHeld, Timeout.InfiniteTimeSpan);
        };
        while (IsRunning)
        {
            cluster.RunUntil(() => isHeld || !IsRunning, Limit);
            if (isHeld && isInterrupted!())
                Kill();

            isHeld = false;
        }

        return Failure is null;
    }

    public void Kill()
    {
        if (_process is not { } process)
            return;

        _process = null;
        process.Kill();
        cluster.Network.OnProcessEnded(process, hasPower: true);
    }

    public void Dispose() => Kill();
}
