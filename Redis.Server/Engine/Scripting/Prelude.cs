namespace Redis.Server.Engine.Scripting;

/// <summary>Prelude.lua, the Lua code that prepares the environment of scripts.</summary>
internal static class Prelude
{
    public static byte[] Text { get; } = Read();

    private static byte[] Read()
    {
        using Stream stream = typeof(Prelude).Assembly.GetManifestResourceStream("Prelude.lua")!;
        byte[] text = new byte[stream.Length];
        stream.ReadExactly(text);
        return text;
    }
}
