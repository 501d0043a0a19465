using System.Net;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Settings that cannot work are refused at the start, and defaults hold.</summary>
public sealed class NodeOptionsTests
{
    private static readonly RaftNodeOptions Good = new() { Directory = "/raft", Address = "node:1" };

    private static readonly Dictionary<string, RaftNodeOptions> Wrong = new()
    {
        ["HeartbeatInterval"] = Good with { Raft = new() { HeartbeatInterval = TimeSpan.FromSeconds(1) } },
        ["ElectionTimeout"] = Good with { Raft = new() { ElectionTimeout = TimeSpan.MaxValue } },
        ["TransferTimeout"] = Good with { Raft = new() { TransferTimeout = TimeSpan.MaxValue } },
        ["Priority"] = Good with { Raft = new() { Priority = 200 } },
        ["MaxAppendsInFlight"] = Good with { Raft = new() { MaxAppendsInFlight = 0 } },
        ["MaxUnappliedBytes"] = Good with { Raft = new() { MaxUnappliedBytes = 0 } },
        ["Timeout"] = Good with { Timeout = TimeSpan.MaxValue },
        ["Raft"] = Good with { Raft = null! },
        ["Members"] = Good with { Members = ["node:1", " other:1"] },
        ["TimeProvider"] = Good with { TimeProvider = null! },
        ["ClusterName"] = Good with { ClusterName = new string('x', 256) },
    };

    private static IEnumerable<string> WrongSettings => Wrong.Keys;

    [TestCaseSource(nameof(WrongSettings))]
    [Category("Threads")]
    public void AnInvalidOption_IsNamedInTheError(string setting) => Assert.That(
        () => RaftNode.StartAsync(Wrong[setting] with { Disk = new MemoryDisk() }, new TestCounters()),
        Throws.InstanceOf<ArgumentException>().With.Message.Contains(setting));

    [Test]
    [Category("Threads")]
    public void AWildcardAddress_IsRefusedWithAdvice([Values("0.0.0.0:7", "[::]:7", "*:7", "+:7")] string address)
    {
        RaftNodeOptions options = Good with { Address = address, Disk = new MemoryDisk() };
        Assert.That(() => RaftNode.StartAsync(options), Throws.ArgumentException.With.Message.Contains("set Listen"));
        Assert.That((options with { Listen = new IPEndPoint(IPAddress.Loopback, 7) }).Validate, Throws.Nothing);
        Assert.That((options with { Transport = new MemoryNetwork().At(address) }).Validate, Throws.Nothing);
    }

    [Test]
    public void CustomRaftOptions_KeepTheDefaultsOfUnsetLimits()
    {
        Assert.That((Good with { Raft = new RaftOptions() }).Raft, Is.EqualTo(Good.Raft));
        RaftOptions raft = (Good with { Raft = new RaftOptions { MaxEntryBytes = 1L << 30 } }).Raft;
        Assert.That((raft.MaxEntryBytes, raft.MaxUncommittedBytes), Is.EqualTo((1L << 30, 64L << 20)));
    }

    [TestCase("web1", "127.0.1.1", true)]
    [TestCase("WEB1.example.org", "127.0.0.1", true)]
    [TestCase("alias", "127.0.1.1", true)]
    [TestCase("web1", "10.0.0.5", false)]
    [TestCase("localhost", "127.0.0.1", false)]
    [TestCase("node2.test", "127.0.0.2", false)]
    [TestCase("127.0.1.1", "127.0.1.1", false)]
    public void ANode_ListensEverywhere_OnlyIfItsMachineNameResolvesToLoopback(
        string host, string resolved, bool isEverywhere) => Assert.That(
        TcpNodeTransport.ListenAddress(host, [IPAddress.Parse(resolved)], machineName: "web1"),
        isEverywhere ? Is.AnyOf(IPAddress.Any, IPAddress.IPv6Any) : Is.EqualTo(IPAddress.Parse(resolved)));
}
