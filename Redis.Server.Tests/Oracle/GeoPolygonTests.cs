using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Oracle;

/// <summary>BYPOLYGON finds what Valkey 9 finds, in the same order, so that a cluster can follow one.</summary>
[TestFixture]
internal sealed class GeoPolygonTests
{
    private static readonly string[] Refused =
    [
        "BYPOLYGON 2 0 0 0 5 ASC ASC", "BYPOLYGON 4 0 0 0 5 5 5", "BYPOLYGON x 0 0 0 5 5 5",
        "BYPOLYGON 3 0 0 0 5 5 500",
        "FROMLONLAT 1 1 BYPOLYGON 3 0 0 0 5 5 5", "BYPOLYGON 3 0 0 0 5 5 5 BYRADIUS 1 m",
        "BYPOLYGON 3 0 0 0 5 5 5 FROMMEMBER m1",
    ];

    [Test]
    [Category("Long")]
    public async Task RandomPolygons_FindWhatValkeyFinds()
    {
        Random random = new(48);
        string Point(double size) => FormattableString.Invariant(
            $"{10 + ((random.NextDouble() - 0.5) * size):0.#####} {20 + ((random.NextDouble() - 0.5) * size):0.#####}");
        string Polygon(int vertices, double size) =>
            $"BYPOLYGON {vertices} {string.Join(' ', Enumerable.Range(0, vertices).Select(_ => Point(size)))}";
        double[] sizes = [0.1, 5, 100];
        List<string> lines = [.. Enumerable.Range(0, 300).Select(i => $"GEOADD g {Point(sizes[i % 3])} m{i}")];
        for (int i = 0; i < 60; i++)
        {
            string polygon = Polygon(3 + (i % 5), sizes[i % 3]);
            lines.AddRange(
            [
                $"GEOSEARCH g {polygon} WITHDIST", $"GEOSEARCH g {polygon} COUNT 3 DESC",
                $"GEOSEARCHSTORE d g {polygon} COUNT 5 ANY", "ZRANGE d 0 -1",
            ]);
        }

        Request[] requests = [.. lines.Concat(Refused.Select(rest => $"GEOSEARCH g {rest}")).Select(Request.Parse)];
        using RealRedis valkey = await RealRedis.StartAsync(RealRedis.Valkey, ClientProfile.Plain);
        using TestClient client = await valkey.ConnectAsync();
        using LocalExecutor local = new();
        Reply[] theirs = await client.PipelineAsync(requests);
        Assert.That(theirs.Count(reply => reply.Elements.Length > 0), Is.GreaterThan(100));
        foreach ((Request request, Reply reply) in requests.Zip(theirs))
            Assert.That(ReplyText.Of(local.Run(request)), Is.EqualTo(ReplyText.Of(reply)), request.ToString());
    }

    [Test]
    public void OlderGroups_RefuseIt()
    {
        using LocalExecutor local = new() { Version = GroupVersion.Redis88Details - 1 };
        Assert.That(local.Run(Request.Parse("GEOSEARCHSTORE d g BYPOLYGON 3 0 0 0 5 5 5")).AsString,
            Is.EqualTo("ERR syntax error"));
    }
}
