using System.IO.Pipelines;
using System.Text;
using NUnit.Framework;
using Raft.Storage.Links;
using Raft.Storage.Testing;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Tests.Frontend.Peers;

/// <summary>The dialling side of the handshake, against a peer with scripted replies.</summary>
[Category("Threads")]
internal sealed class PeerHandshakeTests
{
    [TestCase("+OK 14\r\n")]
    [TestCase("+OK")]
    public async Task AFragmentedReply_IsReassembled(string answer)
    {
        ScriptedTransport transport = new(answer, answer.EndsWith('\n') ? "" : " 14\r\n");
        Assert.That(await DialAsync(transport), Is.EqualTo(14));
        Assert.That(transport.Sent, Does.StartWith("*6\r\n$9\r\nraft.peer\r\n"));
    }

    [TestCase("+OK 99\r\n", "upgrade one release at a time")]
    [TestCase("+OK 0\r\n", "upgrade one release at a time")]
    [TestCase("+OK 13\r\n", "0.15.0 first, or stop all nodes")]
    [TestCase("+OK\r\n", "upgrade one release at a time", TestName = "A redis-server that says OK is no node")]
    [TestCase("-ERR peer protocol 1 is not spoken here any more, only 2 to 3: upgrade one release at a time\r\n",
        "only 2 to 3")]
    [TestCase("-NOAUTH Authentication required.\r\n", "NOAUTH")]
    [TestCase("", "closed during the handshake")]
    public async Task ARefusal_SaysWhy(string answer, string reason) =>
        Assert.That((await FailureAsync(answer))?.Message, Does.Contain(reason));

    [Test]
    public async Task ARemovedNode_LearnsIt() =>
        Assert.That(await FailureAsync("-ERR removed from the cluster: it goes on without node 2\r\n"),
            Is.TypeOf<NodeRemovedException>());

    /// <summary>The peer's kernel still accepts and acknowledges data, so only a local timeout ends the wait.</summary>
    [Test]
    public async Task AHungPeer_TimesOut()
    {
        PipeTransport silent = new(MemoryTransport.CreatePair().Near);
        Task<int> dialling = DialAsync(silent, TimeSpan.FromMilliseconds(20));
        Assert.That(await dialling.EndsWithinAsync(TimeSpan.FromSeconds(20)), Is.True);
        Assert.That(async () => await dialling,
            Throws.InstanceOf<IOException>().With.Message.EqualTo("no answer within 20 ms"));
    }

    [Test]
    public async Task AnUpgradedGroup_RelaysWithAnOlderOne_ButRefusesAnOlderMember()
    {
        const int version = GroupVersion.OldestPeer;
        PeerIdentity identity = new(new string('c', 32), PeerHandshake.OtherGroup, "127.0.0.1:1", Login: null,
            TimeSpan.FromSeconds(20), GroupVersion.Newest);
        ScriptedTransport older = new($"+OK {version}\r\n");
        Assert.That(await PeerHandshake.DialAsync(older, identity, 0, PeerPurpose.Relay), Is.EqualTo(version));

        using Simulation.SimulatedCluster cluster = Simulation.SimulatedCluster.Start();
        string start = $"RAFT.PEER {version} {cluster[1].Server.Host.Self.ClusterId}";
        Assert.That(cluster[1].Call($"{start} 0 0 10.0.1.1:6379 PROXY"), Is.EqualTo($"OK {version}"));
        Assert.That(cluster[1].Call($"{start} 2 1 10.0.0.2:6379"), Does.Contain("not spoken here"));
    }

    [TestCase("2 1 10.0.0.2:6379")]
    [TestCase("0 0 10.0.1.1:6379 PROXY")]
    public void ANodeBelowTheOldestPeer_IsToldTheStep(string sender)
    {
        using Simulation.SimulatedCluster cluster = Simulation.SimulatedCluster.Start();

        Assert.That(cluster[1].Call($"RAFT.PEER 13 {cluster[1].Server.Host.Self.ClusterId} {sender}"),
            Does.StartWith("-ERR peer protocol 13").And.Contain("upgrade to release 0.15.0 first, or stop all nodes"));
    }

    private static async Task<IOException?> FailureAsync(string answer)
    {
        try
        {
            await DialAsync(new ScriptedTransport(answer));
            return null;
        }
        catch (IOException exception)
        {
            return exception;
        }
    }

    private static Task<int> DialAsync(Transport transport, TimeSpan? maxWait = null)
    {
        PeerIdentity identity = new(new string('c', 32), 2, "127.0.0.1:1", Login: null,
            maxWait ?? TimeSpan.FromSeconds(20), GroupVersion.Oldest);
        return PeerHandshake.DialAsync(transport, identity, 1, PeerPurpose.Raft);
    }

    /// <summary>Receives one answer per read, and then the end of the stream.</summary>
    private sealed class ScriptedTransport(params string[] answers) : Transport
    {
        private readonly Queue<string> _answers = new(answers);

        public string Sent { get; private set; } = "";

        public override PipeReader Input => field ??= CreateInput(Stream);

        public override PipeWriter Output => field ??= CreateOutput(Stream);

        private DelegateStream Stream => new((buffer, _) => Receive(buffer), (bytes, _) => Send(bytes));

        public override void Shutdown() => Close();

        public override void Close()
        {
        }

        private ValueTask<int> Receive(Memory<byte> buffer) => ValueTask.FromResult(
            !buffer.IsEmpty && _answers.TryDequeue(out string? answer)
                ? Encoding.ASCII.GetBytes(answer, buffer.Span) : 0);

        private ValueTask Send(ReadOnlyMemory<byte> bytes)
        {
            Sent += Encoding.ASCII.GetString(bytes.Span);
            return ValueTask.CompletedTask;
        }
    }
}
