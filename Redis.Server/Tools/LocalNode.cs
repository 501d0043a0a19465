using System.Diagnostics;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// A server started by the <c>local-cluster</c> tool: a child process that exits when this process does.
/// </summary>
internal sealed class LocalNode : IDisposable
{
    /// <summary>The environment variable that makes a node stop when its standard input is closed.</summary>
    public const string StopWithParentVariable = "REDIS_RAFT_STOP_WITH_PARENT";

    // All nodes of a local cluster compile the same code on the same cores, just when people first try it. With these
    // settings, the JIT compiler skips its profiling, and optimizes a method as soon as it has had 0x400 calls.
    private static readonly (string Name, string Value)[] QuickWarmUpSettings =
    [
        ("DOTNET_TieredPGO", "0"),
        ("DOTNET_TC_CallCountThreshold", "400"),
        ("DOTNET_TC_CallCountingDelayMs", "0"),
    ];

    private readonly Process _process;
    private readonly NodeAccess _access;
    private readonly Queue<string> _lastLines = new();

    private LocalNode(LocalClusterPlan plan, int number, Process process)
    {
        Number = number;
        Port = plan.PortOf(number);
        Directory = plan.DirectoryOf(number);
        _process = process;
        _access = plan.Access;
        process.OutputDataReceived += (_, line) => RecordOutput(line.Data);
        process.ErrorDataReceived += (_, line) => RecordOutput(line.Data);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
    }

    public int Number { get; }

    public int Port { get; }

    public string Directory { get; }

    public int ProcessId => _process.Id;

    public bool HasExited => _process.HasExited;

    public int ExitCode => _process.ExitCode;

    public static LocalNode Start(LocalClusterPlan plan, int number)
    {
        ProcessStartInfo start = new(plan.Program[0], [.. plan.Program.Skip(1), .. plan.ArgumentsOf(number)])
        {
            RedirectStandardInput = true, // the pipe closes even if this process is killed, which stops the node
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment[StopWithParentVariable] = "1";
        if (plan.WarmsUpQuickly)
            AddQuickWarmUp(start.Environment);

        return new LocalNode(plan, number, Process.Start(start)!);
    }

    /// <summary>Adds the settings for a quick warm-up, unless the user has chosen any of them.</summary>
    public static void AddQuickWarmUp(IDictionary<string, string?> environment)
    {
        if (QuickWarmUpSettings.Any(setting => environment.ContainsKey(setting.Name)))
            return;

        foreach ((string name, string value) in QuickWarmUpSettings)
            environment[name] = value;
    }

    /// <summary>The shell command that starts this node by hand.</summary>
    public static string CommandLine(LocalClusterPlan plan, int number) =>
        string.Join(' ', plan.Program.Concat(plan.ArgumentsOf(number)).Select(ShellSyntax.OfThisSystem.Quote));

    /// <summary>INFO raft; null if the node does not reply.</summary>
    public RaftInfo? QueryInfo() => HasExited
        ? null : RaftInfo.Query(LocalClusterPlan.Host, Port, TimeSpan.FromSeconds(1), _access);

    /// <summary>Opens an authenticated connection.</summary>
    /// <exception cref="IOException">The node does not reply.</exception>
    public RespClient Connect(TimeSpan timeout) => _access.Connect(LocalClusterPlan.Host, Port, timeout);

    /// <summary>The reason why the node exited: its last output, or else the end of its log.</summary>
    public string ExitReason()
    {
        _process.WaitForExit(); // waits for the rest of its output
        lock (_lastLines)
        {
            if (_lastLines.Count > 0)
                return string.Join(Environment.NewLine, _lastLines);
        }
        string log = Path.Combine(Directory, "node.log");
        return File.Exists(log) ? string.Join(Environment.NewLine, File.ReadLines(log).TakeLast(5)) : "";
    }

    public void AskToStop()
    {
        try
        {
            _process.StandardInput.Close();
        }
        catch (IOException)
        {
            // The process has exited already.
        }
    }

    /// <summary>Waits for the process, and kills it after the timeout. False if it was killed.</summary>
    public bool WaitForExit(TimeSpan timeout)
    {
        if (_process.WaitForExit(timeout))
            return true;
        _process.Kill();
        return false;
    }

    public void Dispose() => _process.Dispose();

    private void RecordOutput(string? line)
    {
        if (line is null)
            return;
        lock (_lastLines)
        {
            _lastLines.Enqueue(line);
            if (_lastLines.Count > 10)
                _lastLines.Dequeue();
        }
    }
}
