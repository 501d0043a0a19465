using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// Runs several applications at once on three nodes whose leader is killed repeatedly. Each application is a separate
/// test: it must resume after every failover and complete every acknowledged item. The Failovers target of build.cake
/// kills more leaders.
/// </summary>
[NonParallelizable]
internal abstract class Failovers(int kills, params string[] options)
{
    private readonly int _kills = int.Parse(Environment.GetEnvironmentVariable("FAILOVERS") ?? $"{kills}", null);
    private readonly string[] _only =
        (Environment.GetEnvironmentVariable("FAILOVERS_OF") ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries);
    private readonly Dictionary<string, Task<Course>> _courses = [];
    private long _terms;

    /// <summary>
    /// Starts an application. It gets either all nodes' addresses or the port of a load balancer that forwards to a
    /// running node, initially a follower.
    /// </summary>
    protected delegate Task<Application> Starter(TestNode[] nodes, int port);

    protected abstract IReadOnlyDictionary<string, Starter> Applications { get; }

    /// <summary>Whether the node behind the load balancer is never the one that is killed.</summary>
    protected virtual bool SparesClientNode => false;

    /// <summary>Whether the nodes are stopped cleanly in turn, behind a round-robin HAProxy, and not killed.</summary>
    protected virtual bool IsRollingRestart => false;

    /// <summary>If not zero, nothing is killed: the nodes other than the clients' freeze for this long.</summary>
    protected virtual TimeSpan Outage => TimeSpan.Zero;

    /// <summary>The applications that finish their items before the nodes freeze, and get new ones meanwhile.</summary>
    protected virtual IReadOnlyList<string> IdleAtOutage => [];

    [OneTimeSetUp]
    public async Task RunAsync()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, [.. TestCluster.ProductTiming, .. options]);
        long firstTerm = await TermAsync(cluster);
        using Relay balancer = new(long.MaxValue) { Target = (await cluster.FollowerAsync()).Port };
        balancer.Begin();
        using HaProxy? haProxy = IsRollingRestart ? await HaProxy.StartAsync(cluster, "roundrobin") : null;
        foreach ((string name, Starter start) in Applications.Where(one => IsChosen(one.Key)))
            _courses[name] = BeginAsync(() => start([.. cluster.Nodes], haProxy?.Port ?? balancer.Port));
        Course[] courses = await Task.WhenAll(_courses.Values);
        try
        {
            for (int i = 0; i < _kills; i++)
            {
                if (Outage > TimeSpan.Zero)
                {
                    await FreezeAsync([.. cluster.Nodes.Where(node => node.Port != balancer.Target)]);
                    await Task.WhenAll(courses.Select(course => course.GoOnAsync()));
                    continue;
                }

                TestNode leader = await cluster.LeaderAsync();
                if (SparesClientNode && balancer.Target == leader.Port)
                {
                    Assert.That(await leader.AskAsync("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
                    leader = await cluster.LeaderAsync();
                }

                TestNode victim = IsRollingRestart ? cluster.Nodes[i % cluster.Nodes.Count] : leader;
                if (IsRollingRestart)
                    Assert.That(await victim.TerminateAsync(), Is.Zero);
                else
                    victim.Process.Kill();
                if (balancer.Target == victim.Port)
                    balancer.Target = cluster.Running.First().Port;
                await cluster.LeaderAsync();
                await Task.WhenAll(courses.Select(course => course.GoOnAsync())); // its machine may have died with it
                victim.Start();
                await victim.ReadyAsync();
                await cluster.SettledAsync();
            }

            await Task.WhenAll(courses.Select(course => course.EndAsync()));
            _terms = await TermAsync(cluster) - firstTerm;
            await InspectAsync(cluster);
            if (courses.Any(course => course.Failure is not null))
                cluster.Report();
        }
        finally
        {
            foreach (Course course in courses)
                course.Application?.Dispose();
        }
    }

    /// <summary>Called when the applications have finished their work.</summary>
    protected virtual Task InspectAsync(TestCluster cluster) => Task.CompletedTask;

    /// <summary>Starts a script that is given the load balancer's port.</summary>
    protected static Starter Script(string interpreter, string script, params string[] arguments) => (_, port) =>
        ApplicationScript.StartAsync($"{script} {string.Concat(arguments)}", interpreter, script,
            [.. arguments, port.ToString(CultureInfo.InvariantCulture)]);

    /// <param name="name">The application's name.</param>
    /// <param name="mayLose">How many acknowledged items may be lost per change of leader, planned or not.</param>
    /// <param name="stillStored">How many items that are not done are still in the cluster.</param>
    protected async Task CheckAsync(string name, int mayLose, int stillStored = 0)
    {
        if (!IsChosen(name))
            Assert.Ignore("Others were chosen.");
        Course course = await _courses[name];
        if (course.Failure is MissingDependencyException missing)
            Assert.Ignore(missing.Message);
        if (course.Failure is { } failure)
            throw new InvalidOperationException(failure.Message, failure);
        Assert.That(course.Gaps, Has.Count.EqualTo(_kills));
        if (SparesClientNode)
            Assert.That(course.Application!.Repeated, Is.Zero, "done twice");
        Assert.That(course.Lost - stillStored, Is.LessThanOrEqualTo(mayLose * Math.Max(_kills, _terms)),
            "acknowledged, and never done");
        double[] gaps = [.. course.Gaps.Order().Select(gap => gap.TotalSeconds)];
        TestContext.Out.WriteLine(
            $"{name}: nothing done for {gaps[gaps.Length / 2]:0.0} s, at most {gaps[^1]:0.0} s; {course.Lost} lost; "
            + $"in turn {string.Join(' ', course.Gaps.Select(gap => $"{gap.TotalSeconds:0.0}"))}");
    }

    private static async Task<long> TermAsync(TestCluster cluster) =>
        (await (await cluster.LeaderAsync()).InfoAsync()).Term;

    private async Task FreezeAsync(TestNode[] nodes)
    {
        Course[] idle = await Task.WhenAll(IdleAtOutage.Where(IsChosen).Select(name => _courses[name]));
        await Task.WhenAll(idle.Select(course => course.PauseAsync()));
        Array.ForEach(nodes, node => node.Process.Stop());
        Array.ForEach(idle, course => course.Application?.Resume());
        await Task.Delay(Outage);
        Array.ForEach(nodes, node => node.Process.Continue());
    }

    private bool IsChosen(string name) =>
        _only.Length == 0 || _only.Contains(name, StringComparer.OrdinalIgnoreCase);

    private static async Task<Course> BeginAsync(Func<Task<Application>> start)
    {
        Course course = new();
        try
        {
            course.Application = await start();
            await course.Application.GoesOnAsync();
        }
        catch (Exception exception)
        {
            course.Failure = exception;
        }

        return course;
    }

    /// <summary>The result for one application.</summary>
    private sealed class Course
    {
        public Application? Application { get; set; }

        public Exception? Failure { get; set; }

        public List<TimeSpan> Gaps { get; } = [];

        public int Lost { get; private set; }

        public Task GoOnAsync() => UnlessFailedAsync(async application => Gaps.Add(await application.GoesOnAsync()));

        public Task PauseAsync() => UnlessFailedAsync(application => application.PauseAsync());

        public Task EndAsync() => UnlessFailedAsync(async application => Lost = await application.EndAsync());

        private async Task UnlessFailedAsync(Func<Application, Task> step)
        {
            try
            {
                if (Application is { } application && Failure is null)
                    await step(application);
            }
            catch (Exception exception)
            {
                Failure = exception;
            }
        }
    }
}
