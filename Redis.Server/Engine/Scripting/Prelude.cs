namespace Redis.Server.Engine.Scripting;

/// <summary>Prelude.lua, the Lua code that prepares the environment of scripts.</summary>
internal static class Prelude
{
    public static byte[] Text { get; } = Read("Prelude.lua");

    /// <summary>Fast paths of common library functions.</summary>
    public static byte[] Shortcuts { get; } = Read("Shortcuts.lua");

    /// <summary>The additions for a Lua state that charges each operation by its cost.</summary>
    public static byte[] Metered { get; } = Read("Metered.lua");

    private static byte[] Read(string name)
    {
        using Stream stream = typeof(Prelude).Assembly.GetManifestResourceStream(name)!;
        byte[] text = new byte[stream.Length];
        stream.ReadExactly(text);
        return text;
    }
}
