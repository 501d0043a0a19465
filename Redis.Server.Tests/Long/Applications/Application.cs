using System.Diagnostics;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// An application under load. It is given a work item every few milliseconds, whatever the outcome of the previous one.
/// An item is first acknowledged (a queue accepts the job) and then done (a worker runs it).
/// </summary>
internal sealed class Application(string name) : IDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(200);

    // Backlog at which the load is throttled. Queues run the oldest item first, so a larger backlog would delay new
    // items for too long.
    private const int MostBehind = 25;
    private static readonly TimeSpan PaceBehind = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<int, Stage> _open = [];
    private readonly HashSet<int> _done = [];
    private readonly CancellationTokenSource _enough = new();
    private readonly List<IDisposable> _belongings = [];
    private TaskCompletionSource<TimeSpan>? _awaited;
    private Exception? _end;
    private bool _isPaused;
    private int _next;
    private int _latestDone;
    private int _awaitedFrom;
    private long _lastDone = Stopwatch.GetTimestamp();
    private TimeSpan _gap;
    private string _lastFailure = "nothing was refused";

    private enum Stage
    {
        Given,
        Acknowledged,
        Done,
    }

    public string Name => name;

    /// <summary>The number of items that were done more than once.</summary>
    public int Repeated { get; private set; }

    /// <summary>Registers a resource that is disposed with the application.</summary>
    public void Owns(IDisposable belonging) => _belongings.Add(belonging);

    /// <summary>Starts submitting numbered work items.</summary>
    public void StartGiving(Action<int> give) => _ = Task.Run(async () =>
    {
        while (!_enough.IsCancellationRequested)
        {
            int? id = null;
            bool isBehind;
            lock (_lock)
            {
                isBehind = _next - _latestDone > MostBehind;
                if (!_isPaused)
                {
                    id = _next++;
                    _open[id.Value] = Stage.Given;
                }
            }

            if (id is not null)
                give(id.Value);
            await Task.Delay(isBehind ? PaceBehind : Pace);
        }
    });

    /// <summary>Submits no items until <see cref="Resume"/>, and waits for the outstanding ones.</summary>
    public Task PauseAsync()
    {
        lock (_lock)
            _isPaused = true;

        return Eventually.TrueAsync($"{name} to finish its items", () =>
        {
            lock (_lock)
                return Task.FromResult(_open.Count == 0);
        });
    }

    public void Resume()
    {
        lock (_lock)
            _isPaused = false;
    }

    /// <summary>Starts submitting items to in-process code. An item is acknowledged when its call returns.</summary>
    public void Start(Func<int, Task> give) => StartGiving(id => _ = Task.Run(async () =>
    {
        try
        {
            await give(id);
            Acknowledge(id);
        }
        catch (Exception exception)
        {
            Fail(id, exception.Message);
        }
    }));

    public void Acknowledge(int id) => Reach(id, Stage.Acknowledged, Stage.Done);

    public void Done(int id)
    {
        lock (_lock)
            Repeated += _done.Add(id) ? 0 : 1;

        Reach(id, Stage.Done, Stage.Acknowledged);
    }

    /// <summary>The outcome is unknown, so the item does not count as acknowledged.</summary>
    public void Fail(int id, string reason)
    {
        lock (_lock)
        {
            _open.Remove(id);
            _lastFailure = reason;
        }
    }

    /// <summary>Records that the application has stopped unexpectedly.</summary>
    public void Break(string reason)
    {
        lock (_lock)
        {
            _end = new InvalidOperationException($"{name} ended: {reason}");
            _awaited?.TrySetException(_end);
        }
    }

    /// <summary>
    /// Waits until a newly submitted item is acknowledged and done. Returns the longest stall since the previous call.
    /// </summary>
    public async Task<TimeSpan> GoesOnAsync()
    {
        Task<TimeSpan> awaited;
        lock (_lock)
        {
            _awaited = new TaskCompletionSource<TimeSpan>(TaskCreationOptions.RunContinuationsAsynchronously);
            _awaitedFrom = _next;
            awaited = _awaited.Task;
            if (_end is not null)
                throw _end;
        }

        if (!await awaited.EndsWithinAsync(Eventually.Limit))
        {
            throw new TimeoutException(
                $"{name} did nothing for {Eventually.Limit.TotalSeconds} s. Last it was told: {_lastFailure}");
        }

        return await awaited;
    }

    /// <summary>
    /// Stops the load and waits for outstanding items. Returns how many were acknowledged but never done.
    /// </summary>
    public async Task<int> EndAsync()
    {
        await _enough.CancelAsync();
        long start = Stopwatch.GetTimestamp();
        int lost;
        do
        {
            await Task.Delay(Pace);
            lock (_lock)
                lost = _open.Values.Count(stage => stage == Stage.Acknowledged);
        }
        while (lost > 0 && Stopwatch.GetElapsedTime(start) < Eventually.Limit / 2);
        return lost;
    }

    public void Dispose()
    {
        _enough.Cancel();
        _belongings.ForEach(belonging => belonging.Dispose());
        _enough.Dispose();
    }

    private void Reach(int id, Stage stage, Stage other)
    {
        lock (_lock)
        {
            if (!_open.TryGetValue(id, out Stage reached))
                return;
            if (reached != other)
            {
                _open[id] = stage;
                return;
            }

            _open.Remove(id);
            _latestDone = Math.Max(_latestDone, id);
            TimeSpan gap = Stopwatch.GetElapsedTime(_lastDone);
            _lastDone = Stopwatch.GetTimestamp();
            _gap = gap > _gap ? gap : _gap;
            if (id >= _awaitedFrom && _awaited?.TrySetResult(_gap) == true)
                _gap = default;
        }
    }
}
