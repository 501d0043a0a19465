using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// Computes the SHA-1 (FIPS 180-4) that names a script. A short text is hashed here, because that takes less time than
/// the platform's library needs to begin.
/// </summary>
internal static class ScriptDigest
{
    private const int BlockBytes = 64;
    private const int MaxOwnBytes = 4 * BlockBytes;

    // The text is followed by a one bit, by zeros, and by its length in bits.
    private const int MinPaddingBytes = 1 + sizeof(long);

    [SuppressMessage("Security", "CA5350", Justification = "Redis names scripts by SHA-1.")]
    public static byte[] Of(ReadOnlySpan<byte> text)
    {
        if (text.Length > MaxOwnBytes - MinPaddingBytes)
            return SHA1.HashData(text);

        Span<byte> padded = stackalloc byte[(text.Length + MinPaddingBytes + BlockBytes - 1) / BlockBytes * BlockBytes];
        padded.Clear();
        text.CopyTo(padded);
        padded[text.Length] = 0x80;
        BinaryPrimitives.WriteInt64BigEndian(padded[^sizeof(long)..], 8L * text.Length);

        Span<uint> state = [0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0];
        for (; !padded.IsEmpty; padded = padded[BlockBytes..])
            AddBlock(state, padded);

        byte[] digest = new byte[state.Length * sizeof(uint)];
        for (int i = 0; i < state.Length; i++)
            BinaryPrimitives.WriteUInt32BigEndian(digest.AsSpan(i * sizeof(uint)), state[i]);
        return digest;
    }

    private static void AddBlock(Span<uint> state, ReadOnlySpan<byte> block)
    {
        Span<uint> words = stackalloc uint[80];
        (uint a, uint b, uint c, uint d, uint e) = (state[0], state[1], state[2], state[3], state[4]);
        for (int i = 0; i < words.Length; i++)
        {
            words[i] = i < 16
                ? BinaryPrimitives.ReadUInt32BigEndian(block[(i * sizeof(uint))..])
                : uint.RotateLeft(words[i - 3] ^ words[i - 8] ^ words[i - 14] ^ words[i - 16], 1);
            uint mixed = i switch
            {
                < 20 => ((b & c) | (~b & d)) + 0x5A827999,
                < 40 => (b ^ c ^ d) + 0x6ED9EBA1,
                < 60 => ((b & c) | (b & d) | (c & d)) + 0x8F1BBCDC,
                _ => (b ^ c ^ d) + 0xCA62C1D6,
            };
            (a, b, c, d, e) = (uint.RotateLeft(a, 5) + mixed + e + words[i], a, uint.RotateLeft(b, 30), c, d);
        }

        state[0] += a;
        state[1] += b;
        state[2] += c;
        state[3] += d;
        state[4] += e;
    }
}
