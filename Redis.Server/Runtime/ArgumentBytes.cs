namespace Redis.Server.Runtime;

/// <summary>
/// Recovers command-line bytes that are not valid UTF-8. The runtime replaces them, but they may be part of a password.
/// </summary>
internal static class ArgumentBytes
{
    private const string RawArguments = "/proc/self/cmdline";
    private const char ReplacementCharacter = '\uFFFD';

    /// <summary>The arguments with their original bytes, if the system provides them.</summary>
    public static string[] Restore(string[] arguments) =>
        arguments.Any(argument => argument.Contains(ReplacementCharacter)) && File.Exists(RawArguments)
            ? Last(arguments.Length, File.ReadAllBytes(RawArguments)) : arguments;

    /// <summary>
    /// The last <paramref name="count"/> null-terminated strings. The earlier strings are the executable and the
    /// runtime's own arguments.
    /// </summary>
    private static string[] Last(int count, ReadOnlySpan<byte> texts)
    {
        string[] last = new string[count];
        for (int i = count - 1; i >= 0; i--)
        {
            texts = texts[..^1];
            int start = texts.LastIndexOf((byte)0) + 1;
            last[i] = ByteText.Decode(texts[start..]);
            texts = texts[..start];
        }

        return last;
    }
}
