using System.Globalization;

namespace Redis.Server.Runtime;

/// <summary>The command line as the kernel has it, which every user of the machine can read. Linux only.</summary>
internal static class ProcessArguments
{
    private const string RawArguments = "/proc/self/cmdline";
    private const char ReplacementCharacter = '\uFFFD';
    private const string Mask = "*";

    // The position of arg_start among the fields of /proc/self/stat that follow the program's name. arg_end is next.
    private const int StartField = 45;

    private static readonly string[] SecretEndings = ["pass", "password", "auth"];

    /// <summary>The null-terminated arguments of the start; empty if the system does not provide them.</summary>
    public static byte[] Original { get; } = File.Exists(RawArguments) ? File.ReadAllBytes(RawArguments) : [];

    /// <summary>
    /// Recovers the bytes that are not valid UTF-8. The runtime replaces them, but they may be part of a password.
    /// </summary>
    public static string[] Restore(string[] arguments) =>
        Original.Length > 0 && arguments.Any(argument => argument.Contains(ReplacementCharacter))
            ? Split(Original)[^arguments.Length..] : arguments;

    /// <summary>Overwrites the passwords in the command line. The runtime has its own copy of the arguments.</summary>
    public static unsafe void HideSecrets()
    {
        string[] arguments = Split(Original);
        string[] masked = WithoutSecrets(arguments);
        if (masked.SequenceEqual(arguments))
            return;

        string status = File.ReadAllText("/proc/self/stat");
        string[] fields = status[(status.LastIndexOf(')') + 2)..].Split(' ');
        if (fields.Length <= StartField + 1)
            return;

        // An emulator may report no addresses, or those of its own arguments.
        nuint start = nuint.Parse(fields[StartField], CultureInfo.InvariantCulture);
        nuint end = nuint.Parse(fields[StartField + 1], CultureInfo.InvariantCulture);
        if (end - start != (nuint)Original.Length)
            return;

        Span<byte> shown = new((void*)start, Original.Length);
        shown.Clear();
        ByteText.Encode(string.Join('\0', masked)).CopyTo(shown);
    }

    /// <summary>
    /// Masks the secrets among the arguments of a node or a subcommand. No argument grows. It goes by the names of the
    /// options, because the secrets should be gone before anything is parsed.
    /// </summary>
    internal static string[] WithoutSecrets(IReadOnlyList<string> arguments)
    {
        string[] masked = [.. arguments];
        string option = "";
        int position = 0;
        for (int i = 0; i < masked.Length; i++)
        {
            string argument = masked[i];
            position++;
            bool isPassword = position == 1 && IsPasswordOption(option); // it may begin with "--"
            if (isPassword || !argument.StartsWith("--", StringComparison.Ordinal))
            {
                if (IsSecret(option, position, argument))
                    masked[i] = Mask;

                continue;
            }

            // The values may be in the same argument, after a blank or "=".
            string[] parts = argument.Split([' ', '\t', '='], 2);
            option = parts[0].ToLowerInvariant();
            position = parts.Length - 1;
            if (parts is [var name, var values] && (IsSecret(option, 1, values) || IsSecret(option, 2, values)))
                masked[i] = argument[..(name.Length + 1)] + Mask;
        }

        return masked;
    }

    private static bool IsPasswordOption(string option) =>
        Array.Exists(SecretEndings, ending => option.EndsWith(ending, StringComparison.Ordinal));

    private static bool IsSecret(string option, int position, string value) => value.Length > 0 && option switch
    {
        "--user" => value.AsSpan().ContainsAny("><#!"),
        "--loadmodule" or "--rename-command" => position > 1,
        _ => position == 1 && IsPasswordOption(option),
    };

    private static string[] Split(byte[] texts) => ByteText.Decode(texts).Split('\0')[..^1];
}
