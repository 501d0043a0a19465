using System.Diagnostics.Metrics;
using NUnit.Framework;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The JIT warm-up must run to completion and have no visible effects.</summary>
[TestFixture]
[Category("Threads")]
internal sealed class JitWarmUpTests
{
    [Test]
    [CancelAfter(20_000)]
    public async Task WarmUp_IncludesAFailoverAndRecordsNoMetrics(CancellationToken limit)
    {
        List<string> measured = [];
        using MeterListener listener = new()
        {
            InstrumentPublished = (instrument, _) =>
            {
                if (instrument.Meter.Name == "Raft.Storage" && instrument.Meter.Tags!.Any(tag => tag.Value is "node0:1"))
                    measured.Add(instrument.Name);
            }
        };
        listener.Start();

        await JitWarmUp<Guid>.RunAsync().WaitAsync(limit);

        Assert.That(measured, Is.Empty);
    }
}
