using System.Diagnostics;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// CLUSTER replies have the form of those of a redis-server in cluster mode, to the last byte: clients parse them.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed partial class ClusterReplyTests() : SharedCluster(1)
{
    private static readonly string[] Questions =
    [
        "NODES", "SLOTS", "SHARDS", "MYID", "KEYSLOT a", "KEYSLOT", "NONSENSE",
        "COUNTKEYSINSLOT 1", "COUNTKEYSINSLOT x", "COUNTKEYSINSLOT 16384",
        "GETKEYSINSLOT 1 1", "GETKEYSINSLOT x 1", "GETKEYSINSLOT 1 x", "GETKEYSINSLOT 1 -1", "GETKEYSINSLOT 16384 1",
    ];

    private readonly string _directory = Directory.CreateTempSubdirectory("redis-cluster").FullName;
    private Process? _redis;
    private int _port;

    [OneTimeSetUp]
    public async Task StartRedisAsync()
    {
        string program = await RealRedis.RequireOnPathAsync();
        _port = LoopbackPorts.Next();
        _redis = ExternalProcess.Start(new ProcessStartInfo(program, [
            "--port", $"{_port}", "--bind", "127.0.0.1", "--dir", _directory, "--save", "", "--logfile", "redis.log",
            "--cluster-enabled", "yes", "--cluster-port", $"{LoopbackPorts.Next()}",
            "--cluster-announce-ip", "127.0.0.1"]));
        await Eventually.TrueAsync("redis-server to have all slots", async () =>
        {
            try
            {
                using TestClient client = await TestClient.ConnectAsync(_port);
                await client.CallAsync("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
                string info = await client.AskAsync("CLUSTER", "INFO");
                return info.Contains("cluster_state:ok", StringComparison.Ordinal);
            }
            catch (System.Net.Sockets.SocketException)
            {
                return false;
            }
        });
    }

    [OneTimeTearDown]
    public void StopRedis()
    {
        _redis?.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [TestCase("2")]
    [TestCase("3")]
    public async Task Replies_HaveTheFormOfRedis(string protocol)
    {
        using TestClient ours = await Cluster.Nodes[0].ConnectAsync();
        using TestClient theirs = await TestClient.ConnectAsync(_port);
        await ours.CallAsync("HELLO", protocol);
        await theirs.CallAsync("HELLO", protocol);
        foreach (string question in Questions)
        {
            string[] words = ["CLUSTER", .. question.Split(' ')];
            Assert.That(Form(await ours.CallAsync(words)), Is.EqualTo(Form(await theirs.CallAsync(words))), question);
        }
    }

    [Test]
    public async Task Info_HasNoFieldThatRedisLacks()
    {
        using TestClient ours = await Cluster.Nodes[0].ConnectAsync();
        using TestClient theirs = await TestClient.ConnectAsync(_port);
        string[] known = Fields(await theirs.CallAsync("CLUSTER", "INFO"));
        Assert.That(Fields(await ours.CallAsync("CLUSTER", "INFO")), Is.SubsetOf(known));

        // Splits at LF only, so that an extra or missing CR is detected.
        static string[] Fields(Reply info) => Digits().Replace(info.AsString, "0").Split('\n');
    }

    private static string Form(Reply reply) => Digits().Replace(Names().Replace(ReplyText.Of(reply), "<name>"), "0");

    [GeneratedRegex("[0-9a-f]{40}")]
    private static partial Regex Names();

    [GeneratedRegex("[0-9]+")]
    private static partial Regex Digits();
}
