using System.Security.Cryptography;
using System.Text;

namespace Raft.Storage.AspNetCore;

/// <summary>Names a key in a link. One that would not fit in a URL is named by its beginning and its hash.</summary>
internal static class KeyLinks
{
    // A character takes up to 9 bytes in a URL, and servers accept 8 KiB.
    private const int MaxLength = 256;
    private const int HashLength = 32;

    public static string Shorten(string key)
    {
        if (key.Length < MaxLength)
            return key;

        return key[..(char.IsHighSurrogate(key[MaxLength - 1]) ? MaxLength + 1 : MaxLength)] + HashOf(key);
    }

    /// <summary>The key that a link names, or null if it was shortened and no longer exists.</summary>
    public static string? Resolve(RaftTransaction tx, string table, string link)
    {
        if (!IsShortened(link))
            return link;

        string hash = link[^HashLength..];
        return tx.ScanRows(table, BeginningOf(link)).FirstOrDefault(row => HashOf(row.Key) == hash)?.Key;
    }

    public static string BeginningOf(string link) => IsShortened(link) ? link[..^HashLength] : link;

    private static bool IsShortened(string link) => link.Length >= MaxLength + HashLength;

    private static string HashOf(string key) =>
        Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(key)), 0, HashLength / 2);
}
