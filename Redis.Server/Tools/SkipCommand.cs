using System.Globalization;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Log;
using Redis.Server.Tools.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The subcommand <c>skip</c>, with which an operator discards a committed entry that crashes or hangs the nodes. It is
/// RAFT.HELD SKIP for a stopped node. It only records the request, because one directory does not show whether another
/// member has applied the entry. The leader decides once the nodes run.
/// </summary>
internal static class SkipCommand
{
    public static Subcommand Subcommand =>
        new("skip", "Has a stopped node ask its cluster to skip an entry that cannot be applied.", Define);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Describe("The node then starts without applying the entry, and recover leaves it out.");
        Lazy<IReadOnlyList<long>> index = syntax.Positional("index", "The entry's index.", ParseIndex, max: 1);
        Lazy<string?> directory = syntax.Text("--dir", "directory", "The node's data directory.", isRequired: true);
        Lazy<bool> force = syntax.Flag("--force", "Even if a node may have applied the entry.");
        syntax.Handle(context =>
        {
            try
            {
                return Run(directory.Value!, index.Value[0], force.Value, context.Output);
            }
            catch (Exception exception)
                when (exception is StorageException or IOException or UnauthorizedAccessException)
            {
                if (exception is DataDirectoryLockedException locked)
                {
                    context.Output.WriteLine($"The data directory '{locked.Directory}' is in use by another process. "
                        + "Stop the node first, or send RAFT.HELD SKIP to the running cluster.");
                    return ExitCode.DirectoryLocked;
                }

                context.Output.WriteLine(exception.Message);
                Exception cause = exception.InnerException ?? exception;
                return cause is StorageException ? ExitCode.DataDamaged : ExitCode.DirectoryUnusable;
            }
        });
    }

    private static long ParseIndex(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long index) && index > 0
            ? index : throw new FormatException("expected the index of an entry");

    private static int Run(string directory, long index, bool isForced, TextWriter output)
    {
        if (!Directory.Exists(directory))
        {
            output.WriteLine($"There is no directory '{directory}'.");
            return ExitCode.CommandFailed;
        }

        if (LogTool.LogsIn(directory) is not [string logName])
        {
            output.WriteLine($"There is not exactly one log in '{directory}'.");
            return ExitCode.CommandFailed;
        }

        if (Describe(directory, logName, index, output) is not { } entry)
        {
            output.WriteLine($"The log in '{directory}' has no entry {index}.");
            return ExitCode.CommandFailed;
        }

        output.WriteLine($"entry {index}: {entry}");
        using ReplicaFiles files = new(directory, logName, DirectoryCheck.FindSnapshot(directory));
        if (EntryHolds.RequestSkip(files, index, isForced) is not { } part)
        {
            output.WriteLine("This node has applied it, so its client may have got a reply. Nothing was changed.");
            return ExitCode.CommandFailed;
        }

        // An entry may hold several pipelined requests, of which only one may need to be skipped.
        string subject = part.Ordinal == EntryPart.Whole ? "the whole entry" : $"its request {part.Ordinal + 1}";
        output.WriteLine($"Recorded. Start all nodes: they skip {subject}, unless one of them has applied it.");
        return ExitCode.Success;
    }

    /// <summary>The entry's commands; null if the log does not have it.</summary>
    private static string? Describe(string path, string logName, long index, TextWriter output)
    {
        using DataDirectory directory = DataDirectory.Open(path, new PosixDisk());
        using MetadataFile metadata = MetadataFile.Open(directory);
        string clusterId = metadata.Current.ClusterId;
        int nodeId = metadata.Current.NodeId;
        RaftLogOptions options = new() { ClusterId = clusterId, NodeId = nodeId, FileName = logName };
        LossCheck check = new(directory.Disk, path, logName);
        LogRecovery records = LogRecovery.Inspect(directory.Disk, path, logName);

        // Check whether files have lost entries or a vote that were once synced. hasSnapshot matters only without a
        // log.
        if (check.Find(metadata.Current, records, hasSnapshot: false) is not { } loss)
            return ReadEntry(directory, options, index);

        // Opening the log would remove the evidence of that loss, so read the entry from a copy. The skip is still
        // recorded, because the subcommand recover may need it.
        output.WriteLine($"WARNING: {loss.Text} This node cannot start, so only recover will use the skip.");
        DirectoryInfo scratch = Directory.CreateTempSubdirectory("redis-raft-skip-");
        try
        {
            DirectoryCheck.CopyLog(path, scratch.FullName);
            using DataDirectory copy = DataDirectory.Open(scratch.FullName, directory.Disk);
            return ReadEntry(copy, options, index);
        }
        finally
        {
            scratch.Delete(recursive: true);
        }
    }

    private static string? ReadEntry(DataDirectory directory, RaftLogOptions options, long index)
    {
        // The log notes the entries that raise the group version, so that a newer release's log can be refused.
        using RaftLog log = RaftLog.Open(directory, options with { NotedKind = EntryPayload.Version });
        NewerEntries.Check(log);
        if (log.Slice(index, 1, long.MaxValue).Span is not [var entry])
            return null;
        if (entry.Type == EntryType.Application)
            return new EntryText(command: "", text: []).Describe(entry.Payload.Span);
        return $"({entry.Type})";
    }
}
