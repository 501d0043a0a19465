namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// Machines in this process, on simulated time, disks and connections. The same settings and calls always have the same
/// outcome. A subclass decides which program the machines run.
/// </summary>
internal abstract class SimulatedWorld : IDisposable
{
    /// <summary>The simulated time after which a test gives up waiting.</summary>
    public static readonly TimeSpan DefaultLimit = TimeSpan.FromSeconds(60);

    private readonly WorldSettings _settings;

    protected SimulatedWorld(WorldSettings settings)
    {
        _settings = settings;
        Random = new Random(settings.Seed);
        Network = new SimulatedNetwork(this);
        NameServers = new SimulatedNameServers(this);
    }

    public virtual WorldSettings Settings => _settings;

    public Scheduler Scheduler { get; } = new();

    public SimulatedNetwork Network { get; }

    public SimulatedNameServers NameServers { get; }

    public Random Random { get; }

    public TimeSpan Now => Scheduler.Now;

    /// <summary>The machines of the cluster.</summary>
    public abstract IEnumerable<SimulatedMachine> Machines { get; }

    /// <summary>Every machine in the network, also those that do not belong to the cluster.</summary>
    public virtual IEnumerable<SimulatedMachine> AllMachines => Machines;

    /// <summary>Lets time pass.</summary>
    public void RunFor(TimeSpan time) => Scheduler.RunUntil(static () => false, time);

    /// <inheritdoc cref="RunFor(TimeSpan)"/>
    public void RunFor(int milliseconds) => RunFor(TimeSpan.FromMilliseconds(milliseconds));

    /// <summary>Lets time pass until a condition holds, which is checked after every event.</summary>
    /// <exception cref="SimulationException">It does not within the limit.</exception>
    public void RunUntil(Func<bool> condition, TimeSpan? limit = null,
        [System.Runtime.CompilerServices.CallerArgumentExpression(nameof(condition))] string text = "")
    {
        if (!condition() && !Scheduler.RunUntil(condition, limit ?? DefaultLimit))
            throw new SimulationException("timeout", $"still false after {limit ?? DefaultLimit}: {text}");
    }

    /// <summary>Lets time pass until a task has ended, and throws what it threw.</summary>
    public void Await(Task task)
    {
        RunUntil(() => task.IsCompleted);
        task.GetAwaiter().GetResult();
    }

    /// <inheritdoc cref="Await(Task)"/>
    public T Await<T>(Task<T> task)
    {
        Await((Task)task);
        return task.Result;
    }

    public TimeSpan RandomTime(TimeSpan most) => new(Random.NextInt64(most.Ticks + 1));

    public void Trace(string line) =>
        Settings.Trace?.Invoke(FormattableString.Invariant($"{Now.TotalMilliseconds,10:0.000} {line}"));

    public virtual void Dispose()
    {
        if (Scheduler.IsStuck)
            return;

        foreach (SimulatedMachine machine in AllMachines)
            machine.Crash();

        Scheduler.Invoke(static () => { }); // after the clean-up of the processes
        Scheduler.Dispose();
    }
}
