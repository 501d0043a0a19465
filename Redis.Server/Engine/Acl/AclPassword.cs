using System.Buffers;
using System.Security.Cryptography;

namespace Redis.Server.Engine.Acl;

/// <summary>Hashes and verifies passwords. As in Redis, a password is stored as its SHA-256 in hexadecimal.</summary>
internal static class AclPassword
{
    public const int HashLength = 64;

    private static readonly SearchValues<char> Digits = SearchValues.Create("0123456789abcdef");

    public static string Hash(ReadOnlySpan<byte> password) => Convert.ToHexStringLower(SHA256.HashData(password));

    public static bool IsHash(ReadOnlySpan<char> text) =>
        text.Length == HashLength && !text.ContainsAnyExcept(Digits);

    /// <summary>Compares two passwords in constant time, to prevent timing attacks.</summary>
    public static bool AreEqual(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other) =>
        CryptographicOperations.FixedTimeEquals(SHA256.HashData(one), SHA256.HashData(other));

    /// <summary>Checks a password against all of a user's hashes in constant time.</summary>
    public static bool Matches(AclRights rights, ReadOnlySpan<byte> password)
    {
        byte[] given = AclText.Bytes(Hash(password));
        bool matches = false;
        foreach (string hash in rights.Passwords)
            matches |= CryptographicOperations.FixedTimeEquals(given, AclText.Bytes(hash));

        return matches;
    }
}
