using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Redis.Server.Modules.Backups;

/// <summary>backup and restore, as an operator calls them.</summary>
internal static class BackupTool
{
    /// <summary>Answers the exit code.</summary>
    /// <param name="command">backup or restore.</param>
    /// <param name="arguments">What stands behind it.</param>
    /// <param name="output">For a person.</param>
    public static int Run(string command, IReadOnlyList<string> arguments, TextWriter output)
    {
        BackupArguments wanted = BackupArguments.Parse(command, arguments);
        using CancellationTokenSource stop = new();
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);
        try
        {
            if (wanted.Lists)
                List(wanted, Say, stop.Token);
            else if (command == "backup")
                Backup(wanted, Say, stop.Token);
            else
                Restore(wanted, Say, stop.Token);

            return ExitCode.Success;
        }
        catch (FormatException exception)
        {
            throw new ConfigurationException("the command line", 0, $"{command} {wanted.Place}", exception.Message);
        }
        catch (Exception exception) when (exception is IOException or InvalidDataException or OperationCanceledException)
        {
            Say(exception is OperationCanceledException ? "stopped" : $"{command} failed: {exception.Message}");
            return ExitCode.CommandFailed;
        }

        void OnSignal(PosixSignalContext context)
        {
            context.Cancel = true;
            stop.Cancel();
        }

        void Say(string line)
        {
            output.WriteLine(line);
            output.Flush();
        }
    }

    private static void Backup(BackupArguments wanted, Action<string> output, CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        IBackupStore store = BackupStores.Open(wanted.Place, wanted.Patience, stop);
        (string name, BackupContents contents) = new BackupRun(wanted.Access, [.. wanted.Groups.SelectMany(nodes => nodes)],
            store, output, stop).Run(wanted.Keep);
        RestoreRun.Describe(contents, output);
        output($"written and checked in {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s: {name}");
    }

    private static void List(BackupArguments wanted, Action<string> output, CancellationToken stop)
    {
        BackupCatalog catalog = new(BackupStores.Open(wanted.Place, wanted.Patience, stop));
        foreach (string line in catalog.IsEmpty ? [$"there is no backup in {wanted.Place}"] : catalog.Lines())
            output(line);
    }

    private static void Restore(BackupArguments wanted, Action<string> output, CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        (IBackupStore store, string? given) = BackupStores.Find(wanted.Place, wanted.Patience, stop);
        RestorePreflight preflight = new(wanted, output);
        string name = given ?? (wanted.Name.Length > 0 ? wanted.Name : null)
            ?? new BackupCatalog(store).Choose(wanted.Cluster, () => wanted.IsDryRun ? [] : preflight.GroupIds, output)
            ?? throw new IOException(
                $"there is no backup {(wanted.Cluster.Length > 0 ? $"of cluster {wanted.Cluster} " : "")}in {wanted.Place}");
        using RestoreRun restore = new(wanted, preflight, output, stop);
        try
        {
            if (wanted.IsDryRun)
                restore.Verify(store, name);
            else
                restore.Run(store, name);
        }
        catch (InvalidDataException exception) when (new BackupCatalog(store).Before(name) is { } before)
        {
            throw new IOException($"{exception.Message}. The backup before it is {before}: see --name", exception);
        }

        output(wanted.IsDryRun ? $"{name} is whole; nothing was restored"
            : $"restored in {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s");
    }
}
