using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>State that the format of Redis 7.0 lacks, on its way to a file or to a replica.</summary>
internal sealed class ExportTests : FreshSimulation
{
    private const string Released =
        "XADD s 1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; XNACK s g FAIL IDS 1 1-0";

    [TestCase("XADD s IDMP producer id * f v", RdbType.StreamListPacks4)]
    [TestCase(Released, RdbType.StreamListPacks5)]
    [TestCase("XADD s * f v", RdbType.StreamListPacks2)]
    [TestCase("HSETEX s EX 900 FIELDS 1 f v", RdbType.HashMetadata)]
    public void AnExport_HasTheOldestEncodingThatKeepsAllState(string lines, RdbType type)
    {
        Cluster[1].Connect().Pipeline(lines.Split("; "));
        Cluster[1].Compact();
        using MemoryStream snapshot = new(Cluster[1].ReadSnapshot()), file = new();

        ExportConverter.Send(snapshot, bytes => file.Write(bytes.Span), CancellationToken.None);

        file.Position = 0;
        Databases loaded = new();
        new RdbReader(file, new DataOptions()).Load(loaded);
        Assert.That(file.ToArray().AsSpan().IndexOf([(byte)type, (byte)1, (byte)'s']), Is.Positive);
        Assert.That(Encoding.Latin1.GetString(file.ToArray()), Does.Not.Contain("raft-stream-supplement"));
        StreamValue? stream = loaded[0].Peek("s"u8).Object as StreamValue;
        Assert.That(stream?.Producers?.All.Count ?? 0, Is.EqualTo(type == RdbType.StreamListPacks4 ? 1 : 0));
        Assert.That(stream?.Groups.Sum(group => group.ReleasedCount) ?? 0, Is.EqualTo(lines == Released ? 1 : 0));
    }

    [TestCase("HSETEX s EX 900 FIELDS 1 f v", true, 1)]
    [TestCase("HSETEX s EX 900 FIELDS 1 f v; HEXPIRE s 800 FIELDS 1 f", false, 1)]
    [TestCase("XADD s IDMP producer id * f v", false, 1)]
    [TestCase(Released, false, 1)]
    [TestCase("HSET h f v; XADD s * f v", false, 0)]
    public void AReplicaThatMayLackSuchState_IsReportedOnce(string lines, bool isBeforeSync, int warnings)
    {
        if (isBeforeSync)
            Cluster[1].Connect().Pipeline(lines.Split("; "));

        using SimulatedClient replica = Cluster[1].Connect();
        replica.PauseReading(); // it gets no RESP
        replica.Send("PSYNC ? -1");
        Cluster.RunFor(1000);
        if (!isBeforeSync)
            Cluster[1].Connect().Pipeline(lines.Split("; "));

        Cluster.RunFor(100);
        Assert.That(Cluster[1].Warnings.Count(line => line.Contains("An older replica", StringComparison.Ordinal)),
            Is.EqualTo(warnings));
    }
}
