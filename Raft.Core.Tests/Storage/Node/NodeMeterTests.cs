using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The tags of a node's metrics and spans.</summary>
[Category("Threads")]
internal sealed class NodeMeterTests
{
    [Test]
    public async Task GroupsOnOneAddress_DifferInTheirMetricsAndSpans()
    {
        string[] names = [$"{Guid.NewGuid():N}", $"{Guid.NewGuid():N}"];
        ConcurrentQueue<object?> spans = new();
        using Activity request = new Activity("request").Start();
        using ActivityListener traces = new()
        {
            ShouldListenTo = source => source.Name == "Raft.Storage",
            Sample = (ref options) => options.TraceId == request.TraceId
                ? ActivitySamplingResult.AllData : ActivitySamplingResult.None,
            ActivityStopped = call => spans.Enqueue(call.GetTagItem("raft.cluster")),
        };
        ActivitySource.AddActivityListener(traces);
        foreach (string name in names)
        {
            ConcurrentQueue<string> calls = new();
            using MeterListener metrics = ListenToCalls(name, calls);
            await using RaftTestCluster<long> cluster = await StartAsync(name);
            await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
            Assert.That(calls, Does.Contain("proposal True"));
        }

        Assert.That(spans.Distinct(), Is.EqualTo(names));
    }

    [Test]
    public async Task EveryMeasurement_NamesItsGroupAndNode_WithOtherKeysThanItsMeter()
    {
        string name = $"{Guid.NewGuid():N}";
        ConcurrentDictionary<Instrument, KeyValuePair<string, object?>[]> seen = new();
        using MeterListener listener = new();
        listener.InstrumentPublished = (instrument, self) =>
        {
            if (instrument.Meter.Tags?.Any(tag => name.Equals(tag.Value)) == true && seen.TryAdd(instrument, []))
                self.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<int>((instrument, _, tags, _) => seen[instrument] = tags.ToArray());
        listener.SetMeasurementEventCallback<long>((instrument, _, tags, _) => seen[instrument] = tags.ToArray());
        listener.SetMeasurementEventCallback<double>((instrument, _, tags, _) => seen[instrument] = tags.ToArray());
        listener.Start();
        await using RaftTestCluster<long> cluster = await StartAsync(name);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        listener.RecordObservableInstruments();

        Assert.That(seen, Has.Count.EqualTo(10));
        foreach ((Instrument instrument, KeyValuePair<string, object?>[] tags) in seen)
        {
            Assert.That(tags.Select(tag => tag.Value), Has.Member(name).And.Member(cluster[0].Members[0].Address));
            Assert.That(tags.Concat(instrument.Meter.Tags!).Select(tag => tag.Key), Is.Unique);
        }
    }

    [Test]
    public async Task ACall_CountsAsUnanswered_OnlyIfTheClusterGaveNoAnswer()
    {
        string name = $"{Guid.NewGuid():N}";
        await using RaftTestCluster<long> cluster = await StartAsync(name);
        ConcurrentQueue<string> calls = new();
        using MeterListener metrics = ListenToCalls(name, calls);

        await Assert.CatchAsync<ArgumentException>(() => cluster[0].ProposeAsync(new byte[1]));
        await Assert.CatchAsync<FormatException>(() => cluster[0].ReadAsync<int>(() => throw new FormatException()));
        cluster[0].Member.Fail(exception: null);
        await Assert.CatchAsync<RaftUnavailableException>(() => cluster[0].ProposeAsync(TestCounters.Add(1, 1)));

        Assert.That(calls, Is.EqualTo(["proposal True", "read True", "proposal False"]));
    }

    private static Task<RaftTestCluster<long>> StartAsync(string name) =>
        RaftTestCluster.StartAsync(1, _ => new TestCounters(), options => options with { ClusterName = name });

    private static MeterListener ListenToCalls(string cluster, ConcurrentQueue<string> calls)
    {
        MeterListener listener = new()
        {
            InstrumentPublished = (instrument, self) =>
            {
                if (instrument.Name == "raft.call.duration"
                    && instrument.Meter.Tags!.Contains(new KeyValuePair<string, object?>("raft.cluster", cluster)))
                {
                    self.EnableMeasurementEvents(instrument);
                }
            },
        };
        listener.SetMeasurementEventCallback<double>(
            (_, _, tags, _) => calls.Enqueue($"{tags[0].Value} {tags[1].Value}"));
        listener.Start();
        return listener;
    }
}
