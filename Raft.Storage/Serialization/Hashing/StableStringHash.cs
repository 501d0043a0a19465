using System.Globalization;
using System.Runtime.InteropServices;

namespace Raft.Storage.Serialization;

/// <summary>Hashes strings alike in every process, for each of the comparers that .NET has for them.</summary>
internal static class StableStringHash
{
    private const int MaxCharsOnStack = 256;

    // For each character, the lowest one that equals it if case is ignored. The table comes from the comparer itself,
    // because ToUpperInvariant may use other data.
    private static readonly Lazy<char[]> Folded = new(FoldAllCharacters);

    /// <summary>A hash function that agrees with a comparer; null unless the comparer is one of .NET.</summary>
    public static Func<string, ulong>? For(object comparer)
    {
        if (comparer is not IEqualityComparer<string?> ofStrings || !comparer.GetType().IsFramework())
            return null;

        if (StringComparer.IsWellKnownOrdinalComparer(ofStrings, out bool ignoresCase))
            return ignoresCase ? OrdinalIgnoreCase : Ordinal;

        if (!StringComparer.IsWellKnownCultureAwareComparer(ofStrings, out CompareInfo? culture, out var options))
            return null;

        // Numeric ordering has no sort keys.
        return options.HasFlag(CompareOptions.NumericOrdering)
            ? null : text => SipHash.Hash(culture.GetSortKey(text, options).KeyData);
    }

    public static ulong Ordinal(string text) => SipHash.Hash(MemoryMarshal.AsBytes(text.AsSpan()));

    private static ulong OrdinalIgnoreCase(string text)
    {
        Span<char> folded = text.Length <= MaxCharsOnStack ? stackalloc char[text.Length] : new char[text.Length];
        for (int i = 0; i < text.Length; i++)
            folded[i] = Fold(text, i);

        return SipHash.Hash(MemoryMarshal.AsBytes(folded));
    }

    private static char Fold(string text, int index)
    {
        char letter = text[index];
        if (char.IsAscii(letter))
            return char.IsAsciiLetterLower(letter) ? (char)(letter - 'a' + 'A') : letter;

        if (!char.IsSurrogate(letter))
            return Folded.Value[letter];

        // The few letters that have a case and take two characters all count as one.
        int start = index > 0 && char.IsSurrogatePair(text[index - 1], letter) ? index - 1 : index;
        return char.IsUpper(text, start) || char.IsLower(text, start) ? '\0' : letter;
    }

    private static char[] FoldAllCharacters()
    {
        char[] folded = new char[char.MaxValue + 1];
        HashSet<string> lowest = new(folded.Length, StringComparer.OrdinalIgnoreCase);
        for (int code = 0; code < folded.Length; code++)
        {
            string letter = ((char)code).ToString();
            lowest.Add(letter);
            lowest.TryGetValue(letter, out string? equal);
            folded[code] = equal![0];
        }

        return folded;
    }
}
