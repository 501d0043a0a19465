using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Proxy;

/// <summary>The generated commands get the replies of Redis 8.8 through a real proxy and node, too.</summary>
internal sealed class ProxyDifferentialTests
{
    private const int Sequences = 20;
    private const int Length = 60;

    private TestCluster _cluster = null!;
    private ServerProcess _proxy = null!;
    private int _port;

    private static IReadOnlyList<CommandFamily> Families => AllFamilies.List;

    [OneTimeSetUp]
    public async Task StartAsync()
    {
        _cluster = await TestCluster.FormAsync(1);
        _port = LoopbackPorts.Next();
        _proxy = ServerProcess.Start("proxy", _cluster.Nodes[0].Address, "--port", $"{_port}");
        await _proxy.PrintedAsync("Using");
    }

    [OneTimeTearDown]
    public void Stop()
    {
        _proxy.Dispose();
        _cluster.Dispose();
    }

    [TestCaseSource(nameof(Families))]
    public void AFamily_AnswersAsRedis(CommandFamily family)
    {
        ReferenceRedis redis = ReferenceRedis.Live(OracleRelease.Redis88);
        ReplyTable rules = new([family]);
        IEnumerable<Request[]> sequences =
            Gen.ArrayOf(family.Requests, Length).Sample(TestScale.Of(Sequences), new Rnd(20_260_101UL), size: 100);
        foreach ((int run, Request[] sequence) in sequences.Index())
        {
            int version = 2 + run % 2;
            long start = redis.TimeOf(sequence);
            using OracleConnection proxy = new(_port, version);
            proxy.Run([new Request("FLUSHALL")]);

            // A node may cache the estimate of a PFCOUNT only after the writes that are pipelined behind it.
            int pipeline = sequence.Any(request => request.Name == "pfcount") ? 1 : Length;
            List<Reply> ours = [.. sequence.Chunk(pipeline).SelectMany(proxy.Run)];
            Request[] reads = [.. Dataset.Read(request => proxy.Run([request])[0])];
            ours.AddRange(proxy.Run(reads));

            Reply[] theirs = redis.Run(sequence, version, reads);
            rules.Delay = redis.EndOf(sequence, version) - start;
            foreach ((int i, Request request) in sequence.Concat(reads).Index())
            {
                Assert.That(rules.AreAlike(request, ours[i], theirs[i]),
                    () => Comparison.Describe(sequence, version, request, ours[i], theirs[i]));
            }
        }
    }
}
