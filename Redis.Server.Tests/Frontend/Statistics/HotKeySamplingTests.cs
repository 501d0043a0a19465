using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Statistics;

/// <summary>The option SAMPLE of HOTKEYS START.</summary>
internal sealed class HotKeySamplingTests : FreshSimulation
{
    [Test]
    [LongInGate]
    public void ASampleOfOneInFour_CountsAboutAQuarterOfTheBytes() =>
        Assert.That(CountBytes(ratio: 4) / CountBytes(ratio: 1), Is.InRange(0.1, 0.4));

    private double CountBytes(int ratio)
    {
        using SimulatedClient client = Cluster[1].Connect();
        Assert.That(client.Call($"HOTKEYS START METRICS 1 NET SAMPLE {ratio}"), Is.EqualTo("OK"));
        client.Pipeline([.. Enumerable.Repeat("GET key", 400)]);
        client.Call("HOTKEYS STOP");
        string bytes = client.Call("HOTKEYS GET").Split("total-net-bytes, ")[1].Split(',')[0];
        return double.Parse(bytes, CultureInfo.InvariantCulture);
    }
}
