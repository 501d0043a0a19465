using System.Diagnostics;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Applications, one for each row of a table, run side by side through one sequence of faults. After each kind of
/// fault, the test counts doubled, lost and failed calls. The regular expressions EXACTLY_ONCE_OF and
/// EXACTLY_ONCE_FAULTS select rows and faults.
/// </summary>
[NonParallelizable]
internal abstract class ExactlyOnceTests
{
    protected const string Restart = "restart";
    protected const string Cut = "cut";

    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RecoveryLimit = 2 * Eventually.Limit;
    private static readonly TimeSpan LostJobLimit = TimeSpan.FromSeconds(5);

    private readonly Dictionary<string, Course> _courses = [];
    private volatile bool _isLoaded;

    /// <summary>The kinds of fault that have been injected.</summary>
    protected List<string> Faults { get; } = [];

    /// <summary>Whether the steady load is on.</summary>
    protected bool IsLoaded
    {
        get => _isLoaded;
        set => _isLoaded = value;
    }

    protected Course[] Running => [.. _courses.Values.Where(course => course.Failure is null)];

    protected static bool IsChosenRow(string name) => IsChosen("OF", name);

    protected static async Task RestartAsync(TestNode node)
    {
        await node.TerminateAsync();
        node.Start();
        await node.ReadyAsync();
    }

    protected static async Task CrashAsync(TestNode node)
    {
        node.Process.Kill();
        node.Start();
        await node.ReadyAsync();
    }

    protected static async Task FreezeAsync(TimeSpan duration, params TestNode[] nodes)
    {
        Array.ForEach(nodes, node => node.Process.Stop());
        await Task.Delay(duration);
        Array.ForEach(nodes, node => node.Process.Continue());
    }

    protected static async Task MakeLeaderAsync(TestCluster cluster, TestNode node)
    {
        string id = $"{(await node.InfoAsync()).NodeId}";
        await Eventually.TrueAsync($"node {id} to lead", async () =>
        {
            TestNode leader = await cluster.LeaderAsync();
            if (leader != node)
                await leader.AskAsync("RAFT.TRANSFER_LEADER", id);
            return leader == node;
        });
    }

    /// <summary>Starts a row's application, which must lose no job at the faults at which it is exact.</summary>
    protected Task AddAsync(string name, Callers callers, Func<string, bool> isExactAt, Func<Task> start)
    {
        _courses[name] = new Course(name, callers, isExactAt);
        return _courses[name].TryAsync(start);
    }

    /// <summary>Runs the faults, and then ends the applications.</summary>
    protected async Task UnderLoadAsync(Func<Task> faults)
    {
        using PeriodicTimer timer = new(Pace);
        Task load = LoadAsync(timer);
        try
        {
            await faults();
        }
        finally
        {
            timer.Dispose();
            await load;
            foreach (Course course in _courses.Values)
                course.Callers.Dispose();
        }
    }

    protected async Task InjectAsync(string fault, TestCluster cluster, Func<Task> inject)
    {
        if (!IsChosen("FAULTS", fault))
            return;

        Faults.Add(fault);
        IsLoaded = true;
        await RecoverAsync();
        await inject();
        IsLoaded = false;
        await Task.WhenAll(Running.Select(course => course.TryAsync(() => course.CountAsync(fault, cluster))));
    }

    /// <summary>Starts a burst, and returns when its first call is answered.</summary>
    protected Task BurstAsync()
    {
        int Answered() => Running.Sum(course => course.Callers.Acknowledged);
        int before = Answered();
        Array.ForEach(Running, course => course.Callers.Burst());
        return Eventually.TrueAsync("a reply", () => Task.FromResult(Running.Length == 0 || Answered() > before));
    }

    protected Task RecoverAsync() => Task.WhenAll(Running.Select(course => course.TryAsync(course.RecoverAsync)));

    /// <summary>Prints and returns a row's results. Skips the test if its program is not installed.</summary>
    protected Course Report(string name)
    {
        Course course = _courses[name];
        if (course.Failure is MissingDependencyException missing)
            Assert.Ignore(missing.Message);
        foreach ((string fault, CallCounts counts) in course.Counts)
            TestContext.Out.WriteLine($"{name}, {fault}: {counts}");
        TestContext.Out.WriteLine($"{name}, last error: {course.Callers.LastError} {course.Failure?.Message}");
        return course;
    }

    private static bool IsChosen(string variable, string name) =>
        Regex.IsMatch(name, Environment.GetEnvironmentVariable($"EXACTLY_ONCE_{variable}") ?? "");

    private async Task LoadAsync(PeriodicTimer timer)
    {
        while (await timer.WaitForNextTickAsync())
        {
            if (IsLoaded)
                Array.ForEach(Running, course => course.Callers.Step());
        }
    }

    /// <summary>The results of one row.</summary>
    protected sealed class Course(string name, Callers callers, Func<string, bool> isExactAt)
    {
        private CallCounts _total;

        public string Name => name;

        public Callers Callers => callers;

        public OrderedDictionary<string, CallCounts> Counts { get; } = [];

        public Exception? Failure { get; private set; }

        /// <summary>A failure ends only this row.</summary>
        public async Task TryAsync(Func<Task> step)
        {
            try
            {
                await step();
            }
            catch (Exception exception)
            {
                Failure = exception;
            }
        }

        /// <summary>Waits until calls succeed again, and most callers are free for the next burst.</summary>
        public async Task RecoverAsync()
        {
            int before = Callers.Acknowledged;
            await UntilAsync("calls to succeed", () => Callers.Acknowledged > before && Callers.Unanswered < 10);
            int received = Callers.Received;
            if (Callers.IsBroadcast)
                await UntilAsync("messages to arrive", () => Callers.Received > received);
        }

        public async Task CountAsync(string fault, TestCluster cluster)
        {
            await UntilAsync("all calls to be answered", () => Callers.Unanswered == 0);
            long start = Stopwatch.GetTimestamp();
            TimeSpan limit = isExactAt(fault) ? RecoveryLimit : LostJobLimit;
            while (Callers.Backlog > 0 && Stopwatch.GetElapsedTime(start) < limit)
                await Task.Delay(Pace);

            CallCounts total = await Callers.CountAsync(await cluster.LeaderAsync());
            Counts[fault] = total.Since(_total);
            _total = total;
        }

        private Task UntilAsync(string what, Func<bool> condition) => Eventually.TrueAsync(what,
            () => Callers.End is { } reason
                ? throw new InvalidOperationException($"The program has ended: {reason}")
                : Task.FromResult(condition()),
            RecoveryLimit);
    }
}
