using Redis.Server.Tests.Chaos.Faults;
using Redis.Server.Tests.Chaos.Workloads;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// Injects faults one after another, sometimes two at once. Every fault occurs once before any is repeated.
/// </summary>
internal sealed class Nemesis(ChaosCluster cluster, Random random, Tally tally)
{
    private readonly Queue<Fault> _next = [];
    private readonly SortedDictionary<string, int> _counts = new(StringComparer.Ordinal);

    /// <summary>How often each fault was injected.</summary>
    public IReadOnlyDictionary<string, int> Counts => _counts;

    /// <summary>The seed alone decides the faults. What a fault draws depends on timing, so it has its own.</summary>
    public async Task RunAsync(Journal journal, int steps)
    {
        for (int step = 0; step < steps; step++)
        {
            await Task.Delay(random.Next(200, 1200));
            Fault first = Draw();
            Fault[] faults = random.Next(3) == 0
                && _next.FirstOrDefault(other => other.Kind != first.Kind) is { } second ? [first, second] : [first];
            TimeSpan duration = TimeSpan.FromMilliseconds(random.Next(300, 4000));
            tally.Fault = string.Join(" and ", faults.Select(fault => fault.Name));
            foreach (Fault fault in faults)
                _counts[fault.Name] = _counts.GetValueOrDefault(fault.Name) + 1;
            await Task.WhenAll(faults.Select(
                fault => fault.RunAsync(new FaultSite(cluster, new Random(random.Next()), journal, duration))));
        }
    }

    private Fault Draw()
    {
        if (_next.Count == 0)
        {
            foreach (Fault fault in Fault.All.OrderBy(_ => random.Next()))
                _next.Enqueue(fault);
        }

        return _next.Dequeue();
    }
}
