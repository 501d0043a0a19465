using System.Text;

namespace Redis.Server.Engine.Scripting;

/// <summary>A script's parsed shebang line, such as "#!lua flags=no-writes,allow-oom".</summary>
/// <param name="HasHeader">
/// Whether there is a shebang line. A script without one declares no flags, and runs as scripts did before Redis 7.
/// </param>
/// <param name="Flags">The declared flags.</param>
/// <param name="CodeStart">
/// The offset of the code. It points at the shebang line's newline, to preserve line numbers.
/// </param>
internal readonly record struct ScriptHeader(bool HasHeader, ScriptFlags Flags, int CodeStart)
{
    private static readonly (string Name, ScriptFlags Flag)[] FlagNames =
    [
        ("no-writes", ScriptFlags.NoWrites), ("allow-oom", ScriptFlags.AllowOom),
        ("allow-stale", ScriptFlags.AllowStale),
        ("no-cluster", ScriptFlags.NoCluster), ("allow-cross-slot-keys", ScriptFlags.AllowCrossSlotKeys),
    ];

    public static bool HasShebang(ReadOnlySpan<byte> text) => text.StartsWith("#!"u8);

    /// <summary>
    /// Parses the shebang line of an EVAL script, if any. If the line is invalid, returns false and sets
    /// <paramref name="error"/> to the error reply.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> script, out ScriptHeader header, out string error)
    {
        header = default;
        error = "";
        if (!HasShebang(script))
            return true;
        if (!TrySplitShebang(script, out int end, out List<string> words))
        {
            error = end < 0 ? "ERR Invalid script shebang" : "ERR Invalid engine in script shebang";
            return false;
        }

        ScriptFlags flags = ScriptFlags.None;
        if (words[0] != "#!lua")
            error = $"ERR Unexpected engine in script shebang: {words[0]}";
        for (int i = 1; i < words.Count && error.Length == 0; i++)
        {
            if (!words[i].StartsWith("flags=", StringComparison.Ordinal))
            {
                error = $"ERR Unknown lua shebang option: {words[i]}";
                break;
            }

            string list = words[i]["flags=".Length..];
            string[] names = list.Length == 0 ? [] : list.Split(',');
            if (ParseFlags(names, out ScriptFlags parsed) is { } unknown)
                error = $"ERR Unexpected flag in script shebang: {unknown}";
            else
                flags |= parsed;
        }

        header = new ScriptHeader(true, flags, end);
        return error.Length == 0;
    }

    /// <summary>
    /// Splits the shebang line into words, with the quoting rules of inline commands. Returns false if a quote is
    /// unbalanced, or if the line has no newline, in which case <paramref name="end"/> is -1.
    /// </summary>
    public static bool TrySplitShebang(ReadOnlySpan<byte> code, out int end, out List<string> words)
    {
        words = [];
        end = code.IndexOfAny((byte)'\n', (byte)0);
        if (end < 0 || code[end] == 0) // Redis stops at a NUL byte
        {
            end = -1;
            return false;
        }

        bool isSplit = InlineCommand.TrySplit(code[..end], out List<byte[]> split);
        words.AddRange(split.Select(Encoding.Latin1.GetString));
        return isSplit;
    }

    /// <summary>Returns the flag names as FUNCTION LIST reports them.</summary>
    public static IEnumerable<string> NamesOf(ScriptFlags flags) =>
        FlagNames.Where(row => (flags & row.Flag) != 0).Select(row => row.Name);

    /// <summary>Parses flag names. Returns the first unknown name, or null if all are valid.</summary>
    public static string? ParseFlags(IEnumerable<string> names, out ScriptFlags flags)
    {
        flags = ScriptFlags.None;
        foreach (string name in names)
        {
            ScriptFlags flag = FlagNames.FirstOrDefault(row => row.Name == name).Flag;
            if (flag == ScriptFlags.None)
                return name;
            flags |= flag;
        }

        return null;
    }
}

[Flags]
internal enum ScriptFlags
{
    None = 0,
    NoWrites = 1,
    AllowOom = 2,
    AllowStale = 4,
    NoCluster = 8,
    AllowCrossSlotKeys = 16,
}
