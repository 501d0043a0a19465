using System.Runtime.ExceptionServices;

namespace Raft.Storage.Log;

/// <summary>
/// Creates and removes the log's segment files in the background, so that no sync waits for that. Called by the thread
/// that syncs the log, unless documented otherwise.
/// </summary>
internal sealed class SegmentMaintenance(RaftLogOptions options, SegmentSet segments)
{
    private long _segmentStartedAt;
    private long _requestedFillBytes; // of the next segment
    private int _isPreparing; // 1 while a background job prepares the next segment
    private volatile ExceptionDispatchInfo? _fault;

    public void ThrowIfFaulted() => _fault?.Throw();

    public void OnSegmentStarted()
    {
        _segmentStartedAt = Platform.Timestamp;
        _requestedFillBytes = 0;
    }

    /// <summary>Runs disk work on another thread, in no particular order. Callable from any thread.</summary>
    public void Schedule(Action work)
    {
        if (options.HasThread)
            SharedThreads.Files.Post(work);
        else
            options.Schedule(work);
    }

    /// <summary>
    /// Deletes the spare files (old segments kept for reuse) if disk space is low. Callable from any thread.
    /// </summary>
    public void DeleteSpares()
    {
        if (segments.ShouldDeleteSpares)
            InBackground(segments.DeleteSpares);
    }

    public void RemoveBelow(uint sequence) => InBackground(() => segments.RemoveBelow(sequence));

    /// <summary>
    /// Creates the next segment in advance, so that no write has to wait for it. It is filled with zeros gradually,
    /// while the current segment goes from a quarter to three quarters full. Filling it at once would slow all syncs in
    /// the meantime.
    /// </summary>
    public void PrepareNextSegment(uint current, uint usedBytes)
    {
        if (usedBytes < options.BytesOf(current) / 4)
            return;

        uint next = current + 1;
        // Preallocating with zeros shortens syncs but doubles the bytes written, so skip it at high write rates.
        bool preallocate = usedBytes <= options.MaxFillRate * Platform.ElapsedSince(_segmentStartedAt).TotalSeconds;

        long fillTarget = FillTargetAfter(current, usedBytes);

        // The job either fills a further part, or finishes the file because no more zeros are to follow.
        bool completes = !preallocate || fillTarget >= options.BytesOf(next);
        bool hasMoreToDo = completes || fillTarget > _requestedFillBytes;
        if (!hasMoreToDo || segments.Find(next) is not null)
            return;

        bool wasPreparing = Interlocked.Exchange(ref _isPreparing, 1) != 0;
        if (!wasPreparing)
        {
            _requestedFillBytes = fillTarget;
            if (completes)
                CompleteInBackground(next, preallocate);
            else
                FillInBackground(next, fillTarget);
        }
    }

    /// <summary>How many bytes of the next segment should be filled by now, in whole chunks.</summary>
    private long FillTargetAfter(uint current, uint usedBytes)
    {
        // The share rises from 0 at a quarter of the current segment to 1 at three quarters.
        double share = (2.0 * usedBytes / options.BytesOf(current)) - 0.5;
        long chunks = (long)(share * options.BytesOf(current + 1) / SegmentFile.FillChunk) + 1;
        return chunks * SegmentFile.FillChunk;
    }

    // These two are separate methods so that an ordinary sync does not allocate their closures.
    private void FillInBackground(uint next, long length) => PrepareInBackground(() => segments.Fill(next, length));

    private void CompleteInBackground(uint next, bool preallocate) =>
        PrepareInBackground(() => segments.Prepare(next, preallocate));

    private void PrepareInBackground(Action step) => InBackground(() =>
    {
        try
        {
            step();
        }
        finally
        {
            Volatile.Write(ref _isPreparing, 0);
        }
    });

    /// <summary>
    /// Runs file maintenance on another thread. I/O errors are ignored: a segment is created again when it is needed,
    /// and one that could not be deleted is deleted when the log is next opened.
    /// </summary>
    private void InBackground(Action work) => Schedule(() =>
    {
        try
        {
            work();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
        }
        catch (Exception e) when (options.HasThread)
        {
            // The state of the files is unknown, so the next batch fails the log instead of being written.
            _fault = ExceptionDispatchInfo.Capture(e);
        }
    });
}
