using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// What happened in one round, in order: every request with its answer, every fault, and what nodes log. Written to a
/// file when a check fails.
/// </summary>
internal sealed class Journal(long start)
{
    private readonly ConcurrentQueue<(long When, string Line)> _lines = [];

    /// <summary>A clock that all clients share.</summary>
    public static long Now => Stopwatch.GetTimestamp();

    /// <summary>Seconds since the round began.</summary>
    public double Age => Stopwatch.GetElapsedTime(start).TotalSeconds;

    public void Note(string text) => _lines.Enqueue((Now, $"{Text(Now)}             {text}"));

    public void Request(long invoked, string client, RequestOutcome fate, string text) =>
        _lines.Enqueue((invoked, $"{Text(invoked)} {Text(Now)} {client} {fate,-7} {text}"));

    /// <summary>Saves a failed round's history to the artifacts and returns the file's path.</summary>
    public string Save(string name, IEnumerable<string> heading)
    {
        string directory = Environment.GetEnvironmentVariable("CHAOS_OUTPUT")
            ?? Path.Combine(AppContext.BaseDirectory, "artifacts", "chaos");
        Directory.CreateDirectory(directory);
        string path = Path.Combine(directory, $"{name}.txt");
        File.WriteAllLines(path,
            [.. heading, "",
                "began and answered in seconds, client, fate, request and answer; lines without a client are faults and logs",
                "", .. _lines.OrderBy(line => line.When).Select(line => line.Line)]);
        return path;
    }

    private string Text(long moment) =>
        Stopwatch.GetElapsedTime(start, moment).TotalSeconds.ToString("0000.0000", CultureInfo.InvariantCulture);
}
