using System.IO.Pipelines;
using System.Numerics;
using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>Damage between two nodes ends the link, and never reaches the log.</summary>
internal sealed class FrameChecksumTests
{
    private static readonly byte[][] Frames = [FrameOf(5), FrameOf(6), FrameOf(900), FrameOf(20)];

    [Test]
    public async Task Frames_ArriveWhole_HoweverTheyAreSplit([Values(1, 3, 7, 100, 5000)] int piece)
    {
        byte[] sent = await SendAsync(piece);

        Assert.That(sent, Is.EqualTo(await SendAsync(piece: 5000)));
        Assert.That(Receive(sent, piece).ToArray(), Is.EqualTo(Frames));
    }

    [Test]
    public async Task EveryFlippedBit_IsNoticed_WithoutWaitingForMoreBytes()
    {
        byte[] sent = await SendAsync(piece: 5000);
        for (int bit = 0; bit < 8 * sent.Length; bit += bit < 400 ? 1 : 37)
        {
            byte[] damaged = [.. sent];
            damaged[bit / 8] ^= (byte)(1 << (bit % 8));
            List<byte[]> received = [];

            Assert.That(() => received.AddRange(Receive(damaged, piece: 64)), Throws.InstanceOf<FormatException>());
            Assert.That(received, Is.EqualTo(Frames[..received.Count]));
        }
    }

    [Test]
    public void TheChecksumOfALongInput_IsThatOfItsBytes([Values(8703, 8704, 8705, 17_408, 100_001)] int length)
    {
        byte[] buffer = new byte[length + 3];
        new Random(length).NextBytes(buffer);
        uint byByte = buffer.Aggregate(uint.MaxValue, static (crc, next) => BitOperations.Crc32C(crc, next));
        uint start = Raft.Storage.Crc32C.Of(buffer.AsSpan(..3));

        Assert.That(Raft.Storage.Crc32C.Append(start, buffer.AsSpan(3..)), Is.EqualTo(~byByte));
    }

    [Test]
    public void ADamagedCommand_IsSentAgain([Values(100, 2_000_000)] int size, [Values] bool isToLeader)
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(2, _ => new ScriptedMachine());
        byte[] command = [.. Enumerable.Repeat((byte)7, size)];
        for (int after = 0; after < 200; after += size > 1000 ? 150 : 7)
        {
            cluster[2].Call(node => node.ProposeAsync(command)); // opens the lanes
            cluster.Network.Damage(isToLeader ? 2 : 1, isToLeader ? 1 : 2, after);

            byte[] result = cluster[2].Call(node => node.ProposeAsync(command));

            Assert.That(result.AsSpan().SequenceEqual(command), $"damage after {after} bytes");
        }

        Assert.That(cluster[2].Node.Member.Network.Mesh.Links[0].ConnectionsMade
            + cluster[1].Node.Member.Network.Mesh.Links[0].ConnectionsMade, Is.GreaterThan(2));
    }

    private static byte[] FrameOf(int length)
    {
        byte[] frame = [.. Enumerable.Range(0, length).Select(i => (byte)i)];
        PeerCodec.Begin(frame, PeerFrame.Echo);
        return frame;
    }

    private static async Task<byte[]> SendAsync(int piece)
    {
        Recorder transport = new() { HasFrameChecksums = true };
        foreach (byte[] bytes in Frames.SelectMany(frame => frame).Chunk(piece))
            await transport.Frames.SendAsync(bytes);

        return transport.Sent.ToArray();
    }

    private static IEnumerable<byte[]> Receive(byte[] sent, int piece)
    {
        FrameVerifier verifier = new();
        for (int start = 0, end = 0; end < sent.Length;)
        {
            end = Math.Min(sent.Length, end + piece);
            while (verifier.Measure(sent.AsSpan(start..end)) is > 0 and int length && start + length <= end)
            {
                yield return FrameVerifier.FrameIn(sent.AsMemory(start, length)).ToArray();
                start += length;
            }
        }
    }

    private sealed class Recorder : Transport
    {
        public List<byte> Sent { get; } = [];

        public override PipeReader Input => throw new NotSupportedException();

        public override PipeWriter Output => throw new NotSupportedException();

        public override ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
        {
            Sent.AddRange(bytes.Span);
            return ValueTask.CompletedTask;
        }

        public override void Shutdown() => throw new NotSupportedException();

        public override void Close() => throw new NotSupportedException();
    }
}
