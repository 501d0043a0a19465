using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A 128-bit digest of a sequence of parts; the digest of an unordered collection is the sum of its elements' digests.
/// For comparing replicas, not for security.
/// </summary>
internal struct Digest : IEquatable<Digest>
{
    /// <summary>
    /// A large digest is computed in steps, each with a budget in bytes. Every key or element uses up this much of the
    /// budget in addition to its length.
    /// </summary>
    public const int ItemCost = 64;

    private ulong _a;
    private ulong _b;

    public readonly UInt128 Value => new(_a, _b);

    /// <summary>Adds bytes to the sequence; the order of calls matters.</summary>
    public void Add(ReadOnlySpan<byte> part)
    {
        Mix(SipHash.Hash(part));
        Mix((ulong)part.Length);
    }

    /// <summary>Adds the text of an element to the sequence, and returns its length.</summary>
    public int Add(PackedElement element)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        ReadOnlySpan<byte> text = element.AsText(scratch);
        Add(text);
        return text.Length;
    }

    /// <summary>Adds a number to the sequence; the order of calls matters.</summary>
    public void Add(long part) => Mix((ulong)part);

    /// <summary>
    /// Adds the bits of a double. So 0 and -0 give different digests, as they give different replies.
    /// </summary>
    public void Add(double part) => Mix(BitConverter.DoubleToUInt64Bits(part));

    /// <summary>Adds an element of an unordered collection: the order of such calls does not matter.</summary>
    public void AddUnordered(Digest element)
    {
        _a += element._a;
        _b += element._b;
    }

    public readonly bool Equals(Digest other) => _a == other._a && _b == other._b;

    public override readonly bool Equals(object? obj) => obj is Digest other && Equals(other);

    public override readonly int GetHashCode() => _a.GetHashCode();

    /// <summary>Formats the digest as 40 hexadecimal digits, the length of a Redis digest.</summary>
    public override readonly string ToString() => $"{_a:x16}{_b:x16}{(uint)(_a ^ _b):x8}";

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Mix(ulong word)
    {
        Span<ulong> block = [_a, _b, word];
        _a = SipHash.Hash(MemoryMarshal.AsBytes(block));

        // The multiplier is 2^64 divided by the golden ratio, a common constant for mixing bits.
        _b = (_b ^ word) * 0x9E3779B97F4A7C15 + ulong.RotateLeft(_a, 29);
    }
}
