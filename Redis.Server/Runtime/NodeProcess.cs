using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;
using Redis.Server.Replica;
using Redis.Server.Snapshots;
using Redis.Server.Tools;

namespace Redis.Server.Runtime;

/// <summary>The process around one node: its log, pid file, signals and exit code.</summary>
internal sealed class NodeProcess(
    ServerOptions options, Func<ServerOptions, ILoggerFactory, LogSink, INode> create, EarlyStop earlyStop)
{
    private readonly TaskCompletionSource<string> _stopRequested =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private string? _pidFile;
    private volatile INode? _node;

    /// <summary>
    /// Whether the node has stopped in order to set its damaged files aside and rejoin the cluster, so that the caller
    /// must run a new node.
    /// </summary>
    public bool MustRestart { get; private set; }

    /// <summary>
    /// Whether the program may re-execute itself. It may not if its options came from standard input, which cannot be
    /// read again.
    /// </summary>
    public bool MayReexecute { get; init; }

    /// <summary>Runs the node until it is stopped or fails, and returns the exit code.</summary>
    public async Task<int> RunAsync()
    {
        // With daemonize, this is a pipe to the launching process, which shows the startup log. Otherwise it is null.
        using Stream? launcher = Daemon.Detach();
        LogSink sink;
        try
        {
            sink = new LogSink(options, launcher);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            string reason = $"Can't open the log file: {e.Message}\n";
            await Console.Error.WriteAsync(reason).ConfigureAwait(false);
            launcher?.Write(Encoding.UTF8.GetBytes(reason));
            return ExitCode.BadOptions;
        }
        using (sink)
        using (ILoggerFactory loggers = RedisLogProvider.CreateFactory(options, sink))
            return await RunAsync(sink, loggers).ConfigureAwait(false);
    }

    private async Task<int> RunAsync(LogSink sink, ILoggerFactory loggers)
    {
        ILogger logger = loggers.CreateLogger<NodeProcess>();
        LogStartup(logger);
        using PosixSignalRegistration terminate = StopOn(PosixSignal.SIGTERM, sink, logger);
        using PosixSignalRegistration interrupt = StopOn(PosixSignal.SIGINT, sink, logger);
        // SIGHUP is ignored, as in Redis.
        using PosixSignalRegistration hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP,
            context => context.Cancel = true);
        earlyStop.Dispose(); // the handlers above replace those that were active during startup
        if (Environment.GetEnvironmentVariable(LocalNode.StopWithParentVariable) is { Length: > 0 })
            WatchStandardInput();
        try
        {
            AssemblyPreload.Run();
            using HangWatchdog watchdog = new(); // it outlives the node, whose disposal may hang
            await using INode node = create(options, loggers, sink);
            _node = node;
            TextFile.WarnOfInvalidUtf8(options.InvalidUtf8Locations, logger);
            await node.StartAsync().ConfigureAwait(false);
            WritePidFile(logger); // only once the directory is locked
            sink.DetachFromLauncher();
            ScriptWarmUp.Begin(logger);
            using IdleCompaction compaction = new(new RuntimeHeap(), () => options.Raft.ElectionTimeout / 4);
            compaction.Start();
            // Full collections run in the background, unless memory is short.
            System.Runtime.GCSettings.LatencyMode = System.Runtime.GCLatencyMode.SustainedLowLatency;
            using GarbageLimit garbage = new(new RuntimeHeap(), ResidentLimit.OfProcess);
            garbage.Start();
            Task end = Task.WhenAny(node.Ended, _stopRequested.Task);
            if (await Task.WhenAny(node.Loaded, end).ConfigureAwait(false) == node.Loaded)
                ServiceNotification.Ready();
            watchdog.Start(node, options, reason => ExitOnHang(node, reason, sink, logger));
            await end.ConfigureAwait(false);
            watchdog.OnStopping();
            await StopOrRestartAsync(node, sink, logger).ConfigureAwait(false);
            return ExitCode.Success;
        }
        catch (Exception e) when (ExitCodeOf(e) is { } code)
        {
            logger.LogError("{Reason}", e.Message);
            if (e is LogDamagedException or SnapshotDamagedException)
            {
                logger.LogError("If this was the only node, the subcommand recover keeps what its files still hold. "
                    + "See docs/troubleshooting.md#a-file-is-damaged");
            }

            return code;
        }
        catch (Exception e)
        {
            logger.LogCritical(e, "The server stops because of a bug. Please report the following");
            return ExitCode.Unexpected;
        }
        finally
        {
            DeletePidFile(logger);
        }
    }

    /// <summary>
    /// There are two kinds of restart. To rejoin, a new node runs in this process. To undo the changes of an entry that
    /// was skipped while it ran, the process itself is replaced.
    /// </summary>
    private async Task StopOrRestartAsync(INode node, LogSink sink, ILogger logger)
    {
        if (node.Ended.Exception?.InnerException is RejoinException)
        {
            MustRestart = !_stopRequested.Task.IsCompleted;
            return;
        }

        // Do not dispose of the node, because that would let the skipped script finish and make its effects visible.
        if (node.Ended.Exception?.InnerException is RestartException && !_stopRequested.Task.IsCompleted
            && MayReexecute && Reexecution.IsSupported)
        {
            sink.Dispose();
            Reexecution.Run();
            Environment.Exit(ExitCode.MustRestart); // reached only if the re-execution has failed
        }

        ServiceNotification.Stopping();
        if (node.Ended.IsCompleted)
            await node.Ended.ConfigureAwait(false); // rethrows the node's failure, if any
        else
            logger.LogWarning("Received {Reason}, shutting down...", await _stopRequested.Task.ConfigureAwait(false));

        await node.StopAsync().ConfigureAwait(false);
        logger.LogWarning("Redis on Raft is now ready to exit, bye bye...");
    }

    /// <summary>The exit code for a failure; null if the failure is a bug.</summary>
    internal static int? ExitCodeOf(Exception e) => e switch
    {
        SnapshotRefusedException { InnerException: OutOfMemoryException } => ExitCode.OutOfMemory,
        DataDirectoryLockedException => ExitCode.DirectoryLocked,
        LogDamagedException or SnapshotDamagedException or SnapshotRefusedException or ForeignFileException
            or FilesRefusedException => ExitCode.DataDamaged,
        StorageException or IOException or UnauthorizedAccessException => ExitCode.DirectoryUnusable,
        SocketException => ExitCode.CannotListen,
        ConfigurationException => ExitCode.BadOptions,
        NodeFaultException { IsOutOfMemory: true } => ExitCode.OutOfMemory,
        RestartException => ExitCode.MustRestart,
        _ => null,
    };

    /// <summary>
    /// Exits because the disk hangs. The sockets are closed first, because a thread that waits for the disk can keep an
    /// exiting process and its sockets alive.
    /// </summary>
    private void ExitOnHang(INode node, string reason, LogSink sink, ILogger logger)
    {
        logger.LogError("{Reason}. Exiting now", reason);
        Task cleanup = Task.Factory.StartNew(() =>
        {
            node.Disconnect();
            DeletePidFile(logger);
        }, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        Platform.TryWait(cleanup, HangWatchdog.Interval); // the cleanup may hang on the disk too
        sink.Dispose();
        Environment.Exit(ExitCode.DirectoryUnusable);
    }

    private PosixSignalRegistration StopOn(PosixSignal signal, LogSink sink, ILogger logger) =>
        PosixSignalRegistration.Create(signal, context =>
        {
            context.Cancel = true; // the process exits once the node has stopped
            if (_stopRequested.TrySetResult(signal.ToString()))
                return;

            // Wrappers often repeat a signal. Each step of the stop has a deadline.
            if (_node is { MustFinishStop: true })
            {
                logger.LogWarning("Received {Signal} again. The stop continues, so that Redis gets all writes", signal);
                return;
            }

            logger.LogWarning("Received {Signal} again, exiting now", signal);
            DeletePidFile(logger);
            sink.Dispose();
            Environment.Exit(ExitCode.Success); // safe: acknowledged writes are durable
        });

    /// <summary>Stops the node when standard input closes, which means that the parent process has exited.</summary>
    private void WatchStandardInput() => new Thread(() =>
    {
        using Stream input = Console.OpenStandardInput();
        while (input.ReadByte() >= 0)
        {
        }
        _stopRequested.TrySetResult("the end of the parent process");
    })
    { IsBackground = true, Name = "parent watch" }.Start();

    /// <summary>Like redis-server, the node continues if the file cannot be written.</summary>
    private void WritePidFile(ILogger logger)
    {
        string file = options.PidFile.Length == 0 && Daemon.IsChildProcess ? Daemon.DefaultPidFile : options.PidFile;
        if (file.Length == 0)
            return;
        try
        {
            file = options.ResolvePath(file);
            File.WriteAllText(file, $"{Environment.ProcessId}\n");
            _pidFile = file;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("The pidfile could not be written: {Reason}", e.Message);
        }
    }

    private void DeletePidFile(ILogger logger)
    {
        if (Interlocked.Exchange(ref _pidFile, null) is not { } file)
            return;
        try
        {
            File.Delete(file);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("The pidfile could not be removed: {Reason}", e.Message);
        }
    }

    private void LogMemoryLimit(ILogger logger)
    {
        long dataLimit = HeapBudget.MaxMemoryFor(options.Heap.Bytes);
        if (options.Data.MaxMemory > 0)
            dataLimit = Math.Min(dataLimit, options.Data.MaxMemory);

        logger.LogInformation(
            "The memory of this process is limited: {Limit} MB of heap, {MaxMemory} MB of data (maxmemory)",
            options.Heap.Bytes >> 20, dataLimit >> 20);
    }

    private void LogStartup(ILogger logger)
    {
        logger.LogInformation(
            "Redis on Raft {Version} is starting, pid={Pid}, port={Port}, data directory {Directory}",
            ServerVersion.Text, Environment.ProcessId, options.Port, options.Directory);
        foreach (string module in options.LoadedModules)
        {
            if (LoadModuleDirective.IsRedisRaft(module))
                logger.LogInformation("loadmodule {Module} has no effect: consensus is built in", module);
            else
                logger.LogWarning("loadmodule {Module} has no effect: this server has no modules", module);
        }

        foreach (string name in options.UnknownModuleArguments)
            logger.LogWarning("The argument {Name} of loadmodule is no option and has no effect", name);
        if (options.Persistence.FindUnneeded(options.Raft.ReplacesOneRedis) is { Count: > 0 } unneeded)
        {
            logger.LogInformation(
                "Accepted without effect: {Options}. Every write is kept in the Raft log",
                string.Join(", ", unneeded));
        }

        if (options.Heap.IsLimited)
            LogMemoryLimit(logger);
        if (options.Raft.TmpfsLogCap is not null)
        {
            logger.LogWarning("The data directory is in memory, so nothing in it survives a restart of the container "
                + "or machine. Two snapshots and the log, which is compacted at {Size}, count against the memory limit",
                InfoText.HumanBytes(options.Raft.BaseLogLimit));
        }

        if (!options.Raft.LogFsync)
            logger.LogWarning("raft.log-fsync is no: a power failure may lose writes that were acknowledged");
        if (options.Raft.QuorumReads == QuorumReads.No)
            logger.LogWarning("raft.quorum-reads is no: reads may be stale");
    }
}
