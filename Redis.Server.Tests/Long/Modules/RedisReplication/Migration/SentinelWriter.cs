using System.Collections.Concurrent;
using System.Diagnostics;
using NUnit.Framework;
using Redis.Server.Tests.Applications;
using StackExchange.Redis;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>
/// An application that knows only the old Sentinels. It appends one number after another to the list of its name.
/// </summary>
internal sealed class SentinelWriter : IDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(40);

    private readonly ConcurrentQueue<(int Number, long At)> _acknowledged = [];
    private readonly IDisposable _client;
    private readonly ConcurrentQueue<string> _failures = [];
    private volatile bool _isDisposed;

    private SentinelWriter(string name, IDisposable client, Func<int, Task> write)
    {
        Name = name;
        _client = client;
        _ = Task.Run(() => WriteAsync(write));
    }

    public string Name { get; }

    /// <summary>The errors that the library has passed to the application.</summary>
    public IEnumerable<string> Failures => _failures;

    public TimeSpan LongestPause
    {
        get
        {
            long[] times = [.. _acknowledged.Select(write => write.At)];
            return times.Zip(times.Skip(1), Stopwatch.GetElapsedTime).Max();
        }
    }

    public static async Task<SentinelWriter> StartScriptAsync(
        string name, string interpreter, string script, OldDeployment old)
    {
        string ports = string.Join(',', old.Sentinels.Select(sentinel => sentinel.Port));
        string[] secrets = old.Authority is null ? []
            : [old.Authority.CaFile, OldDeployment.Password, OldDeployment.SentinelPassword];
        (Process process, _) = await ApplicationScript.LaunchAsync(interpreter, script, [ports, .. secrets]);
        return new(name, process, async number =>
        {
            await process.StandardInput.WriteLineAsync($"{number}");
            string? answer = await process.StandardOutput.ReadLineAsync();
            if (answer != $"+ {number}")
                throw new IOException(answer);
        });
    }

    public static async Task<SentinelWriter> StartStackExchangeAsync(OldDeployment old)
    {
        const string name = "StackExchange.Redis";
        ConfigurationOptions options = ConfigurationOptions.Parse(
            $"{string.Join(',', old.Sentinels.Select(sentinel => sentinel.Address))},serviceName={OldDeployment.Name}");
        if (old.Authority is { } authority)
        {
            (options.Ssl, options.SslHost) = (true, "localhost");
            (options.Password, options.SentinelPassword) = (OldDeployment.Password, OldDeployment.SentinelPassword);
            options.TrustIssuer(authority.CaFile);
        }

        ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(options);
        return new(name, redis, number => redis.GetDatabase().ListRightPushAsync(name, number));
    }

    /// <summary>Waits until a write that began after this call is acknowledged.</summary>
    public async Task ProgressAsync()
    {
        int wanted = _acknowledged.Count + 2;
        try
        {
            await Eventually.TrueAsync($"{Name} to write", () => Task.FromResult(_acknowledged.Count >= wanted));
        }
        catch (TimeoutException exception)
        {
            Assert.Fail($"{exception.Message} Its last failure: {_failures.LastOrDefault()}");
        }
    }

    /// <summary>Asserts that a master has every acknowledged write, including some from after this call.</summary>
    public async Task AssertHeldByAsync(TestClient master)
    {
        await ProgressAsync();
        string[] acknowledged = [.. _acknowledged.Select(write => $"{write.Number}")];
        Reply list = await master.CallAsync("LRANGE", Name, "0", "-1");
        Assert.That(acknowledged.Except(list.Elements.Select(item => item.AsString)), Is.Empty, $"lost by {Name}");
        await TestContext.Out.WriteLineAsync(
            $"{Name}: {acknowledged.Length} writes, none lost, longest pause {LongestPause.TotalSeconds:0.00} s");
    }

    public void Dispose()
    {
        _isDisposed = true;
        _client.Dispose();
    }

    private async Task WriteAsync(Func<int, Task> write)
    {
        for (int number = 0; !_isDisposed; number++)
        {
            try
            {
                await write(number);
                _acknowledged.Enqueue((number, Stopwatch.GetTimestamp()));
            }
            catch (Exception exception)
            {
                _failures.Enqueue(exception.Message);
            }

            await Task.Delay(Pace);
        }
    }
}
