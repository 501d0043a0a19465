using System.Runtime.CompilerServices;
using System.Text;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// raft.fail-keys: makes a request end or hang this node after it has changed the data, as a fault that nobody has
/// found yet would. It happens if the first key is the option's value followed by throw, oom, hang or overflow.
/// </summary>
internal sealed class InjectedFaults(string prefix)
{
    private readonly byte[] _prefix = Encoding.Latin1.GetBytes(prefix);

    public bool IsHanging { get; private set; }

    public bool Concerns(ReadOnlySpan<byte> payload) => KeyOf(payload).StartsWith(_prefix);

    /// <summary>Call it only for a payload that <see cref="Concerns"/> this class.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public void Raise(ReadOnlySpan<byte> payload)
    {
        switch (Encoding.Latin1.GetString(KeyOf(payload)[_prefix.Length..]))
        {
            case "throw":
                throw new InvalidDataException("raft.fail-keys is set");
            case "oom":
                GC.KeepAlive(new long[int.MaxValue]); // longer than any array can be
                break;
            case "hang":
                IsHanging = true;
                while (true)
                    Platform.Sleep(TimeSpan.FromHours(1));
            case "overflow":
                Recurse(depth: 1);
                break;
        }
    }

    private static ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> payload) =>
        EntryPayload.LikelyKey(new Envelope(payload).Request);

    // Overflows the stack: the depth never returns to 0, and the XOR prevents a tail call.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static long Recurse(long depth) => depth == 0 ? 0 : Recurse(depth + 1) ^ depth;
}
