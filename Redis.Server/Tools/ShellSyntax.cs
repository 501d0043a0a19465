namespace Redis.Server.Tools;

/// <summary>Writes commands that a user can paste into a POSIX shell, or into the command prompt of Windows.</summary>
internal sealed class ShellSyntax(bool isWindows)
{
    public static ShellSyntax OfThisSystem { get; } = new(OperatingSystem.IsWindows());

    public string Kill(int processId) => isWindows ? $"taskkill /f /pid {processId}" : $"kill -9 {processId}";

    public string Quote(string word)
    {
        if (word.Length > 0 && word.All(IsPlain))
            return word;
        if (!isWindows)
            return $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";

        // Windows takes backslashes literally, except those before a quote.
        IEnumerable<string> parts = word.Split('"').Select(part => part + part[part.TrimEnd('\\').Length..]);
        return $"\"{string.Join("\"\"", parts)}\"";
    }

    private bool IsPlain(char letter) => char.IsLetterOrDigit(letter)
        || letter is '-' or '_' or '.' or '/' or ':' || (isWindows && letter is '\\' or '~');
}
