using System.Diagnostics;
using System.Globalization;

namespace Redis.Server.Tests.Harness;

/// <summary>Polls for a condition that depends on other processes, with a timeout.</summary>
internal static class Eventually
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(15);

    /// <summary>
    /// Generous, because the machine may be busy; only a failing test waits this long. TEST_TIMEOUT overrides it, in
    /// seconds, for long runs on a shared machine.
    /// </summary>
    public static TimeSpan Limit { get; } = TimeSpan.FromSeconds(
        int.Parse(Environment.GetEnvironmentVariable("TEST_TIMEOUT") ?? "30", CultureInfo.InvariantCulture));

    /// <summary>Polls until the result is not null.</summary>
    public static async Task<T> GetAsync<T>(string what, Func<Task<T?>> ask, TimeSpan? limit = null)
        where T : class
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            if (await ask() is { } answer)
                return answer;
            if (Stopwatch.GetElapsedTime(start) > (limit ?? Limit))
                throw new TimeoutException($"Waited {(limit ?? Limit).TotalSeconds} s for {what}.");
            await Task.Delay(Pause);
        }
    }

    /// <summary>Polls until the condition is true.</summary>
    public static Task TrueAsync(string what, Func<Task<bool>> condition, TimeSpan? limit = null) =>
        GetAsync(what, async () => await condition() ? "yes" : null, limit);
}
