using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>The arguments and the error handling that <c>backup</c> and <c>restore</c> share.</summary>
internal static class StoreOptions
{
    /// <summary>Declares how long a storage program may make no progress. Release 0.2.0 called it --patience.</summary>
    public static Lazy<TimeSpan> ProgramTimeout(this SubcommandSyntax syntax)
    {
        Lazy<long?> seconds = syntax.Number("--timeout|--patience", "seconds",
            "Kill a storage program that makes no progress for this long. Default: 300.", 1);

        // A timer accepts at most 49 days.
        return new(() => seconds.Value is { } given
            ? TimeSpan.FromSeconds(Math.Min(given, TimeSpan.SecondsPerDay * 20)) : BackupStores.DefaultTimeout);
    }

    /// <summary>Parses a comma-separated list of host:port.</summary>
    public static IReadOnlyList<string> Addresses(string text) => [.. text.Split(',').Select(SubcommandSyntax.Address)];

    /// <summary>
    /// Sets the subcommand's handler. A signal cancels the handler, and its failures become a message and an exit code.
    /// </summary>
    public static void HandleStoreCommand(
        this SubcommandSyntax syntax, string command, Action<ToolContext, CancellationToken> run) =>
        syntax.Handle(context => context.RunUntilSignal(stop =>
        {
            try
            {
                run(context, stop);
                return ExitCode.Success;
            }
            catch (FormatException exception)
            {
                throw syntax.Invalid(exception.Message);
            }
            catch (Exception e) when (e is IOException or InvalidDataException or OperationCanceledException
                or StorageException or UnauthorizedAccessException)
            {
                context.Report(e is OperationCanceledException ? "stopped" : $"{command} failed: {e.Message}");
                return ExitCode.CommandFailed;
            }
        }));
}
