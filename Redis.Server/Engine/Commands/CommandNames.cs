using System.Text;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// What rename-command has done at a caller's node. All members must resolve a script's calls alike, so this travels in
/// the script's log entry. The new names are secrets, so the entry has only their hashes.
/// </summary>
/// <param name="Disabled">The commands that have no name.</param>
/// <param name="Renamed">The other changed commands, by the <see cref="Hash"/> of their new names.</param>
/// <param name="KeepsOriginals">Whether scripts may still use the original names of these.</param>
internal sealed record CommandNames(string[] Disabled, Dictionary<ulong, string> Renamed, bool KeepsOriginals)
{
    private const int MaxNameOnStack = 256;

    /// <summary>A hash that ignores the case of ASCII letters, as the lookup of commands does.</summary>
    public static ulong Hash(ReadOnlySpan<byte> name)
    {
        Span<byte> lower = name.Length <= MaxNameOnStack ? stackalloc byte[name.Length] : new byte[name.Length];
        for (int i = 0; i < name.Length; i++)
            lower[i] = char.IsAsciiLetterUpper((char)name[i]) ? (byte)(name[i] - 'A' + 'a') : name[i];

        return SipHash.Hash(lower);
    }

    /// <summary>The top-level command that a script calls by this name; null if there is none.</summary>
    public Command? Find(CommandTable table, ReadOnlySpan<byte> name)
    {
        if (table.Find(name) is { } original && HasOriginalName(original))
            return original;

        return Renamed.Count > 0 && Renamed.TryGetValue(Hash(name), out string? renamed)
            ? table.Find(Encoding.Latin1.GetBytes(renamed)) : null;
    }

    private bool HasOriginalName(Command command) =>
        !Disabled.Contains(command.Name) && (KeepsOriginals || !Renamed.ContainsValue(command.Name));
}
