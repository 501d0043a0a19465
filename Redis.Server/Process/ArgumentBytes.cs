namespace Redis.Server;

/// <summary>
/// The runtime gives a program's arguments as text and loses bytes that are not UTF-8. They may belong to a password,
/// so they are read from the system again.
/// </summary>
internal static class ArgumentBytes
{
    private const string AsGiven = "/proc/self/cmdline";
    private const char Lost = '\uFFFD';

    /// <summary>The same arguments with all their bytes, if the system has them.</summary>
    public static string[] Restore(string[] arguments) =>
        arguments.Any(argument => argument.Contains(Lost)) && File.Exists(AsGiven)
            ? Last(arguments.Length, File.ReadAllBytes(AsGiven)) : arguments;

    /// <summary>
    /// The last <paramref name="count"/> texts of those that each end in a zero byte; before them are the program and
    /// the runtime's own arguments.
    /// </summary>
    private static string[] Last(int count, ReadOnlySpan<byte> texts)
    {
        string[] last = new string[count];
        for (int i = count - 1; i >= 0; i--)
        {
            texts = texts[..^1];
            int start = texts.LastIndexOf((byte)0) + 1;
            last[i] = ByteText.Of(texts[start..]);
            texts = texts[..start];
        }

        return last;
    }
}
