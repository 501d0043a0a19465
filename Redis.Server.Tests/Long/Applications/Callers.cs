using System.Diagnostics;
using System.Globalization;
using Medallion.Threading.Redis;
using StackExchange.Redis;

namespace Redis.Server.Tests.Applications;

/// <summary>What has become of an application's calls.</summary>
/// <param name="Calls">The calls that have returned without an error.</param>
/// <param name="Doubled">The writes that took effect, or the jobs that ran, a second time.</param>
/// <param name="Lost">The acknowledged writes that are missing, and the jobs that reached nobody.</param>
/// <param name="Failed">The calls that have returned an error.</param>
internal readonly record struct CallCounts(int Calls, int Doubled, int Lost, int Failed)
{
    public CallCounts Since(CallCounts earlier) =>
        new(Calls - earlier.Calls, Doubled - earlier.Doubled, Lost - earlier.Lost, Failed - earlier.Failed);

    public override string ToString() => $"{Calls} calls, {Doubled} doubled, {Lost} lost, {Failed} failed";
}

/// <summary>
/// An application with 100 callers, and the record of their calls. It speaks the protocol of
/// <see cref="ApplicationScript"/>, and makes one call for each number. A queue adds a job with that number. Any other
/// application chooses by the number modulo 6. For 0 to 3, it appends the number to the list NAME:log with a command, a
/// pipeline, a transaction or a script. For 4 and 5, it takes a job from NAME:jobs with LPOP or BLPOP. On a shared
/// connection, the pipeline's read is of a key that nobody writes, because the proxy may fail any other at a move.
/// </summary>
internal sealed class Callers(string name, bool isQueue) : IDisposable
{
    private const int Count = 100;
    private const int Kinds = 6;
    private const int WritingKinds = 4;
    private const int Jobs = 10_000;
    private const int QueueBurst = 10;
    private const int QueueSlowdown = 5;
    private const int MaxQueueBacklog = 25;
    private const string UnusedKey = "unused";
    private const string Push = "return redis.call('RPUSH', KEYS[1], ARGV[1])";

    private static readonly TimeSpan LockLimit = TimeSpan.FromSeconds(15); // a lock expires after 30 s

    private readonly Lock _lock = new();
    private readonly List<int> _acknowledged = [];
    private readonly List<int> _received = [];
    private Action<int>? _call;
    private IDisposable? _client;
    private int _next;
    private int _failed;
    private int _steps;
    private int _lost;

    /// <summary>Whether the jobs are messages, which reach only a subscriber that is connected.</summary>
    public bool IsBroadcast { get; init; }

    public string LastError { get; private set; } = "none";

    /// <summary>Why the program has ended; null while it runs.</summary>
    public string? End { get; private set; }

    public int Acknowledged => Read(() => _acknowledged.Count);

    public int Received => Read(() => _received.Count);

    public int Unanswered => Read(() => _next - _acknowledged.Count - _failed);

    /// <summary>The jobs that a queue has accepted and not yet run, without those already counted as lost.</summary>
    public int Backlog => Read(() => isQueue ? _acknowledged.Except(_received).Count() - _lost : 0);

    private string LogKey => $"{name}:log";

    private string JobsKey => $"{name}:jobs";

    public async Task FillAsync(TestNode node) =>
        await node.AskAsync(["RPUSH", JobsKey, .. Enumerable.Range(0, Jobs).Select(job => $"{job}")]);

    /// <exception cref="MissingDependencyException">A dependency is not installed.</exception>
    public Task StartScriptAsync(string interpreter, string script, string sampleFile, string[] arguments) =>
        StartProgramAsync(interpreter, script, [sampleFile, name, .. arguments], Path.GetDirectoryName(sampleFile)!);

    /// <exception cref="MissingDependencyException">A dependency is not installed.</exception>
    public async Task StartProgramAsync(string interpreter, string script, string[] arguments, string directory)
    {
        (Process process, Task<string> errors) =
            await ApplicationScript.LaunchAsync(interpreter, script, arguments, directory);
        _client = process;
        _call = id =>
        {
            try
            {
                process.StandardInput.WriteLine(id);
            }
            catch (IOException)
            {
                // The script has exited; the reader of its output reports why.
            }
        };
        _ = Task.Run(async () =>
        {
            while (await process.StandardOutput.ReadLineAsync() is { } line)
                Record(line);
            End = await errors;
        });
    }

