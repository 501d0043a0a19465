using Raft.Storage;
using Raft.Storage.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools.Log;

/// <summary>
/// The command-line tools <c>log show</c> and <c>log verify</c>, which inspect a node's Raft files. They change nothing
/// and do not lock the data directory.
/// </summary>
internal static class LogCommand
{
    public static Subcommand Subcommand => new("log", "Shows or verifies a node's files.", syntax =>
    {
        syntax.Describe("It changes nothing. The exit code is 3 if they are damaged.");
        syntax.Add(new Subcommand("show", "Prints the log's entries with their times and commands.", DefineShow));
        syntax.Add(
            new Subcommand("verify", "Checks the metadata, log and snapshot of a data directory.", DefineVerify));
    });

    /// <summary>
    /// Declares --command and --grep. The result filters and formats log entries; it is lazy because the arguments are
    /// parsed later.
    /// </summary>
    public static Lazy<EntryText> DefineFilter(SubcommandSyntax syntax)
    {
        Lazy<string?> command = syntax.Text("--command", "name", "Only entries with this command.");
        Lazy<string?> text = syntax.Text("--grep", "text", "Only commands that contain this text, ignoring case.");
        return new(() =>
        {
            if (command.Value is "" || text.Value is "")
                throw syntax.Invalid("the text to search for is empty");
            return new EntryText(command.Value ?? "", ByteText.Encode(text.Value ?? ""));
        });
    }

    private static void DefineVerify(SubcommandSyntax syntax)
    {
        Lazy<IReadOnlyList<string>> path = syntax.Positional("directory", "A data directory.", text => text, max: 1);
        Lazy<string?> snapshot = syntax.Text("--dbfilename", "name", "The snapshot's name, if it is ambiguous.");
        syntax.Handle(context =>
            Verify(path.Value[0], snapshot.Value, context) ? ExitCode.Success : ExitCode.DataDamaged);
    }

    /// <summary>
    /// Verifies a data directory. If several nodes share it, a snapshot name selects one of them; without a name, all
    /// are checked.
    /// </summary>
    private static bool Verify(string directory, string? snapshot, ToolContext context)
    {
        if (!Directory.Exists(directory))
        {
            context.Output.WriteLine($"There is no directory '{directory}'.");
            return false;
        }

        if (snapshot is not null)
        {
            string? named = SharedDirectory.Find(directory, logName: null, snapshot, port: null);
            return DirectoryCheck.Run(named ?? directory, snapshot, context);
        }

        bool areSound = DirectoryCheck.Run(directory, snapshotName: null, context);
        foreach (string further in SharedDirectory.NodesIn(directory).Skip(1))
        {
            context.Output.WriteLine();
            context.Output.WriteLine($"{further}:");
            areSound &= DirectoryCheck.Run(further, snapshotName: null, context);
        }

        return areSound;
    }

    private static IEnumerable<string> SegmentsIn(string directory) =>
        LogTool.SegmentsIn(directory).Select(name => Path.Combine(directory, name));

    // A damaged segment still has its name, and a renamed one its header.
    private static bool MayBeSegment(string path) =>
        SegmentFile.TryParseName(Path.GetFileNameWithoutExtension(path), Path.GetFileName(path), out _)
        || SegmentFile.TryReadHeader(new PosixDisk(), path, out _);

    private static void DefineShow(SubcommandSyntax syntax)
    {
        Lazy<IReadOnlyList<string>> paths =
            syntax.Positional("path", "Log segments or data directories.", text => text);
        Lazy<EntryText> filter = DefineFilter(syntax);
        syntax.Handle(context => Show(paths.Value, filter.Value, context.Output));
    }

    private static int Show(IReadOnlyList<string> paths, EntryText entries, TextWriter output)
    {
        if (!paths.All(path => Show(path, entries, output)))
            return ExitCode.DataDamaged;

        if (entries.IsSearch)
            output.WriteLine($"matching entries: {entries.Matches}");

        return entries is { IsSearch: true, Matches: 0 } ? ExitCode.CommandFailed : ExitCode.Success;
    }

    /// <summary>
    /// Prints one segment file, or all in a directory. Returns false if there is none or one is unreadable.
    /// </summary>
    private static bool Show(string path, EntryText entries, TextWriter output)
    {
        try
        {
            if (File.Exists(path) && !MayBeSegment(path))
            {
                output.WriteLine($"'{path}' is not a file of a log. Name a node's data directory. "
                    + "The subcommand 'backup log' shows the log archive.");
                return false;
            }

            string[] files = Directory.Exists(path)
                ? [.. SharedDirectory.NodesIn(path).SelectMany(SegmentsIn)] : [path];
            if (files.Length == 0)
                output.WriteLine($"There is no log in '{path}'.");

            return files.Length > 0
                && files.All(file => LogTool.Show(file, output, entries.Describe, entries.IsSearch));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            output.WriteLine(exception.Message);
            return false;
        }
    }
}
