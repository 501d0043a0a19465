namespace Raft.Storage.LowLevel;

/// <summary>A dedicated thread for one blocking task, which a simulator can replace.</summary>
internal sealed class BackgroundThread
{
    private Thread? _thread;
    private bool _hasEndedInSimulation;

    private BackgroundThread()
    {
    }

    /// <summary>Runs the work on a new thread.</summary>
    /// <exception cref="IOException">The system refused to create a thread.</exception>
    public static BackgroundThread Start(string name, Action work)
    {
        BackgroundThread started = new();
        if (Platform.Simulation is { } simulation)
        {
            simulation.Schedule(name, () =>
            {
                work();
                started._hasEndedInSimulation = true;
            });
            return started;
        }

        started._thread = new Thread(() => work()) { Name = name, IsBackground = true };
        try
        {
            started._thread.Start();
            return started;
        }
        catch (Exception exception) when (exception is OutOfMemoryException or ThreadStartException)
        {
            // The runtime throws OutOfMemoryException whatever the cause, which may be a limit on threads (ulimit -u,
            // pids.max) or on open files.
            throw new IOException($"no thread could be started for '{name}': raise the process's limits of threads and open files", exception);
        }
    }

    /// <summary>Waits until the work has ended.</summary>
    public void Join() => Join(Timeout.InfiniteTimeSpan);

    /// <summary>Waits until the work has ended; false after the timeout.</summary>
    public bool Join(TimeSpan timeout) =>
        _thread?.Join(timeout) ?? Platform.Simulation!.Block(() => _hasEndedInSimulation, timeout);
}
