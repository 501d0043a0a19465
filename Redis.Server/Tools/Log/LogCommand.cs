using Raft.Storage;

namespace Redis.Server.Tools;

/// <summary>"log show" and "log verify". They change nothing, and take no lock.</summary>
internal static class LogCommand
{
    private const string Usage = "use: log show FILE|DIRECTORY... [--command NAME] [--grep TEXT], "
        + "or log verify DIRECTORY [--dbfilename NAME]";

    /// <summary>Returns the exit code.</summary>
    /// <exception cref="ConfigurationException">The arguments are wrong.</exception>
    public static int Run(string[] arguments, TextWriter output) => arguments switch
    {
        ["show", ..] => Show(arguments, output),
        ["verify", var directory] => Verify(directory, null, output),
        ["verify", var directory, "--dbfilename", var name] => Verify(directory, name, output),
        ["verify", "--dbfilename", var name, var directory] => Verify(directory, name, output),
        _ => throw Wrong(arguments),
    };

    private static int Verify(string directory, string? snapshotName, TextWriter output) =>
        DirectoryCheck.Run(directory, snapshotName, output) ? ExitCode.Success : ExitCode.DataDamaged;

    private static int Show(string[] arguments, TextWriter output)
    {
        List<string> paths = [];
        (string command, string text) = ("", "");
        for (int i = 1; i < arguments.Length; i++)
        {
            if (arguments.AsSpan(i) is ["--command", { Length: > 0 }, ..])
                command = arguments[++i];
            else if (arguments.AsSpan(i) is ["--grep", { Length: > 0 }, ..])
                text = arguments[++i];
            else
                paths.Add(arguments[i].StartsWith("--", StringComparison.Ordinal) ? throw Wrong(arguments) : arguments[i]);
        }

        if (paths.Count == 0)
            throw Wrong(arguments);

        EntryText entries = new(command, ByteText.Bytes(text));
        if (!paths.TrueForAll(path => Show(path, entries, output)))
            return ExitCode.DataDamaged;

        if (entries.IsSearch)
            output.WriteLine($"matching entries: {entries.Matches}");

        return entries is { IsSearch: true, Matches: 0 } ? ExitCode.CommandFailed : ExitCode.Success;
    }

    private static bool Show(string path, EntryText entries, TextWriter output)
    {
        try
        {
            string[] files = Directory.Exists(path)
                ? [.. LogTool.SegmentsIn(path).Select(name => Path.Combine(path, name))] : [path];
            if (files.Length == 0)
                output.WriteLine($"There is no log in '{path}'.");

            return files.Length > 0 && files.All(file => LogTool.Show(file, output, entries.Describe, entries.IsSearch));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            output.WriteLine(exception.Message);
            return false;
        }
    }

    private static ConfigurationException Wrong(string[] arguments) =>
        new("the command line", 0, string.Join(' ', ["log", .. arguments]), Usage);
}
