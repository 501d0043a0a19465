using System.IO.Pipelines;
using Raft.Core;
using Raft.Storage.Driver;

namespace Raft.Storage.Node;

/// <summary>
/// Writes and restores the backups of a <see cref="RaftNode{TResult}"/>. A backup is a snapshot. This class adapts the
/// synchronous snapshot code to the application's asynchronous streams.
/// </summary>
internal static class NodeBackup
{
    private const int BufferSize = 64 * 1024;
    private const int FirstNodeId = 1;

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
        using FileStream? copy = await CopyUnlessSeekableAsync(backup, cancellation).ConfigureAwait(false);
        await Platform.Run(() => Restore(options, copy ?? backup, cancellation), cancellation).ConfigureAwait(false);
    }

    /// <summary>
    /// The checksum is verified before anything is used, so a backup is read twice. A stream that cannot seek is
    /// therefore copied to a temporary file first. Returns null for any other.
    /// </summary>
    public static async Task<FileStream?> CopyUnlessSeekableAsync(Stream backup, CancellationToken cancellation)
    {
        if (backup.CanSeek)
            return null;

        FileStream copy = new(
            Path.GetTempFileName(), FileMode.Open, FileAccess.ReadWrite, FileShare.None, BufferSize,
            FileOptions.DeleteOnClose);
        try
        {
            await backup.CopyToAsync(copy, cancellation).ConfigureAwait(false);
            return copy;
        }
        catch
        {
            await copy.DisposeAsync().ConfigureAwait(false);
            throw;
        }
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

    private static void Restore(RaftNodeOptions options, Stream backup, CancellationToken cancellation)
    {
        using ReplicaFiles files = options.OpenFiles();
        if (files.IsMember || files.Snapshots.Exists)
        {
            throw new InvalidOperationException(
                $"'{options.Directory}' is in use, and its data may be newer than the backup. Start the node without a "
                + "restore, or restore into a new directory.");
        }

        ClusterSurvey survey = new(options) { WaitsForMembers = options.Members.Count > 1 };
        if (Platform.Wait(survey.RunAsync(static () => ClusterConfiguration.Empty, cancellation)) is { } evidence)
        {
            throw new InvalidOperationException(
                $"{ClusterSurvey.Refusal(evidence)} Start this node without a restore, and it joins. To replace that "
                + $"cluster, stop it first. For a separate one, leave its nodes out of {nameof(options.Members)}.");
        }

        files.Directory.Delete(ReplicaFiles.AcceptedName); // an earlier accepted loss must not override the backup
        FoundCluster(files, options, backup, awaitsMembers: true);
    }

    /// <summary>Writes a backup's state as a snapshot with a new cluster id, term and membership.</summary>
    /// <returns>The snapshot's last entry.</returns>
    public static EntryId FoundCluster(ReplicaFiles files, RaftNodeOptions options, Stream backup, bool awaitsMembers)
    {
        RaftSnapshot original = NodeSnapshot.Read(
            backup, "the backup", clusterId: null, out Stream state, out NodeSnapshotContent content);
        int applicationVersion = NodeSnapshot.ReadVersion(state, content);
        if (applicationVersion > options.ApplicationVersion)
        {
            throw new StorageException(
                VersionState.Refusal("the backup", applicationVersion, options.ApplicationVersion));
        }

        state.Position = 0;
        string clusterId = ReplicaFiles.NewClusterId();

        // Programs use terms as fencing tokens, so the new term must exceed those that the old cluster reached after
        // the backup. They are unknown, so it normally comes from the wall clock, which outruns elections.
        long term = RestoredTerms.After(original.Id.Last.Term, options.TimeProvider);
        EntryId last = new(term, original.Id.Last.Index);
        ClusterConfiguration onlyThisNode = ClusterConfiguration.Empty.With(
            new Member(FirstNodeId, IsVoter: true, options.Address, files.Identity.StoreId));
        using (SnapshotStream file = files.Snapshots.Create(last))
        {
            StateCopy restored = new(last, original.Time, onlyThisNode, content, state.CopyTo);
            ulong checksum = NodeSnapshot.Write(file, clusterId, restored);
            file.Commit(checksum);
        }

        if (!awaitsMembers)
            DurableNoteWriter.Reset(files.Directory, files.MetadataFile); // or the term would imply a lost log

        files.IsWitness = false;
        files.MetadataFile.Update(saved => saved with { Term = term });

        // Keep out the builds that would misread the restored state.
        files.RequireProtocol(NodeCodec.OldestProtocol);
        if (applicationVersion > 0)
            VersionState.FileOf(files).Write(applicationVersion);

        // Save the identity last, so that an interrupted restore does not look like a member's directory.
        files.SaveIdentity(clusterId, FirstNodeId, isFounding: awaitsMembers);
        return last;
    }
}
