using System.IO.Pipelines;
using System.Net;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>What a node promises to an application's transport.</summary>
[Category("Threads")]
public sealed class RaftTransportTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    public enum Ending
    {
        NoNode,
        Cancelled,
        NodeStops,
        PeerCloses,
        PipeFails,
        OtherProtocol,
    }

    [Test]
    public async Task AcceptAsync_SucceedsAndCompletesThePipe([Values] Ending ending)
    {
        Switchboard transport = new([]);
        await using RaftNode<long>? node = ending == Ending.NoNode ? null : await StartAsync("a:1", transport);
        using CancellationTokenSource cancellation = new();
        (MemoryTransport peer, MemoryTransport accepted) = MemoryTransport.CreatePair();
        Task serving = transport.AcceptAsync(accepted, cancellation.Token);
        await (ending switch
        {
            Ending.Cancelled => cancellation.CancelAsync(),
            Ending.NodeStops => node!.DisposeAsync().AsTask(),
            Ending.PeerCloses => peer.Output.CompleteAsync().AsTask(),
            Ending.PipeFails => peer.Output.CompleteAsync(new InvalidDataException("of the application")).AsTask(),
            Ending.OtherProtocol => peer.Output.WriteAsync("GET / HTTP/1.1\r\n\r\n"u8.ToArray()).AsTask(),
            _ => Task.CompletedTask,
        });

        await serving.WaitAsync(Limit);
        Assert.That(peer.Input.TryRead(out ReadResult end) && end.IsCompleted, "the node's output is completed");
        Assert.That(() => accepted.Input.TryRead(out _), Throws.InvalidOperationException, "and its input");
    }

    [Test]
    public async Task ATransport_ServesOneNodeAtATime()
    {
        Switchboard transport = new([]);
        await using (RaftNode<long> first = await StartAsync("a:1", transport))
        {
            Assert.That(() => StartAsync("b:1", transport),
                Throws.InvalidOperationException.With.Message.Contains("its own instance"));
            Assert.That(transport.IsListening, "the refused node leaves the first one attached");
        }

        await using RaftNode<long> second = await StartAsync("b:1", transport);
        Assert.That(await second.ProposeAsync(TestCounters.Add(1, 2)), Is.EqualTo(2));
    }

    [Test]
    public void TcpOptions_AreRefused() => Assert.That(
        () => RaftNode.StartAsync(
            Options("a:1", new Switchboard([])) with { Listen = new(IPAddress.Loopback, 1) }, new TestCounters()),
        Throws.ArgumentException.With.Message.Contains("apply only to TCP"));

    [Test]
    [Category("Long")]
    public async Task LargeEntries_PassPipesWithBackpressureAfterFailedAttempts()
    {
        Dictionary<string, RaftTransport> all = [];
        string[] members = ["a:1", "b:1"];
        foreach (string address in members)
            all[address] = new Switchboard(all) { FailuresLeft = 2 };

        TestCounters[] counters = [new(), new()];
        await using RaftNode<long> one =
            await RaftNode.StartAsync(Options("a:1", all["a:1"]) with { Members = members }, counters[0]);
        await using RaftNode<long> other =
            await RaftNode.StartAsync(Options("b:1", all["b:1"]) with { Members = members }, counters[1]);
        byte[] large = [.. TestCounters.Add(1, 5), .. new byte[6 * 1024 * 1024]];
        Assert.That(await one.ProposeAsync(large), Is.EqualTo(5));
        Assert.That(await other.ProposeAsync(large), Is.EqualTo(10));
        Assert.That(await one.ReadAsync(() => counters[0][1]), Is.EqualTo(10));
    }

    private static Task<RaftNode<long>> StartAsync(string address, RaftTransport transport) =>
        RaftNode.StartAsync(Options(address, transport), new TestCounters());

    // The long election timeout keeps the handshake's own timeout from ending a connection.
    private static RaftNodeOptions Options(string address, RaftTransport transport) => new()
    {
        Directory = "/raft",
        Disk = new MemoryDisk(),
        Address = address,
        Transport = transport,
        Timeout = Limit,
        Raft = new RaftOptions { ElectionTimeout = Limit },
    };

    private sealed class Switchboard(Dictionary<string, RaftTransport> all) : RaftTransport
    {
        public int FailuresLeft { get; set; }

        public override ValueTask<IDuplexPipe> ConnectAsync(string address, CancellationToken cancellationToken)
        {
            if (FailuresLeft-- > 0)
                throw new InvalidDataException("of the application");

            (Pipe there, Pipe back) = (new Pipe(), new Pipe());
            _ = all[address].AcceptAsync(new MemoryTransport(there.Reader, back.Writer), CancellationToken.None);
            return new(new MemoryTransport(back.Reader, there.Writer));
        }
    }
}
