using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools.Log;

/// <summary>
/// <c>log verify</c>: checks the metadata, log and snapshot of a data directory, and that they belong together, as a
/// starting node would. It also accepts the data directory of a program that embeds the Raft library
/// (<see cref="RaftNode{TResult}"/>).
/// </summary>
internal sealed class DirectoryCheck(string directory, SnapshotCheck loading, TextWriter output)
{
    // The snapshot's file name in a program that embeds the Raft library.
    private const string EmbeddedSnapshot = "raft.snapshot";
    private const string DefaultSnapshot = "dump.rdb";

    private static readonly PosixDisk Disk = new();

    // Each check uses what the earlier ones have found. The identity stays null if the metadata is unusable.
    private Metadata? _identity;

    // The entry just before the log's first entry. The snapshot must reach at least this far.
    private EntryId _logBase;
    private bool _isIntact = true;

    // Why only the snapshot's checksum was verified.
    private string? _omission;

    /// <summary>
    /// Whether a node can start from the directory. A failed check does not stop the remaining checks.
    /// </summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="snapshotName">The node's dbfilename; null to detect it.</param>
    /// <param name="context">Receives the findings.</param>
    public static bool Run(string directory, string? snapshotName, ToolContext context) =>
        new DirectoryCheck(directory, context.SnapshotCheck, context.Output).Run(snapshotName);

    /// <summary>
    /// Guesses dbfilename, which the directory does not record. A file with a default snapshot name is preferred.
    /// Otherwise the snapshot must be the only file that ends in ".rdb" or has an RDB header.
    /// </summary>
    public static string FindSnapshot(string directory)
    {
        IReadOnlyList<string> names = Disk.List(directory);
        if (names.FirstOrDefault(name => name is DefaultSnapshot or EmbeddedSnapshot) is { } usual)
            return usual;

        string[] found = [.. names.Where(name => MayBeSnapshot(directory, name))];
        if (found.Length > 1)
        {
            string list = string.Join(", ", found.Order(StringComparer.Ordinal));
            throw new StorageException($"Several files could be the snapshot. Name one with --dbfilename: {list}.");
        }

        return found.FirstOrDefault(DefaultSnapshot);
    }

    /// <summary>The name of the log in a data directory.</summary>
    /// <exception cref="StorageException">The directory does not have exactly one log.</exception>
    public static string FindLog(string directory)
    {
        if (LogTool.LogsIn(directory) is not [var log])
            throw new StorageException($"There is not exactly one log in '{directory}'.");

        return log;
    }

