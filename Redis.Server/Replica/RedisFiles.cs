using Microsoft.Extensions.Logging;
using Raft.Storage;
using Raft.Storage.Disk;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps the directory of a node in place of one Redis fit for that Redis's return. Redis reads no Raft log, so it
/// would serve the data of the last snapshot, or that of its own old append-only file. A failure here is only logged,
/// because the node's own files are complete without these.
/// </summary>
internal sealed class RedisFiles(
    Consensus consensus, NodeStatus nodeStatus, CommandContext context, ServerOptions options, ILogger logger)
{
    private const string KeptFolder = "before-import";

    // A copy must leave space for the snapshots that follow.
    private const int FreeSpaceFactor = 4;

    // A save that is slower than this, and than shutdown-timeout, is abandoned.
    private const long MinBytesPerSecond = 5_000_000;

    private readonly IInitialData[] _formats =
    [
        .. options.Modules.OfType<ServerModule>()
            .Select(module => module.CreateInitialData(options, context, logger)).OfType<IInitialData>(),
    ];

    private ReplicaFiles Files => consensus.Replica.Files!;

    private bool IsInPlaceOfRedis => options.Raft.ReplacesOneRedis && !nodeStatus.IsOffline;

    /// <summary>Copies an imported RDB file, which the first snapshot is about to replace.</summary>
    public void KeepImport() => Try("The imported file is not kept", () =>
    {
        FileInfo import = new(Files.Snapshots.Path);
        if (!import.Exists)
            return;

        if (options.Raft.TmpfsLogCap is not null || Files.FreeBytes / FreeSpaceFactor < import.Length)
            throw new IOException("the disk has too little space for a copy");

        PrivateFile.Restrict(import.CopyTo(KeptPathOf(import.Name)).FullName);
    });

    /// <summary>Once the node's own files hold the data, makes sure that no Redis loads its former ones.</summary>
    public void Supersede() => Try("A Redis would load old data from this directory",
        () => Array.ForEach(_formats, format => format.Supersede(Files.Snapshots.Path, KeptPathOf)));

    /// <summary>After the last reply of a clean stop, saves all data where a Redis looks for it.</summary>
    public async Task SaveAsync()
    {
        const string stale = "A Redis would not find the latest writes in this directory";
        if (!IsInPlaceOfRedis || nodeStatus.State != NodeState.Up)
            return;

        Supersede();
        if (await TakeSnapshotAsync().ConfigureAwait(false) is { } failure)
            logger.LogWarning("{Consequence}: {Reason}", stale, failure);
        else
            Try(stale, () => Array.ForEach(_formats, format => format.Export(Files.Snapshots.Path)));
    }

    /// <returns>Null if the snapshot has all applied entries; otherwise why it has not.</returns>
    private async Task<string?> TakeSnapshotAsync()
    {
        SnapshotManager snapshots = consensus.Replica.Snapshots;
        if (snapshots.Latest.Last.Index >= consensus.ApplyLoop.AppliedIndex)
            return null;

        using CancellationTokenSource done = new();
        TimeSpan limit = options.ShutdownTimeout
            + TimeSpan.FromSeconds(1 + (context.Databases.UsedMemory / MinBytesPerSecond));
        Task<string?> saving = snapshots.TakeAsync(keepsTail: true, waits: true);
        await Task.WhenAny(saving, Platform.Delay(limit, done.Token)).ConfigureAwait(false);
        done.Cancel();
        return saving.IsCompleted ? await saving.ConfigureAwait(false) : "the snapshot takes too long";
    }

    /// <summary>An unused path in the folder for Redis's old files.</summary>
    private string KeptPathOf(string name)
    {
        string folder = Directory.CreateDirectory(Path.Combine(Files.Path, KeptFolder)).FullName;
        PrivateFile.Restrict(folder);
        string first = Path.Combine(folder, name);
        string path = first;
        for (int number = 2; Path.Exists(path); number++)
            path = $"{first}.{number}";

        logger.LogInformation("The former {Name} is kept as {Path}. Delete it when it is no longer needed", name, path);
        return path;
    }

    private void Try(string consequence, Action action)
    {
        // The files in a directory that several nodes share are not this node's alone.
        if (!IsInPlaceOfRedis || Files.Path != options.Directory || Platform.IsSimulated)
            return;

        try
        {
            action();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("{Consequence}: {Reason}", consequence, exception.Message);
        }
    }
}
