using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Harness;

/// <summary>A running server process. It exits by itself when the test process ends, for whatever reason.</summary>
internal sealed class ServerProcess : IDisposable
{
    private const int LinesKept = 400;
    private const int SigTerm = 15;

    private static readonly int SigCont = OperatingSystem.IsLinux() ? 18 : 19;
    private static readonly int SigStop = OperatingSystem.IsLinux() ? 19 : 17;
    private static readonly string Executable = Published ?? Find();

    // Runtime features that only cost time in a server that runs for a few seconds.
    private static readonly string[] Unneeded = ["DOTNET_TieredPGO", "DOTNET_EnableDiagnostics"];

    private readonly Process _process;
    private readonly Queue<string> _lines = new();
    private readonly Lock _ending = new();
    private int? _lastCode;

    private ServerProcess(Process process)
    {
        _process = process;
        process.OutputDataReceived += (_, line) => Keep(line.Data);
        process.ErrorDataReceived += (_, line) => Keep(line.Data);
        process.BeginOutputReadLine();
        process.BeginErrorReadLine();
    }

    /// <summary>A single-file published server to test instead of the built one (the PublishCheck target).</summary>
    public static string? Published =>
        Environment.GetEnvironmentVariable("REDIS_RAFT_SERVER") is { Length: > 0 } path ? path : null;

    public static string Program => Executable;

    public int Id => _process.Id;

    /// <summary>Receives each further line of output.</summary>
    public Action<string>? Printed { get; set; }

    /// <summary>Thread-safe, even during or after disposal.</summary>
    public bool HasExited
    {
        get
        {
            lock (_ending)
                return _lastCode is not null || _process.HasExited;
        }
    }

    public int ExitCode
    {
        get
        {
            lock (_ending)
                return _lastCode ?? _process.ExitCode;
        }
    }

    /// <summary>
    /// The tail of the output received so far. It is complete only after the process has exited: a line may arrive
    /// later than a reply that followed it, so wait for one with <see cref="PrintedAsync"/>.
    /// </summary>
    public string Output
    {
        get
        {
            lock (_lines)
                return string.Join('\n', _lines);
        }
    }

    public static ServerProcess Start(params IEnumerable<string> arguments) =>
        Start(new Dictionary<string, string>(), arguments);

    /// <summary>Starts a server with additional environment variables.</summary>
    /// <param name="environment">The environment variables.</param>
    /// <param name="arguments">The server's arguments.</param>
    /// <param name="openFiles">The limit for ulimit -n; 0 to inherit it.</param>
    /// <param name="program">The server executable, if not the one built with the tests.</param>
    public static ServerProcess Start(
        IReadOnlyDictionary<string, string> environment, IEnumerable<string> arguments, int openFiles = 0,
        string? program = null)
    {
        TestStage.RequireLong("starts a server");
        string file = program ?? Executable;
        ProcessStartInfo start = new(
            openFiles == 0 ? file : "/bin/sh",
            openFiles == 0 ? arguments : ["-c", $"ulimit -n {openFiles}; exec \"$0\" \"$@\"", file, .. arguments]);
        start.Environment[LocalNode.StopWithParentVariable] = "1";
        foreach (string name in Unneeded)
            start.Environment[name] = "0";
        if (Published is not null && program is null)
            start.Environment.Remove("DOTNET_ROOT"); // it has to bring its own runtime
        foreach ((string name, string value) in environment)
            start.Environment[name] = value;

        // Its input is held open: the end of it tells the server that its parent is gone.
        return new ServerProcess(ExternalProcess.StartPiped(start));
    }

    /// <summary>Waits for a line that has these parts, in this order.</summary>
    public Task PrintedAsync(params string[] parts) =>
        Eventually.TrueAsync($"a line with '{string.Join(" … ", parts)}'", () => Task.FromResult(
            Regex.IsMatch(Output, string.Join(".*", parts.Select(Regex.Escape)))));

    /// <summary>kill -9.</summary>
    public void Kill()
    {
        _process.Kill();
        _process.WaitForExit();
    }

    /// <summary>
    /// Sends SIGTERM. Windows has none, so there closing standard input shuts the server down in the same way.
    /// </summary>
    public void Terminate()
    {
        if (OperatingSystem.IsWindows())
            _process.StandardInput.Close();
        else
            Signal(SigTerm);
    }

    /// <summary>
    /// Sends SIGSTOP. On Linux, also waits until every thread has stopped, which the signal alone does not guarantee.
    /// Skips the test on Windows.
    /// </summary>
    public void Stop()
    {
        Signal(SigStop);
        string threads = $"/proc/{Id}/task";
        SpinWait.SpinUntil(() => !Directory.Exists(threads) || Directory.GetDirectories(threads).All(IsStopped),
            Eventually.Limit);
    }

    public void Continue() => Signal(SigCont);

    /// <summary>Waits for the process to exit and returns the exit code.</summary>
    public async Task<int> ExitAsync()
    {
        using CancellationTokenSource limit = new(Eventually.Limit);
        try
        {
            await _process.WaitForExitAsync(limit.Token);
        }
        catch (OperationCanceledException)
        {
            Kill();
            throw new TimeoutException($"The process did not end within {Eventually.Limit.TotalSeconds} s:\n{Output}");
        }

        return _process.ExitCode;
    }

    public void Dispose()
    {
        if (!HasExited)
            Kill();
        lock (_ending)
            _lastCode ??= _process.ExitCode;
        _process.Dispose();
    }

    /// <summary>proc_pid_stat(5): a thread's state follows its name, which is in parentheses.</summary>
    private static bool IsStopped(string task)
    {
        try
        {
            string stat = File.ReadAllText(Path.Combine(task, "stat"));
            return stat[stat.LastIndexOf(')') + 2] == 'T';
        }
        catch (IOException)
        {
            return false; // it has just exited; the next poll skips it
        }
    }

    [DllImport("libc", EntryPoint = "kill")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int SendSignal(int process, int signal);

    private void Signal(int signal)
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("The test pauses a process with a signal, which Windows does not have.");
        if (SendSignal(_process.Id, signal) != 0)
            throw new InvalidOperationException($"kill -{signal} {_process.Id} failed: error {Marshal.GetLastPInvokeError()}");
    }

    private void Keep(string? line)
    {
        if (line is null)
            return;
        Printed?.Invoke(line);
        lock (_lines)
        {
            _lines.Enqueue(line);
            if (_lines.Count > LinesKept)
                _lines.Dequeue();
        }
    }

    /// <summary>The build copies the server next to the tests that refer to it.</summary>
    private static string Find()
    {
        string path = Path.Combine(AppContext.BaseDirectory,
            OperatingSystem.IsWindows() ? "Redis.Server.exe" : "Redis.Server");
        return File.Exists(path) ? path
            : throw new FileNotFoundException("The server was not built next to the tests.", path);
    }
}