    /// <summary>Copies the metadata and the log of a data directory, and returns the log's name.</summary>
    /// <exception cref="StorageException">The directory does not have exactly one log.</exception>
    public static string CopyLog(string directory, string destination)
    {
        string log = FindLog(directory);
        foreach (string name in LogTool.SegmentsIn(directory).Append(MetadataFile.FileName))
        {
            using FileStream from = new(
                Path.Combine(directory, name), FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            using FileStream to = File.Create(Path.Combine(destination, name));
            from.CopyTo(to);
        }

        return log;
    }

    private static bool MayBeSnapshot(string directory, string name)
    {
        if (name.EndsWith(".rdb", StringComparison.Ordinal))
            return true;

        bool isCopyOfSnapshot = name.Contains(".rdb", StringComparison.Ordinal); // it has a suffix after ".rdb"
        if (isCopyOfSnapshot || name.EndsWith(".tmp", StringComparison.Ordinal))
            return false;

        string path = Path.Combine(directory, name);
        return new FileInfo(path).Length > 0 && IsRdbFile(path);
    }

    private static bool IsRdbFile(string path)
    {
        using IDiskFile file = Disk.Open(path, DiskOpen.Read);
        Span<byte> magic = stackalloc byte[5];
        return magic[..file.Read(magic, 0)].SequenceEqual("REDIS"u8);
    }

    private bool Run(string? snapshotName)
    {
        string[] logs = [];
        Check(() =>
        {
            RecoverySwap.ThrowIfUnfinished(directory);
            logs = LogTool.LogsIn(directory);
            if (logs.Length == 0)
                throw new StorageException($"There is no log in '{directory}'.");
        });
        if (!_isIntact)
            return false;

        Check(CheckMetadata);
        foreach (string log in logs)
            Check(() => CheckLog(log, isOnly: logs.Length == 1));

        Check(() => HoldFile.ReadVerified(Disk, Path.Combine(directory, HoldFile.FileName)));
        Check(() => LeaseFile.Verify(Disk, directory));
        Check(() => CheckSnapshot(Path.Combine(directory, snapshotName ?? FindSnapshot(directory))));
        output.WriteLine(!_isIntact ? "A node cannot start from this directory."
            : _omission is null ? "The directory is sound."
            : "No file is damaged, but it is not known whether the snapshot loads.");
        return _isIntact;
    }

    private void Check(Action check)
    {
        try
        {
            check();
        }
        catch (Exception exception) when (exception is StorageException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine(exception.Message);
            _isIntact = false;
        }
    }

    private void CheckMetadata()
    {
        string path = Path.Combine(directory, MetadataFile.FileName);
        (Metadata? found, bool hasBothCopies) = Disk.Exists(path) ? LogTool.ReadMetadata(path) : default;
        if (found is not { ClusterId.Length: > 0 })
            throw new StorageException($"'{path}', which holds the node's identity and vote, is missing or empty.");

        _identity = found;
        output.WriteLine(
            $"{MetadataFile.FileName}: node {found.NodeId} of cluster {found.ClusterId}, term {found.Term}.");
        if (!hasBothCopies)
            output.WriteLine("warning: one of its two copies is damaged or older. The node repairs that when it starts.");
    }

    private void CheckLog(string log, bool isOnly)
    {
        // Check for lost entries only if there is a single log. If there are several, the node uses one, and the others
        // may be older copies.
        if (_identity is not null && isOnly)
            CheckNothingIsLost(log);

        _logBase = LogTool.Verify(directory, log, output, _identity);
    }

    /// <summary>
    /// Checks that the node has lost no entries or vote. LossCheck's constructor reads the evidence of what was once on
    /// disk. It must run first: if the node is running, the log and the metadata that are read afterwards can then only
    /// be newer.
    /// </summary>
    private void CheckNothingIsLost(string log)
    {
        LossCheck check = new(Disk, directory, log);
        LogRecovery records = LogRecovery.Inspect(Disk, directory, log);
        Metadata metadata = LogTool.ReadMetadata(Path.Combine(directory, MetadataFile.FileName)).Current;
        if (check.Find(metadata, records, hasSnapshot: false) is { } loss) // a snapshot matters only without a log
            throw new LogDamagedException(loss) { WayOut = "A sole member with raft.standalone yes starts anyway." };
    }

    private void CheckSnapshot(string path)
    {
        EntryId? last = null;
        if (Disk.Exists(path))
        {
            last = Path.GetFileName(path) == EmbeddedSnapshot && !IsRdbFile(path)
                ? LogTool.VerifyNodeSnapshot(path, _identity?.ClusterId) : VerifyRdbFile(path);
        }

        if (_logBase.Index > (last?.Index ?? 0))
        {
            string state = last is null ? "is missing" : $"ends with entry {last}";
            throw new SnapshotDamagedException(path, $"{state}, but the log begins only after entry {_logBase}");
        }

        string result = _omission is null ? "is sound" : $"has the right checksum, but {_omission}";
        output.WriteLine(last is null ? "There is no snapshot."
            : $"{Path.GetFileName(path)}: the snapshot up to entry {last} {result}.");
    }

    /// <summary>Checks that the snapshot loads, and returns the last log entry that it covers.</summary>
    private EntryId VerifyRdbFile(string path)
    {
        // A running node may replace the file meanwhile.
        using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        LoadVerdict verdict = loading.Run(file, CancellationToken.None);
        if (verdict.Outcome != LoadOutcome.Loads && RdbChecksum.Matches(file) == false)
        {
            string damage = verdict.HasFailed ? verdict.Reason : "Its checksum does not match";
            throw new SnapshotDamagedException(path, new RdbFormatException(damage));
        }

        if (verdict.Outcome == LoadOutcome.LacksMemory)
            _omission = verdict.Reason;
        else if (verdict.Outcome != LoadOutcome.Loads)
            throw new StorageException($"'{path}' is whole, but cannot be loaded by this version: {verdict.Reason}.");

        foreach (string warning in verdict.Warnings)
            output.WriteLine($"warning: {warning}.");

        file.Position = 0;
        SnapshotFields? fields = SurvivorFiles.ReadFields(file);
        if (fields is not null && (_identity is null || fields.ClusterId == _identity.ClusterId))
            return fields.Last;
        string owner = fields is null ? "a redis-server" : $"cluster '{fields.ClusterId}'";
        throw new ForeignFileException(path, owner, $"a node of cluster '{_identity?.ClusterId}'");
    }
}
