using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Harness;

/// <summary>A running server executable. It ends by itself when this process does, however that goes.</summary>
internal sealed class ServerProcess : IDisposable
{
    private const int LinesKept = 400;
    private const int SigTerm = 15;

    private static readonly int SigCont = OperatingSystem.IsLinux() ? 18 : 19;
    private static readonly int SigStop = OperatingSystem.IsLinux() ? 19 : 17;
    private static readonly string Executable = Published ?? Find();

    // What a server that lives for seconds only pays for.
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

    /// <summary>
    /// A server published as a single file, which these tests are to try instead of the built one (the target
    /// PublishCheck).
    /// </summary>
    public static string? Published =>
        Environment.GetEnvironmentVariable("REDIS_RAFT_SERVER") is { Length: > 0 } path ? path : null;

    public static string Program => Executable;

    public int Id => _process.Id;

    /// <summary>Hears each line from here on.</summary>
    public Action<string>? Printed { get; set; }

    /// <summary>Any thread, also while another one disposes of it, or has.</summary>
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
    /// The end of what it printed, as far as that has arrived. It is whole only once the process has ended: a line may
    /// come later than a reply that followed it, so wait for one with <see cref="PrintedAsync"/>.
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

    /// <summary>The same with variables of its own in the environment.</summary>
    /// <param name="environment">Variables.</param>
    /// <param name="arguments">Of the server.</param>
    /// <param name="openFiles">ulimit -n; 0: as this process.</param>
    /// <param name="program">The server's file, where it is not the one built beside the tests.</param>
    public static ServerProcess Start(
        IReadOnlyDictionary<string, string> environment, IEnumerable<string> arguments, int openFiles = 0,
        string? program = null)
    {
        string file = program ?? Executable;
        ProcessStartInfo start = new(
            openFiles == 0 ? file : "/bin/sh",
            openFiles == 0 ? arguments : ["-c", $"ulimit -n {openFiles}; exec \"$0\" \"$@\"", file, .. arguments])
        {
            RedirectStandardInput = true, // held open: its end tells the server that its parent is gone
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment[LocalNode.StopWithParent] = "1";
        foreach (string name in Unneeded)
            start.Environment[name] = "0";
        if (Published is not null && program is null)
            start.Environment.Remove("DOTNET_ROOT"); // it has to bring its own runtime
        foreach ((string name, string value) in environment)
            start.Environment[name] = value;
        return new ServerProcess(Process.Start(start)!);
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

    /// <summary>SIGTERM. Windows has none; there the end of its input shuts the server down in the same way.</summary>
    public void Terminate()
    {
        if (OperatingSystem.IsWindows())
            _process.StandardInput.Close();
        else
            Signal(SigTerm);
    }

    /// <summary>
    /// SIGSTOP. On Linux, when this returns no thread of the process runs any more: the signal alone leaves them a
    /// moment. Skips the test on Windows.
    /// </summary>
    public void Stop()
    {
        Signal(SigStop);
        string threads = $"/proc/{Id}/task";
        SpinWait.SpinUntil(() => !Directory.Exists(threads) || Directory.GetDirectories(threads).All(IsStopped),
            Eventually.Limit);
    }

    public void Continue() => Signal(SigCont);

    /// <summary>Waits for the end and returns the exit code.</summary>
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

    /// <summary>proc_pid_stat(5): the state of a thread stands behind its name, which is in parentheses.</summary>
    private static bool IsStopped(string task)
    {
        try
        {
            string stat = File.ReadAllText(Path.Combine(task, "stat"));
            return stat[stat.LastIndexOf(')') + 2] == 'T';
        }
        catch (IOException)
        {
            return false; // it ended just now; the next look does not find it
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
