using System.Diagnostics;
using System.Globalization;
using System.Runtime;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks.EmbeddedBenchmark;

/// <summary>
/// A process with a node, controlled by input lines. "fill" proposes every value once, "load N" starts N proposals per
/// second, and "gap" prints the longest pause in milliseconds and the numbers of completed and failed proposals since
/// the last "gap".
/// </summary>
internal sealed class EmbeddedNode(RaftNode<int> node, int values, int length)
{
    private static readonly TimeSpan Beat = TimeSpan.FromMilliseconds(10);

    private readonly Lock _lock = new();
    private long _lastAnswer;
    private TimeSpan _gap;
    private long _answers;
    private long _failures;
    private volatile int _rate;

    /// <param name="arguments">
    /// Address, members, directory, number of values, their length, election timeout in milliseconds, whether values are
    /// overwritten.
    /// </param>
    public static async Task<int> RunAsync(string[] arguments)
    {
        GCSettings.LatencyMode = GCLatencyMode.SustainedLowLatency; // as docs/embedding.md advises
        int count = int.Parse(arguments[3], CultureInfo.InvariantCulture);
        await using RaftNode<int> node = await RaftNode.StartAsync(new RaftNodeOptions
        {
            Address = arguments[0],
            Members = arguments[1].Split(','),
            Directory = arguments[2],
            Raft = new RaftOptions
            {
                ElectionTimeout = TimeSpan.FromMilliseconds(int.Parse(arguments[5], CultureInfo.InvariantCulture)),
            },
        }, new Values(count, bool.Parse(arguments[6])));
        EmbeddedNode self = new(node, count, int.Parse(arguments[4], CultureInfo.InvariantCulture));
        await node.ReadAsync(static () => 0);
        Console.WriteLine("ready");
        _ = Task.Run(self.ProposeAsync);
        while (await Console.In.ReadLineAsync() is { } line)
            Console.WriteLine(await self.DoAsync(line.Split(' ')));

        return 0;
    }

    private async Task<string> DoAsync(string[] words)
    {
        switch (words)
        {
            case ["fill"]:
                for (int place = 0; place < values; place += 1000)
                {
                    await Task.WhenAll(node.ProposeEach([.. Enumerable.Range(place, Math.Min(1000, values - place))
                        .Select(one => (ReadOnlyMemory<byte>)Values.Replacement(one, length))]));
                }

                return "filled";
            case ["load", var rate]:
                _rate = int.Parse(rate, CultureInfo.InvariantCulture);
                return "loading";
            case ["leads"]:
                return $"{node.IsLeader}";
            case ["gap"]:
                lock (_lock)
                {
                    string said = string.Create(CultureInfo.InvariantCulture,
                        $"{_gap.TotalMilliseconds:0.0} {_answers} {_failures}");
                    (_gap, _answers, _failures) = (default, 0, 0);
                    return said;
                }

            default:
                return "what?";
        }
    }

    private async Task ProposeAsync()
    {
        Random random = new(1);
        double owed = 0;
        long last = Stopwatch.GetTimestamp();
        using PeriodicTimer timer = new(Beat);
        while (await timer.WaitForNextTickAsync())
        {
            long now = Stopwatch.GetTimestamp();
            owed += _rate * Stopwatch.GetElapsedTime(last, now).TotalSeconds;
            last = now;
            int due = (int)owed;
            owed -= due;
            if (due == 0)
                continue;

            foreach (Task<int> one in node.ProposeEach([.. Enumerable.Range(0, due)
                .Select(_ => (ReadOnlyMemory<byte>)Values.Replacement(random.Next(values), length))]))
            {
                _ = one.ContinueWith(Answered, TaskContinuationOptions.ExecuteSynchronously);
            }
        }
    }

    private void Answered(Task<int> proposal)
    {
        long now = Stopwatch.GetTimestamp();
        lock (_lock)
        {
            _failures += proposal.IsCompletedSuccessfully ? 0 : 1;
            _answers++;
            TimeSpan gap = _lastAnswer == 0 ? default : Stopwatch.GetElapsedTime(_lastAnswer, now);
            _gap = gap > _gap ? gap : _gap;
            _lastAnswer = now;
        }
    }
}
