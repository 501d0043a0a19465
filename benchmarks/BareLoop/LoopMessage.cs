using System.Runtime.InteropServices;

namespace Benchmarks.BareLoop;

/// <summary>
/// A message between nodes of the bare loop. From the leader, <paramref name="Length"/> bytes of requests follow,
/// ending with entry <paramref name="Entry"/>. From a follower, it acknowledges a sync up to that entry. Both carry a
/// read round.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct LoopMessage(long Length, long Entry, long Round)
{
    public const int Size = 3 * sizeof(long);

    public static LoopMessage Read(ReadOnlySpan<byte> from) => MemoryMarshal.Read<LoopMessage>(from);

    public void Write(Span<byte> to) => MemoryMarshal.Write(to, this);

    public void SendTo(LoopConnection other)
    {
        Span<byte> bytes = stackalloc byte[Size];
        Write(bytes);
        other.Send(bytes);
    }
}
