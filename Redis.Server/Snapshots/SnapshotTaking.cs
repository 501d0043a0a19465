using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server;

/// <summary>
/// Takes snapshots while the node keeps serving: the keyspace is serialised in slices on the application's turn, a
/// thread of its own writes and syncs the file, and only then Raft may drop the log behind it.
/// </summary>
internal sealed class SnapshotTaking(
    Application application, Consensus consensus, NodeIdentity self, DiskRoom room, CommandContext context,
    ServerOptions options, ILogger logger)
{
    // About a third of a millisecond of work, which is how long a request may have to wait for a slice.
    private const int SliceBytes = 64 * 1024;

    // Pause after a snapshot that failed, for example because the disk was full: so long, and this many times as long as
    // the attempt took. Where data was deleted since, the next one may fit.
    private static readonly TimeSpan Rest = TimeSpan.FromSeconds(5);
    private const int RestFactor = 4;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    // The pieces of a copy are only in the log, which must be kept until the copy is complete.
    private const string IsCopying = "the cluster is copying data that replace its own";

    private const string IsBusy = "a snapshot is in progress already";

    private int _busy;
    private long _failedAt;
    private long _failedMemory;
    private long _startedAt;
    private SnapshotView? _view;
    private long _keys;

    /// <summary>Snapshots this node has taken since start.</summary>
    public long Taken { get; private set; }

    /// <summary>How long the last one took in seconds, or -1.</summary>
    public long LastSeconds { get; private set; } = -1;

    /// <summary>How long the one in progress has taken so far in seconds, or -1.</summary>
    public long CurrentSeconds => IsInProgress ? (long)Platform.ElapsedSince(_startedAt).TotalSeconds : -1;

    /// <summary>Whether the last attempt succeeded.</summary>
    public bool LastSucceeded => ConsecutiveFailures == 0;

    public int ConsecutiveFailures { get; private set; }

    /// <summary>Unix time in seconds of the last one; of the start, as in Redis, before the first.</summary>
    public long LastSavedAt { get; private set; } = RaftClock.Now / 1000;

    /// <summary>The last entry of the snapshot that is being taken, or none.</summary>
    public EntryId InProgress { get; private set; }

    public bool IsInProgress => Volatile.Read(ref _busy) != 0;

    /// <summary>
    /// How long the log may become. Every snapshot has all answers to requests with a token, and their number grows
    /// with the rate of requests: at a fixed length each request would pay for all the others. Any thread.
    /// </summary>
    public long MostLog =>
        long.CreateSaturating(options.Raft.LogMaxFileSize + (2 * (Int128)context.Databases.Answers.MemoryBytes));

    /// <summary>Whether one may begin that nobody asked for.</summary>
    private bool IsReady => !IsInProgress && context.Following.Copy is null
        && (LastSucceeded || context.Databases.UsedMemory < _failedMemory / 16 * 15
            || Platform.ElapsedSince(_failedAt)
                > Rest + (RestFactor * Stopwatch.GetElapsedTime(_startedAt, _failedAt)));

    /// <summary>
    /// Whether the log has become too long. A peer that is just receiving the latest snapshot would have to begin anew
    /// with the next, over and over where writes are faster than its link; so it gets a while, if the disk has room.
    /// </summary>
    /// <param name="size">Of the log.</param>
    /// <param name="limit">What it may be: <see cref="MostLog"/>, or less on a disk with little room.</param>
    /// <param name="latest">The snapshot that the node has: without an entry behind it there is no need.</param>
    public bool IsDue(long size, long limit, SnapshotId latest)
    {
        const int patience = 4;
        long most = limit < MostLog ? limit + (limit / 4) : patience * limit;
        return size > limit && IsReady && application.AppliedIndex > latest.Last.Index
            && (size > most || !consensus.Read((server, _) => server.IsSendingSnapshot, false));
    }

    /// <summary>
    /// Takes a snapshot of the state as it is when the application gets to it. Null when it is done; otherwise why not.
    /// </summary>
    /// <param name="store">Where it goes.</param>
    /// <param name="keepsTail">Whether some of the log stays for followers that are a little behind.</param>
    public Task<string?> RunAsync(SnapshotStore store, bool keepsTail)
    {
        if (options.Raft.Failures.SnapshotDisable)
            return Task.FromResult<string?>("snapshots are disabled");

        if (application.AppliedIndex == 0)
            return Task.FromResult<string?>("nothing has been applied yet");

        if (context.Following.Copy is not null)
            return Task.FromResult<string?>(IsCopying);

        if (Interlocked.Exchange(ref _busy, 1) != 0)
            return Task.FromResult<string?>(IsBusy);

        Completion<string?> done = new();
        _startedAt = Platform.Timestamp;
        try
        {
            BackgroundThread.Start("snapshot", () => done.SetResult(Run(store, keepsTail)));
        }
        catch (IOException exception)
        {
            done.SetResult(End(exception.Message));
        }

        return done.Task;
    }

    /// <summary>
    /// As <see cref="RunAsync"/>, but behind the one that is being taken: all that was applied when this was called is
    /// in the file.
    /// </summary>
    public async Task<string?> RunNextAsync(SnapshotStore store, bool keepsTail)
    {
        string? failure;
        while ((failure = await RunAsync(store, keepsTail).ConfigureAwait(false)) == IsBusy)
            await Platform.Delay(PollInterval).ConfigureAwait(false);

        return failure;
    }

    private string? Run(SnapshotStore store, bool keepsTail)
    {
        string? failure;
        try
        {
            failure = Take(store, keepsTail);
        }
        catch (Exception exception) when (exception is IOException or StorageException or UnauthorizedAccessException)
        {
            failure = exception.Message;
        }

        return End(failure);
    }

    private string? End(string? failure)
    {
        ConsecutiveFailures = failure is null ? 0 : ConsecutiveFailures + 1;
        if (failure is null)
        {
            Taken++;
            LastSavedAt = RaftClock.Now / 1000;
            LastSeconds = (long)Platform.ElapsedSince(_startedAt).TotalSeconds;
        }
        else
        {
            _failedAt = Platform.Timestamp;
            _failedMemory = context.Databases.UsedMemory;
            logger.LogWarning("No snapshot was taken: {Reason}", failure);
        }

        InProgress = EntryId.None;
        Volatile.Write(ref _busy, 0);
        return failure;
    }

    private string? Take(SnapshotStore store, bool keepsTail)
    {
        SnapshotSink sink = new();
        application.RunOnTurn(() => Begin(sink));
        if (_view is null)
            return IsCopying;

        try
        {
            using SnapshotStream stream = store.Create(InProgress);
            BackgroundThread slices = BackgroundThread.Start("snapshot slices", () => Serialise(sink));
            ulong? checksum = sink.WriteTo(stream);
            slices.Join();
            Platform.Sleep(options.Raft.Failures.SnapshotDelay);
            Dawdle();
            if (checksum is null || options.Raft.Failures.SnapshotFail)
                return options.Raft.Failures.SnapshotFail ? "raft.snapshot-fail is set" : "it was given up";

            if (stream.Commit(checksum.Value) is { } id)
            {
                consensus.Step(server => room.SnapshotTaken(server, id, keepsTail));
                logger.LogInformation("Snapshot up to entry {Last}: {Bytes} bytes in {File}", id.Last, id.Size,
                    store.Path);
            }

            return null;
        }
        finally
        {
            application.RunOnTurn(EndView);
        }
    }

    /// <summary>It refers to values that it has written, which may have been deleted since.</summary>
    private void EndView()
    {
        _view?.Dispose();
        _view = null;
    }

    /// <summary>rdb-key-save-delay: as if each key took that long, until the option says otherwise.</summary>
    private void Dawdle()
    {
        long started = Platform.Timestamp;
        while (Platform.ElapsedSince(started).TotalMicroseconds < options.Raft.Failures.KeySaveDelay * _keys)
            Platform.Sleep(1);
    }

    /// <summary>Fixes the moment: everything applied so far is in the snapshot, nothing later.</summary>
    private void Begin(SnapshotSink sink)
    {
        if (context.Following.Copy is not null)
            return;

        _keys = context.Databases.Count;
        InProgress = application.LastApplied;
        bool isForOldVersions = context.Version == GroupVersion.Oldest;
        _view = SnapshotView.Begin(context.Databases, Extras(), sink, compress: true, isForOldVersions);
    }

    private RdbExtras Extras()
    {
        EntryId last = application.LastApplied;
        RdbExtras extras = [];
        new SnapshotFields(last, application.ClusterTime, self.ClusterId,
            consensus.ConfigurationAt(last.Index)).AddTo(extras);
        foreach (ISnapshotPart part in context.SnapshotParts)
            part.Save(extras);

        return extras;
    }

    /// <summary>
    /// Writes the state as a snapshot into memory and loads it from there (DEBUG RELOAD). Application's turn; not
    /// beside <see cref="RunAsync"/>.
    /// </summary>
    public void Reload()
    {
        SnapshotSink sink = new(long.MaxValue);
        using (SnapshotView view = SnapshotView.Begin(context.Databases, Extras(), sink, compress: true))
        {
            while (!view.Step(int.MaxValue))
            {
            }
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        file.Position = 0;
        RdbReader reader = new(file, context.Options);
        Databases loaded = new() { Now = application.ClusterTime };
        reader.Load(loaded);
        context.Databases.TakeOver(loaded);
        foreach (ISnapshotPart part in context.SnapshotParts)
            part.Restore(reader.Extras);
    }

    /// <summary>
    /// Slice by slice. While the node has other things to do they get at least as much of its time: clients' requests,
    /// and the other threads that these take.
    /// </summary>
    private void Serialise(SnapshotSink sink)
    {
        bool isDone = false;
        long before = 0;
        while (!isDone)
        {
            long done = 0;
            application.RunOnTurn(() =>
            {
                done = application.WorkDone;
                isDone = _view?.Step(SliceBytes) ?? true; // there is none if the file could not be written
            });
            if (!isDone && (done != before || sink.IsFull))
                Platform.Sleep(1);

            before = done;
        }
    }
}
