using System.IO.Pipelines;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Writes and restores the backups of a <see cref="RaftNode{TResult}"/>. A backup is a snapshot. This class adapts the
/// synchronous snapshot code to the application's asynchronous streams.
/// </summary>
internal static class NodeBackup
{
    private const int BufferSize = 64 * 1024;

    /// <summary>
    /// Runs <paramref name="write"/> against a pipe, and copies the pipe to the destination. The callback has no access
    /// to the destination, so nothing reaches the destination after this method has completed. If the callback is still
    /// running at that point, its next write to the pipe fails.
    /// </summary>
    public static async Task CopyAsync(Func<Stream, Task> write, Stream destination, CancellationToken cancellation)
    {
        // A simulator could neither run the reader on the thread pool, nor suspend the writer within the pipe.
        Pipe pipe = new(new PipeOptions(
            readerScheduler: Platform.IsSimulated ? PipeScheduler.Inline : PipeScheduler.ThreadPool,
            pauseWriterThreshold: Platform.IsSimulated ? int.MaxValue : 16 * BufferSize,
            resumeWriterThreshold: 8 * BufferSize,
            minimumSegmentSize: BufferSize, useSynchronizationContext: false));
        _ = ProduceAsync(write, pipe.Writer);
        try
        {
            await pipe.Reader.CopyToAsync(destination, cancellation).ConfigureAwait(false);
            await destination.FlushAsync(cancellation).ConfigureAwait(false);
        }
        finally
        {
            await pipe.Reader.CompleteAsync(new IOException("The backup was abandoned.")).ConfigureAwait(false);
        }
    }

    /// <summary>Makes a backup the first snapshot of a new cluster.</summary>
    /// <exception cref="InvalidOperationException">The directory belongs to a node.</exception>
    public static async Task RestoreAsync(RaftNodeOptions options, Stream backup, CancellationToken cancellation)
    {
        // The checksum is verified before anything is used, so the backup is read twice. A stream that cannot seek is
        // therefore copied to a temporary file first.
        using FileStream? copy = backup.CanSeek ? null : new FileStream(
            Path.GetTempFileName(), FileMode.Open, FileAccess.ReadWrite, FileShare.None, BufferSize,
            FileOptions.DeleteOnClose);
        if (copy is not null)
            await backup.CopyToAsync(copy, cancellation).ConfigureAwait(false);

        await Platform.Run(() => Restore(options, copy ?? backup), cancellation).ConfigureAwait(false);
    }

    /// <summary>Runs the writer. If the writer throws, the exception reaches the reader through the pipe.</summary>
    private static async Task ProduceAsync(Func<Stream, Task> write, PipeWriter writer)
    {
        try
        {
            BufferedStream stream = new(writer.AsStream(leaveOpen: true), BufferSize);
            await write(stream).ConfigureAwait(false);
            await stream.FlushAsync().ConfigureAwait(false);
            await writer.CompleteAsync().ConfigureAwait(false);
        }
        catch (Exception exception)
        {
            await writer.CompleteAsync(exception).ConfigureAwait(false);
        }
    }

    /// <summary>Writes the backup's state as a snapshot with a new cluster id, term and membership.</summary>
    /// <remarks>
    /// Three kinds of version occur here:
    /// <code>
    /// version of         meaning                            in the code
    /// the application    its commands and state; 0 if none  version (the backup's), ApplicationVersion (this build's)
    /// the protocol       this library's formats and rules   options.Version (the upgrade limit), NodeCodec's constants
    /// a RaftDictionary   a number that each change raises   FirstVersion (the lowest for a change in a given term)
    /// </code>
    /// </remarks>
    private static void Restore(RaftNodeOptions options, Stream backup)
    {
        using ReplicaFiles files = options.OpenFiles();
        if (files.IsMember || files.Snapshots.Exists)
            throw new InvalidOperationException($"'{options.Directory}' is in use: restore into an empty directory.");

        RaftSnapshot taken = NodeSnapshot.Read(
            backup, "the backup", clusterId: null, out Stream state, out NodeSnapshotContent content);
        int version = NodeSnapshot.ReadVersion(state, content);
        if (version > options.ApplicationVersion)
            throw new StorageException(VersionState.Refusal("the backup", version, options.ApplicationVersion));

        state.Position = 0;

        // The new cluster starts at the backup's index, with this node as node 1 and its only voter. Programs use terms
        // as fencing tokens, so its term must exceed those that the old cluster reached after the backup. They are
        // unknown, so the term comes from the wall clock, which outruns elections. If the clock is too far behind, or
        // options.Version is below TypedVersion, a large margin is added to the backup's term instead.
        string clusterId = ReplicaFiles.NewClusterId();
        EntryId last = new(
            RestoredTerms.After(taken.Id.Last.Term, options.TimeProvider, options.Version), taken.Id.Last.Index);
        ClusterConfiguration alone = ClusterConfiguration.Empty.With(
            new Member(1, true, options.Address, files.Identity.StoreId));
        using (SnapshotStream file = files.Snapshots.Create(last))
        {
            file.Commit(NodeSnapshot.Write(
                file, clusterId, new StateCopy(last, taken.Time, alone, content, state.CopyTo)));
        }

        files.MetadataFile.Update(saved => saved with { Term = last.Term });

        // Require a protocol that keeps out the releases which would misread this state. From TypedVersion (0.4.0) on,
        // a term taken from the clock also raises dictionary versions above the lost ones. An earlier release would
        // number the same changes differently, and diverge. ApplicationVersionsVersion (0.7.0) includes TypedVersion.
        if (version > 0)
        {
            files.RequireProtocol(NodeCodec.ApplicationVersionsVersion);
            VersionState.FileOf(files).Write(version);
        }
        else if (RestoredTerms.FirstVersion(last.Term) > 0) // the term was derived from the time of a restore
        {
            files.RequireProtocol(NodeCodec.TypedVersion);
        }

        // Save the identity last, so that an interrupted restore does not look like a member's directory.
        files.SaveIdentity(clusterId, nodeId: 1, isFounding: true);
    }
}
