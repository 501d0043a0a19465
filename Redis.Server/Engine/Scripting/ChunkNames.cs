namespace Redis.Server.Engine.Scripting;

/// <summary>Formats a chunk name for compiler messages, as Lua 5.1 does (luaO_chunkid, MAXSRC).</summary>
internal static class ChunkNames
{
    private const int MaxLength = 80;

    public static string Format(string name)
    {
        if (name.StartsWith('=') || name.StartsWith('@'))
            return name[1..];
        int end = name.AsSpan().IndexOfAny('\r', '\n');
        string line = end < 0 ? name : name[..end];
        const int MaxShown = MaxLength - 17; // reserves space for [string "..."], two spaces and the terminating NUL
        return end < 0 && line.Length <= MaxShown
            ? $"[string \"{line}\"]" : $"[string \"{line[..Math.Min(line.Length, MaxShown)]}...\"]";
    }
}
