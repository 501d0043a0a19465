using System.Runtime.InteropServices;
using NUnit.Framework;

namespace Raft.Core.Tests.Harness;

/// <summary>Every send blocks until the test releases it.</summary>
internal sealed class SlowTransport : ISendTarget
{
    private readonly Lock _lock = new();
    private TaskCompletionSource? _sending;
    private bool _takesAll;

    public List<byte> Sent { get; } = [];

    public int LargestBuffer { get; private set; }

    public ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        lock (_lock)
        {
            Assert.That(_sending, Is.Null, "one send at a time");
            Sent.AddRange(bytes.Span);
            MemoryMarshal.TryGetArray(bytes, out ArraySegment<byte> segment);
            LargestBuffer = Math.Max(LargestBuffer, segment.Array!.Length);
            _sending = _takesAll ? null : new TaskCompletionSource();
            return _sending is null ? default : new ValueTask(_sending.Task);
        }
    }

    public void TakeAll()
    {
        lock (_lock)
            _takesAll = true;

        TakeOne();
    }

    public void TakeOne()
    {
        TaskCompletionSource? sending;
        lock (_lock)
            (sending, _sending) = (_sending, null);

        sending?.SetResult();
    }

    public void Shutdown()
    {
    }
}
