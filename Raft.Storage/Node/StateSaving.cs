using System.Buffers.Binary;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Saves a state machine in snapshots, each time that the log has grown enough or has little room. On the state
/// machine's turn, but for writing a view of the state.
/// </summary>
internal sealed class StateSaving<TResult>(
    IStateMachine<TResult> machine, AppliedProposals proposals, KeptResults<TResult> results, NodeMember member,
    MemberFiles files, RaftNodeOptions options, ILogger logger)
{
    // Pause in milliseconds after a snapshot that failed, for example because the disk was full: so long, and this many
    // times as long as the attempt took.
    private const int Rest = 5000;
    private const int RestFactor = 4;

    private Task _writing = Task.CompletedTask;
    private long _sizeBefore;
    private long _saved;
    private long _interval = options.IntervalAfter(0);
    private long _restsUntil;
    private volatile bool _hasFailed;

    /// <summary>Whether the last attempt succeeded. Any thread.</summary>
    public bool CanSave => !_hasFailed;

    /// <summary>Up to here the state is in a snapshot, which the store has.</summary>
    public void IsSaved(long index)
    {
        Volatile.Write(ref _interval, options.IntervalAfter(files.Snapshots.Id.Size));
        Volatile.Write(ref _saved, index);
    }

    /// <summary>Whether it is time to <see cref="Save"/>.</summary>
    /// <param name="applied">The last entry in the state.</param>
    public bool IsDue(long applied)
    {
        long size = files.Log!.FileSize;
        _sizeBefore = Math.Min(_sizeBefore, size);
        long growth = size - _sizeBefore;
        long interval = Volatile.Read(ref _interval); // the store is not asked: its lock is held while it reads
        if ((growth < interval && !member.Room.IsNarrow) || applied <= Volatile.Read(ref _saved)
            || !_writing.IsCompleted || options.TimeProvider.Milliseconds() < Volatile.Read(ref _restsUntil))
        {
            return false;
        }

        long limit = member.Room.LogLimit;
        return (size > limit && growth > limit / 4) || (growth >= interval && member.Turns.TryTake());
    }

    /// <summary>Saves the state as it is.</summary>
    /// <param name="last">The last entry in it.</param>
    /// <param name="time">That entry's.</param>
    public void Save(EntryId last, long time)
    {
        _sizeBefore = files.Log!.FileSize;
        ClusterConfiguration members = MembersAt(last);
        if (members.UsedIds.Count == 0)
            return; // the node stops

        StateCopy copy = Copy(last, time, members, out bool isView);
        if (isView)
        {
            _writing = Task.Factory.StartNew(
                () => WriteAside(copy), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        }
        else
        {
            Write(copy);
        }
    }

    /// <summary>The members as of an entry; none: the node stops.</summary>
    public ClusterConfiguration MembersAt(EntryId last) =>
        member.Look(server => server.ConfigurationAt(last.Index), ClusterConfiguration.Empty);

    /// <summary>The state as it is.</summary>
    /// <param name="last">The last entry that was applied.</param>
    /// <param name="time">Its time.</param>
    /// <param name="members">As of that entry.</param>
    /// <param name="isView">Whether it can be written while entries go on; otherwise it is to be written now.</param>
    public StateCopy Copy(EntryId last, long time, ClusterConfiguration members, out bool isView)
    {
        byte[] latest = proposals.Encode();
        Action<Stream> kept = results.Capture();
        Action<Stream>? view = machine.Capture();
        isView = view is not null;
        Action<Stream> state = view ?? machine.Save;
        NodeSnapshotContent content = latest.Length > 0 ? NodeSnapshotContent.ProposalsResultsAndState
            : results.IsAny ? NodeSnapshotContent.ResultsAndState : NodeSnapshotContent.State;
        return new StateCopy(last, time, members, content, stream =>
        {
            if (content == NodeSnapshotContent.ProposalsResultsAndState)
            {
                byte[] length = new byte[sizeof(int)];
                BinaryPrimitives.WriteInt32LittleEndian(length, latest.Length);
                stream.Write(length);
                stream.Write(latest);
            }

            if (content != NodeSnapshotContent.State)
                kept(stream);

            state(stream);
        });
    }

    /// <summary>Waits until nothing is written any more.</summary>
    public void End() => _writing.Wait();

    private void WriteAside(StateCopy copy)
    {
        try
        {
            Write(copy);
        }
        catch (Exception exception)
        {
            member.Fail(exception);
        }
    }

    private void Write(StateCopy copy)
    {
        long began = options.TimeProvider.Milliseconds();
        try
        {
            using SnapshotStream file = files.Snapshots.Create(copy.Last);
            ulong checksum = NodeSnapshot.Write(file, files.Identity.ClusterId, copy);
            if (file.Commit(checksum) is { } id)
            {
                member.Step(server => member.Room.SnapshotTaken(server, id));
                logger.LogInformation("Saved a snapshot of {Size} bytes, up to entry {Last}", id.Size, id.Last);
            }

            IsSaved(copy.Last.Index);
            _hasFailed = false;
        }
        catch (Exception exception) when (exception is StorageException or IOException or UnauthorizedAccessException)
        {
            logger.LogError(exception, "No snapshot could be saved; the log grows until the next one");
            long now = options.TimeProvider.Milliseconds();
            Volatile.Write(ref _restsUntil, now + Rest + (RestFactor * (now - began)));
            _hasFailed = true;
        }
        finally
        {
            member.Turns.End();
        }
    }
}
