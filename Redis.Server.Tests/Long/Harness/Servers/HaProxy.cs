using System.Diagnostics;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>HAProxy with docs/deploy/haproxy.cfg, in front of three nodes.</summary>
internal sealed class HaProxy(Process process, int port) : IDisposable
{
    private const string Name = "haproxy";

    public int Port => port;

    public static async Task<HaProxy> StartAsync(TestCluster cluster, string balance = "leastconn")
    {
        if (InstalledProgram.Find(Name) is null)
            Assert.Ignore($"{Name} is not installed.");
        int port = LoopbackPorts.Next();
        string text = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", $"{Name}.cfg"));
        for (int i = 1; i <= 3; i++)
            text = Replace(text, $"10.0.0.{i}:6379", cluster.Nodes[i - 1].Address);
        text = Replace(text, "balance leastconn", $"balance {balance}");
        string file = Path.Combine(cluster.Root, $"{Name}.cfg");
        await File.WriteAllTextAsync(file, Replace(text, "bind :6379", $"bind 127.0.0.1:{port}"));
        HaProxy balancer = new(ExternalProcess.Start(new(Name, ["-db", "-q", "-f", file])), port);
        try
        {
            await Eventually.TrueAsync($"{Name} to answer", balancer.AnswersAsync);
            return balancer;
        }
        catch
        {
            balancer.Dispose();
            throw;
        }
    }

    public void Dispose() => process.Dispose();

    private static string Replace(string text, string part, string replacement)
    {
        Assert.That(text, Does.Contain(part));
        return text.Replace(part, replacement, StringComparison.Ordinal);
    }

    private async Task<bool> AnswersAsync()
    {
        try
        {
            using TestClient client = await TestClient.ConnectAsync(port);
            return await client.AskAsync("PING") == "+PONG";
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            return false;
        }
    }
}
