using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Links;

/// <summary>How the frames of another node are received.</summary>
[Category("Threads")]
internal sealed class PeerReaderTests
{
    private const int Megabyte = 1024 * 1024;
    private const int Checksums = 2 * sizeof(uint);

    /// <summary>Otherwise a few connections that announce long frames and send nothing could exhaust memory.</summary>
    [Test]
    public async Task ALongFrame_TakesMemoryAsItArrives_NotWhenItIsAnnounced()
    {
        FrameSource source = new(announced: 200 * Megabyte, sent: 3 * Megabyte);
        FrameCounter frames = new();
        await PeerReader.RunAsync(source, 2, frames, NullLogger.Instance);
        Assert.That(source.CapacityAtEnd, Is.InRange(3 * Megabyte, 16 * Megabyte));
        Assert.That(frames.Lengths, Is.Empty);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public async Task FramesOfAnyLength_ArriveWhole([Values(5, 70_000, 20 * Megabyte)] int length)
    {
        FrameCounter frames = new();
        await PeerReader.RunAsync(new FrameSource(length, 3 * (length + Checksums)), 2, frames, NullLogger.Instance);
        Assert.That(frames.Lengths, Is.EqualTo(new[] { length, length, length }));
        Assert.That(frames.Kept, Has.Count.EqualTo(length > 4 * Megabyte ? 3 : 0), "only large frames are handed over");
        foreach (ReadOnlyMemory<byte> kept in frames.Kept)
        {
            Assert.That(MemoryMarshal.TryGetArray(kept, out ArraySegment<byte> segment));
            Assert.That(segment.Array, Has.Length.LessThan(length + Megabyte));
            Assert.That(frames.Kept.Count(other => other.Span.Overlaps(kept.Span)), Is.EqualTo(1));
        }
    }

    private sealed class FrameCounter : IPeerReceiver
    {
        public List<int> Lengths { get; } = [];

        public List<ReadOnlyMemory<byte>> Kept { get; } = [];

        public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
        {
            Assert.That(frame.Span[^1], Is.EqualTo((byte)(frame.Length - 1)), "the last byte, at its place");
            Lengths.Add(frame.Length);
            if (scratch.MayKeepFrame)
                Kept.Add(frame);
        }

        public void Disconnected(int from)
        {
        }
    }

    /// <summary>Sends identical frames, whose bytes encode their offset, up to a limit.</summary>
    private sealed class FrameSource(int announced, int sent) : Transport
    {
        private const int LargestPiece = 100_000;

        private readonly byte[] _frame = FrameOf(announced, Math.Min(announced, sent));
        private int _position;

        public int CapacityAtEnd { get; private set; }

        public override PipeReader Input =>
            field ??= CreateInput(new DelegateStream((buffer, _) => Receive(buffer), static (_, _) => default));

        public override PipeWriter Output => throw new NotSupportedException();

        public override void Shutdown() => Close();

        public override void Close() => CapacityAtEnd = Reader.Capacity;

        /// <summary>As much of a frame as will be sent, between its checksums.</summary>
        private static byte[] FrameOf(int announced, int length)
        {
            byte[] bytes = new byte[length + Checksums];
            Span<byte> frame = bytes.AsSpan(sizeof(uint), length);
            for (int i = 0; i < length; i++)
                frame[i] = (byte)i;

            BinaryPrimitives.WriteInt32LittleEndian(frame, announced - sizeof(int));
            uint ofHeader = Raft.Storage.Crc32C.Of(frame[..PeerCodec.HeaderSize]);
            BinaryPrimitives.WriteUInt32LittleEndian(bytes, ofHeader | FrameVerifier.Mark);
            BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(^sizeof(uint)), Raft.Storage.Crc32C.Of(frame));
            return bytes;
        }

        private ValueTask<int> Receive(Memory<byte> buffer)
        {
            int length = Math.Min(Math.Min(buffer.Length, LargestPiece), sent - _position);
            for (int i = 0; i < length; i++)
                buffer.Span[i] = _frame[(_position + i) % _frame.Length];

            _position += length;
            return ValueTask.FromResult(length);
        }
    }
}
