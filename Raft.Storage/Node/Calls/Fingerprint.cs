using System.Runtime.InteropServices;

namespace Raft.Storage.Node;

/// <summary>
/// Identifies the command that first came with a token, so that another command is not taken for its retry.
/// </summary>
/// <remarks>
/// Each node computes fingerprints for itself. They decide only what its caller is answered: an entry with a known
/// token is never applied. So nodes may disagree on them, and the log does not hold them.
/// </remarks>
/// <param name="Bytes">The hash of the serialized command; 0 if a snapshot of protocol 9 has left it unknown.</param>
/// <param name="Members">
/// For a typed command, whose bytes may differ between processes and builds, a <see cref="Member"/> for each of its
/// members. Otherwise null.
/// </param>
internal readonly record struct Fingerprint(long Bytes, long[]? Members = null)
{
    private const int ValueBits = 48;

    public static Fingerprint Of(ReadOnlySpan<byte> command) => new(HashOf(command));

    public static long HashOf(string text) => HashOf(MemoryMarshal.AsBytes(text.AsSpan()));

    public static long Combine(long first, long second) => SplitMix.Mix(SplitMix.Mix(~first) + second);

    /// <summary>Packs two hashes. Only members with the same key are compared.</summary>
    public static long Member(long key, long value) => (key << ValueBits) | (value & ((1L << ValueBits) - 1));

    public static Fingerprint Read(BinaryReader reader)
    {
        long bytes = reader.ReadInt64();
        int count = reader.Read7BitEncodedInt();
        long[]? members = count == 0 ? null : new long[count];
        for (int i = 0; i < count; i++)
            members![i] = reader.ReadInt64();

        return new Fingerprint(bytes, members);
    }

    public void Write(BinaryWriter writer)
    {
        writer.Write(Bytes);
        writer.Write7BitEncodedInt(Members?.Length ?? 0);
        foreach (long member in Members ?? [])
            writer.Write(member);
    }

    /// <summary>Whether a later command differs from this one, in its bytes or in a member that both have.</summary>
    public bool DiffersFrom(Fingerprint later)
    {
        if (Bytes == 0 || Bytes == later.Bytes)
            return false;

        if (Members is null || later.Members is null)
            return true;

        // Equal members are set aside first, so that two whose keys collide are not compared with each other.
        return Members.Except(later.Members).Select(KeyOf).Intersect(later.Members.Except(Members).Select(KeyOf)).Any();
    }

    private static long HashOf(ReadOnlySpan<byte> bytes)
    {
        long hash = SplitMix.Mix(~bytes.Length);
        foreach (long word in MemoryMarshal.Cast<byte, long>(bytes))
            hash = SplitMix.Mix(hash + word);

        foreach (byte rest in bytes[^(bytes.Length % sizeof(long))..])
            hash = SplitMix.Mix(hash + rest);

        return hash;
    }

    private static long KeyOf(long member) => member >> ValueBits;
}
