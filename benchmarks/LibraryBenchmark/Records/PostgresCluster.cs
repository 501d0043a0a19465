using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>A PostgreSQL primary and two standbys on 127.0.0.1. Either standby's sync confirms a commit.</summary>
internal sealed class PostgresCluster : IDisposable
{
    public const string User = "benchmark";

    // All data fits into the buffers, and no checkpoint falls into a run.
    private const string Settings = """
        listen_addresses = '127.0.0.1'
        unix_socket_directories = ''
        shared_buffers = 1GB
        max_wal_size = 8GB
        checkpoint_timeout = 1h
        random_page_cost = 1.1
        synchronous_commit = on
        synchronous_standby_names = 'ANY 1 (*)'

        """;

    private readonly string _programs;
    private readonly string _directory;
    private readonly string[] _ports = Cluster.FreePorts(Cluster.Nodes.Length);
    private readonly Stack<int> _running = [];
    private readonly PosixSignalRegistration[] _signals;

    /// <param name="programs">The folder with initdb, pg_ctl and pg_basebackup.</param>
    /// <param name="parentDirectory">Under root, the user nobody must be able to reach it.</param>
    public PostgresCluster(string programs, string parentDirectory)
    {
        _programs = programs;
        _directory = Directory.CreateDirectory(Path.Combine(parentDirectory, "postgres")).FullName;

        // The servers are daemons, which would outlive an interrupted benchmark.
        _signals = [.. new[] { PosixSignal.SIGINT, PosixSignal.SIGTERM }
            .Select(signal => PosixSignalRegistration.Create(signal, _ => Stop()))];
    }

    public string Port => _ports[0];

    public void Start()
    {
        if (Environment.IsPrivilegedProcess)
            Run(new ProcessStartInfo("chown", ["nobody", _directory]));

        Run("initdb", "-D", "0", "-U", User, "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync");
        File.AppendAllText(Path.Combine(_directory, "0", "postgresql.conf"), Settings);
        foreach (int node in Cluster.Nodes)
        {
            if (node > 0)
                Run("pg_basebackup", "-h", "127.0.0.1", "-p", Port, "-U", User, "-D", $"{node}", "-R", "-c", "fast");

            Run("pg_ctl", "start", "-D", $"{node}", "-o", $"-p {_ports[node]}", "-l", $"{node}.log");
            lock (_running)
                _running.Push(node);
        }
    }

    public void Dispose()
    {
        Stop();
        Array.ForEach(_signals, signal => signal.Dispose());
    }

    private static void Run(ProcessStartInfo start)
    {
        start.RedirectStandardOutput = true; // a few lines of progress; errors go to the console
        using Process process = Process.Start(start)!;
        if (!process.WaitForExit(TimeSpan.FromSeconds(90)))
            process.Kill();

        process.WaitForExit();
        if (process.ExitCode != 0)
            throw new IOException($"{start.FileName} {string.Join(' ', start.ArgumentList)} has failed.");
    }

    private void Run(string program, params string[] arguments) =>
        Run(new ProcessStartInfo(Path.Combine(_programs, program), arguments)
        {
            WorkingDirectory = _directory,
            UserName = Environment.IsPrivilegedProcess ? "nobody" : "", // PostgreSQL does not run as root
        });

    private void Stop()
    {
        lock (_running)
        {
            while (_running.TryPop(out int node))
                Run("pg_ctl", "stop", "-D", $"{node}", "-m", "immediate");
        }
    }
}
