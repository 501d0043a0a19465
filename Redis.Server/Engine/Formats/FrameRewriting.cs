namespace Redis.Server.Engine.Formats;

/// <summary>Builds RESP frames for requests that are rewritten before they enter the log.</summary>
internal static class FrameRewriting
{
    /// <summary>Copies a request into a standalone frame, even if it is nested in another request.</summary>
    public static byte[] ToFrame(CommandArgs args) => args.CoversFrame ? args.Frame.ToArray() : Build([], args, 0);

    /// <summary>
    /// Builds a RESP array of <paramref name="words"/> followed by the arguments from <paramref name="first"/> on.
    /// </summary>
    public static byte[] Build(IReadOnlyList<byte[]> words, CommandArgs args, int first)
    {
        using RespWriter frame = new();
        frame.ArrayHeader(words.Count + args.Count - first);
        foreach (byte[] word in words)
            frame.BulkString(word);

        for (int i = first; i < args.Count; i++)
            frame.BulkString(args[i]);

        return frame.Written.ToArray();
    }
}