    /// <summary>StackExchange.Redis has no blocking commands, so both kinds of pop are LPOP.</summary>
    public Task StartStackExchangeAsync(string configuration) => StartInProcessAsync(configuration, CallAsync);

    /// <summary>Each job runs under a lock of its own, which must be free afterwards.</summary>
    public Task StartDistributedLockAsync(string configuration) =>
        StartInProcessAsync(configuration, async (database, id) =>
        {
            RedisDistributedReaderWriterLock jobLock = new($"{name}:{id}", database);
            await using (await jobLock.AcquireWriteLockAsync())
                Record($"! {id}");
            await using (await jobLock.AcquireReadLockAsync(LockLimit))
                return;
        });

    /// <summary>One step of the steady load.</summary>
    public void Step()
    {
        if (!isQueue || ++_steps % QueueSlowdown == 0)
            Call(1);
    }

    /// <summary>Makes the idle callers call at once, so that a fault finds requests in flight.</summary>
    public void Burst() => Call(isQueue ? QueueBurst : Count);

    public async Task<int> LogLengthAsync(TestNode node) => Number((await node.AskAsync("LLEN", LogKey))[1..]);

    /// <summary>Compares the record with the data. No call may be in flight.</summary>
    public async Task<CallCounts> CountAsync(TestNode node)
    {
        using TestClient client = await node.ConnectAsync();
        Reply entries = await client.CallAsync("LRANGE", LogKey, "0", "-1");
        int[] log = [.. entries.Elements.Select(entry => Number(entry.AsString))];
        int popped = Jobs - Number((await client.AskAsync("LLEN", JobsKey))[1..]);
        lock (_lock)
        {
            int received = _received.Distinct().Count();
            int doubled = log.Length - log.Distinct().Count() + _received.Count - received;
            _lost = isQueue
                ? _acknowledged.Except(_received).Count()
                : _acknowledged.Where(id => id % Kinds < WritingKinds).Except(log).Count() + popped - received;
            return new CallCounts(_acknowledged.Count, doubled, _lost, _failed);
        }
    }

    public void Dispose() => _client?.Dispose();

    private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);

    private async Task StartInProcessAsync(string configuration, Func<IDatabase, int, Task> call)
    {
        ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(configuration);
        _client = redis;
        _call = id => _ = Task.Run(async () =>
        {
            try
            {
                await call(redis.GetDatabase(), id);
                Record($"+ {id}");
            }
            catch (Exception exception)
            {
                Record($"- {id} {exception.Message}");
            }
        });
    }

    private void Call(int count)
    {
        lock (_lock)
        {
            for (int i = 0; i < count && Unanswered < Count && (IsBroadcast || Backlog < MaxQueueBacklog); i++)
                _call!(_next++);
        }
    }

    private async Task CallAsync(IDatabase database, int id)
    {
        switch (id % Kinds)
        {
            case 0:
                await database.ListRightPushAsync(LogKey, id);
                break;
            case 1:
                await Task.WhenAll(database.ListRightPushAsync(LogKey, id), database.ListLengthAsync(UnusedKey));
                break;
            case 2:
                ITransaction transaction = database.CreateTransaction();
                Task<long> push = transaction.ListRightPushAsync(LogKey, id);
                await transaction.ExecuteAsync();
                await push;
                break;
            case 3:
                await database.ScriptEvaluateAsync(Push, [LogKey], [id]);
                break;
            default:
                Record($"! {await database.ListLeftPopAsync(JobsKey)}");
                break;
        }
    }

    private void Record(string line)
    {
        if (line.Split(' ', 3) is not [['+' or '-' or '!'], var number, ..]
            || !int.TryParse(number, CultureInfo.InvariantCulture, out int id))
        {
            return; // some print library messages
        }

        lock (_lock)
        {
            if (line[0] == '-')
            {
                _failed++;
                LastError = line;
            }
            else
            {
                (line[0] == '+' ? _acknowledged : _received).Add(id);
            }
        }
    }

    private int Read(Func<int> read)
    {
        lock (_lock)
            return read();
    }
}
