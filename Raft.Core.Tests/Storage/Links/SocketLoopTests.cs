using System.Net;
using System.Net.Sockets;
using NUnit.Framework;
using NUnit.Framework.Constraints;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Links;

[Platform("Linux")]
[Category("Threads")]
internal sealed class SocketLoopTests
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(10);

    private Socket _client = null!;
    private SocketTransport _transport = null!;

    [SetUp]
    public async Task ConnectAsync()
    {
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        _client = new Socket(SocketType.Stream, ProtocolType.Tcp);
        Task<Socket> accepted = listener.AcceptAsync();
        await _client.ConnectAsync(listener.LocalEndPoint!);
        _transport = SocketLoop.Register(await accepted);
    }

    [TearDown]
    public void Close()
    {
        _client.Dispose();
        _transport.Close();
    }

    [TestCase("127.0.0.2", 0)]
    [TestCase("::1", 0)]
    [TestCase("::ffff:127.0.0.2", 0)]
    [TestCase("10.0.0.9", 0)] // the listener's own address
    [TestCase(null, 0)] // a Unix socket
    [TestCase("10.0.0.3", 1)]
    [TestCase("::ffff:10.0.0.3", 1)]
    [TestCase("10.0.0.4", 2)]
    [TestCase("10.0.0.5", 3)]
    public void TheConnectionsOfOneMachine_ShareALoop(string? address, int loop) => Assert.That(
        Enumerable.Range(50_000, 4).Select(port => SocketLoop.IndexFor(
            address is null ? null : new IPEndPoint(IPAddress.Parse(address), port),
            IPEndPoint.Parse("10.0.0.9:6379"), loops: 4)),
        Is.All.EqualTo(loop));

    [Test]
    public async Task Bytes_ArriveWithOrWithoutAPendingReceive()
    {
        _client.Send([1]);
        Assert.That(await ReceiveAsync(100), Is.EqualTo(new byte[] { 1 }));
        Task<byte[]> waiting = ReceiveAsync(100);
        Assert.That(waiting.IsCompleted, Is.False);
        _client.Send([2, 3]);
        Assert.That(await waiting, Is.EqualTo(new byte[] { 2, 3 }));
    }

    [Test]
    public async Task BytesBeyondTheBuffer_ArriveWithTheNextReceive()
    {
        _client.Send([1, 2, 3, 4, 5]);
        Assert.That(await ReceiveAsync(2), Is.EqualTo(new byte[] { 1, 2 }));
        Assert.That(await ReceiveAsync(2), Is.EqualTo(new byte[] { 3, 4 }));
        Assert.That(await ReceiveAsync(2), Is.EqualTo(new byte[] { 5 }));
    }

    [Test]
    public async Task EndOfStreamWithTheLastBytes_IsDetected([Values] bool waits)
    {
        Task<byte[]>? waiting = waits ? ReceiveAsync(100) : null;
        _client.Send([1]);
        _client.Shutdown(SocketShutdown.Send);
        Assert.That(await (waiting ?? ReceiveAsync(100)), Is.EqualTo(new byte[] { 1 }));
        Assert.That(await ReceiveAsync(100), Is.Empty);
        Assert.That(await ReceiveAsync(100), Is.Empty);
    }

    [Test]
    public async Task ASlowReceiver_BlocksTheSend()
    {
        byte[] large = new byte[20_000_000];
        new Random(1).NextBytes(large);
        Task sent = _transport.SendAsync(large).AsTask();
        Assert.That(sent.IsCompleted, Is.False);
        byte[] received = new byte[large.Length];
        await using NetworkStream stream = new(_client);
        await stream.ReadExactlyAsync(received).AsTask().WaitAsync(MaxWait);
        await sent.WaitAsync(MaxWait);
        Assert.That(received.AsSpan().SequenceEqual(large));
    }

    [Test]
    public void AClosedTransport_CompletesPendingOperations()
    {
        Task<byte[]> receiving = ReceiveAsync(100);
        Task sending = _transport.SendAsync(new byte[20_000_000]).AsTask();
        _transport.Close();
        Assert.That(async () => await receiving, Fails<ObjectDisposedException>());
        Assert.That(async () => await sending.WaitAsync(MaxWait), Fails<ObjectDisposedException>());
    }

    [Test]
    public async Task AShutDownTransport_ReadsEndOfStream()
    {
        Task<byte[]> receiving = ReceiveAsync(100);
        _transport.Shutdown();
        Assert.That(await receiving, Is.Empty);
    }

    [Test]
    public async Task ATransportThatHasEndedItsOutput_StillReceives()
    {
        Task<byte[]> receiving = ReceiveAsync(100);
        _transport.ShutdownSend();
        Assert.That(await _client.ReceiveAsync(new byte[1]).WaitAsync(MaxWait), Is.Zero);
        _client.Send([1]);
        Assert.That(await receiving, Is.EqualTo(new byte[] { 1 }));
    }

    [Test]
    public void SendingToAClosedPeer_Fails()
    {
        _client.LingerState = new LingerOption(true, 0);
        _client.Dispose();
        Assert.That(async () =>
        {
            for (int i = 0; i < 100; i++)
                await _transport.SendAsync(new byte[100_000]);
        }, Fails<SocketException>());
    }

    [Test]
    public async Task NewConnectionsOfOneLoop_AreServedInAcceptOrder_WheneverTheirDataArrives()
    {
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        using ManualResetEventSlim allCame = new();
        List<int> order = [];
        TaskCompletionSource both = new();
        Socket[] clients = [.. Enumerable.Range(0, 4).Select(_ => new Socket(SocketType.Stream, ProtocolType.Tcp))];
        Action<Transport>[] begins =
        [
            _ => allCame.Wait(MaxWait), // the others are reported in one batch
            _ => clients[3].Send([3]), // after the previous connection, but before the loop starts serving that one
            transport => _ = TakeAsync(transport),
            transport => _ = TakeAsync(transport),
        ];
        SocketLoop loop = SocketLoop.Next;
        for (int i = 0; i < clients.Length; i++)
        {
            await clients[i].ConnectAsync(listener.LocalEndPoint!);
            if (i == 2)
                clients[i].Send([2]);
            loop.Accept(await listener.AcceptAsync(), begins[i]);
        }

        allCame.Set();
        await both.Task.WaitAsync(MaxWait);
        Assert.That(order, Is.EqualTo(new[] { 2, 3 }));
        foreach (Socket client in clients)
            client.Dispose();

        async Task TakeAsync(Transport transport)
        {
            byte[] first = new byte[1];
            await ((SocketTransport)transport).ReceiveAsync(first).ConfigureAwait(false);
            order.Add(first[0]);
            if (order.Count == 2)
                both.SetResult();
            transport.Close();
        }
    }

    [Test]
    public async Task DeferredWork_RunsOnceAtTheEndOfTheIteration()
    {
        Turn turn = new();
        Assert.That(SocketLoop.TryDefer(turn), Is.False, "on a thread that serves no sockets");

        Task<int> inTurn = PutOffTwiceWhenReceivedAsync(turn);
        _client.Send([1]);
        Assert.That(await inTurn.WaitAsync(MaxWait), Is.Zero, "done within the turn");
        Assert.That(() => turn.Ends, Is.EqualTo(1).After(20_000, 1));
    }

    /// <summary>
    /// The continuation runs within the loop's iteration. A long iteration, as on a busy machine, refuses to defer
    /// work.
    /// </summary>
    private async Task<int> PutOffTwiceWhenReceivedAsync(Turn turn)
    {
        await _transport.ReceiveAsync(new byte[100]).ConfigureAwait(false);
        int putOff = 0;
        while (putOff < 2)
            putOff += SocketLoop.TryDefer(turn) ? 1 : 0;
        return turn.Ends;
    }

    /// <summary>With RAFT_EPOLL=0, the runtime's stream wraps the errors of its socket.</summary>
    private InstanceOfTypeConstraint<TException> Fails<TException>()
        where TException : Exception => _transport is EpollTransport
        ? Throws.InstanceOf<TException>() : Throws.InstanceOf<IOException>().Or.InstanceOf<TException>();

    private async Task<byte[]> ReceiveAsync(int room)
    {
        byte[] buffer = new byte[room];
        int received = await _transport.ReceiveAsync(buffer).AsTask().WaitAsync(MaxWait);
        return buffer[..received];
    }

    private sealed class Turn : IDeferredWork
    {
        private int _ends;

        public int Ends => Volatile.Read(ref _ends);

        public void RunDeferred() => Interlocked.Increment(ref _ends);
    }
}
