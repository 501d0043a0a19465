using System.Diagnostics;
using System.Runtime.InteropServices;
using Redis.Server.Configuration;

namespace Redis.Server.Operations;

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
            if (command == "backup")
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

    private static void Restore(BackupArguments wanted, Action<string> output, CancellationToken stop)
    {
        (IBackupStore store, string? given) = BackupStores.Find(wanted.Place, wanted.Patience, stop);
        string name = given ?? (wanted.Name.Length > 0 ? wanted.Name
            : BackupStores.NewestFirst(store) is [var newest, ..] ? newest
            : throw new IOException($"there is no backup in {wanted.Place}"));
        if (wanted.IsDryRun)
        {
            store.Read(name, stream => BackupArchive.Read(stream,
                contents => RestoreRun.Describe(contents, output),
                (_, _) => stop.ThrowIfCancellationRequested()));
            output($"{name} is whole; nothing was restored");
            return;
        }

        long start = Stopwatch.GetTimestamp();
        using RestoreRun restore = new(wanted, output, stop);
        try
        {
            restore.Run(store, name);
        }
        catch (InvalidDataException exception) when (BackupStores.NewestFirst(store)
            .FirstOrDefault(other => string.CompareOrdinal(other, name) < 0) is { } before)
        {
            throw new IOException($"{exception.Message}. The backup before it is {before}: see --name", exception);
        }

        output($"restored in {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s");
    }
}
