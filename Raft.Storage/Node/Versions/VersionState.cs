using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Node;

/// <summary>
/// The application version of one node's state (<see cref="RaftNodeOptions.ApplicationVersion"/>), like the machine
/// version of RabbitMQ's Ra. Changed at startup and then on the apply loop; read by any thread.
/// </summary>
/// <remarks>
/// The version is replicated state. A log entry raises it (<see cref="VersionCoordinator"/>), and snapshots and the
/// checkpoints of a database hold it. A build offers the newest version that it can apply. A node stops at an entry,
/// snapshot or checkpoint whose version exceeds that offer, so no build applies an entry under a version that it does
/// not know. The highest version that the node has met is also kept in a file. That is only a safeguard, which refuses
/// such a build before it votes or changes a file.
/// </remarks>
/// <param name="options">The node's settings.</param>
/// <param name="onChanged">Passes the active version to the state machine.</param>
/// <param name="logger">Receives messages for the operator.</param>
internal sealed class VersionState(RaftNodeOptions options, Action<int> onChanged, ILogger logger)
{
    private volatile int _active;
    private volatile int _required;
    private volatile int _inSnapshot;
    private ReplicaFiles? _files;

    /// <summary>The version in force after the last applied entry.</summary>
    public int Active => _active;

    /// <summary>The highest version known to be committed. It exceeds <see cref="Active"/> during a replay.</summary>
    public int Required => _required;

    /// <summary>The version in the snapshot that was captured or loaded last.</summary>
    public int InSnapshot
    {
        get => _inSnapshot;
        set => _inSnapshot = value;
    }

    /// <summary>The message for a build that is below its cluster's version.</summary>
    public static string Refusal(string subject, int active, int offered) =>
        $"Application version {active} is active in {subject}, but this node's "
        + $"{nameof(RaftNodeOptions.ApplicationVersion)} is {offered}. Start a build that offers {active} or more.";

    /// <summary>The file that holds the highest version which a member has met.</summary>
    public static NumberFile FileOf(ReplicaFiles files) =>
        new(files, ReplicaFiles.VersionName, "the application version");

    /// <summary>Reads the file. Called before anything else touches the directory or the state machine.</summary>
    /// <exception cref="StorageException">This build offers less.</exception>
    public void Open(ReplicaFiles files)
    {
        if (files == _files)
            return;

        _files = files;
        _required = 0;
        try
        {
            _required = files.IsMember ? (int)FileOf(files).Read() : 0;
        }
        catch (LogDamagedException damage)
        {
            logger.LogWarning("The application version is taken from snapshot and log: {Damage}", damage.Message);
        }

        EnsureOffered(_required);
    }

    /// <summary>
    /// Applies a version entry. An entry that does not raise the version is ignored, because a new leader may have
    /// proposed the same version again, or a lower one.
    /// </summary>
    /// <exception cref="StorageException">This build offers less.</exception>
    public void Raise(int version, EntryId entry)
    {
        Affinity.Require(ThreadRole.Apply);
        if (version <= _active)
            return;

        Restore(version);
        logger.LogInformation("Application version {Version} is active from entry {Entry} on", version, entry);
    }

    /// <summary>Takes the version of a state that replaces the current one.</summary>
    /// <exception cref="StorageException">This build offers less.</exception>
    public void Restore(int version)
    {
        Require(version);
        if (version == _active)
            return;

        // A program that sees the version on the node may rely on its state machine having it too.
        onChanged(version);
        _active = version;
    }

    /// <summary>Notes that a version is committed.</summary>
    /// <exception cref="StorageException">This build offers less.</exception>
    public void Require(int version)
    {
        if (version > _required)
        {
            _required = version;
            try
            {
                FileOf(_files!).Write(version);
            }
            catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
            {
                logger.LogWarning("Cannot record application version {Version}: {Reason}", version, exception.Message);
            }
        }

        EnsureOffered(version);
    }

    /// <summary>Called before the state machine gets an entry.</summary>
    /// <exception cref="StorageException">This build has dropped the code of the active version.</exception>
    public void EnsureNotRetired(long index)
    {
        if (_active < options.OldestApplicationVersion && options.Role != MemberRole.Witness)
        {
            throw new StorageException(
                $"Entry {index} belongs to application version {_active}, but this node's "
                + $"{nameof(RaftNodeOptions.OldestApplicationVersion)} is {options.OldestApplicationVersion}. Start a "
                + $"build that still applies version {_active}, and call "
                + $"{nameof(RaftNode<>.RetireVersionsBeforeAsync)}({options.OldestApplicationVersion}) before you "
                + "deploy this one.");
        }
    }

    private void EnsureOffered(int version)
    {
        if (version > options.ApplicationVersion)
            throw new StorageException(Refusal("the cluster", version, options.ApplicationVersion));
    }
}
