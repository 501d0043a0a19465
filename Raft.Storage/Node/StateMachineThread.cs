using System.Buffers.Binary;
using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Runs the state machine, on a thread of its own so that a slow entry delays no heartbeat: entries, reads and
/// snapshots, one after the other as consensus released them.
/// </summary>
internal sealed class StateMachineThread<TResult> : IStateMachineTurn, IDisposable
{
    private readonly IStateMachine<TResult> _machine;
    private readonly NodeMember _member;
    private readonly MemberFiles _files;
    private readonly AppliedProposals _proposals = new();
    private readonly KeptResults<TResult> _results;
    private readonly StateSaving<TResult> _saving;
    private readonly Watchers<TResult> _watchers;
    private readonly HashSet<long> _passedOver;
    private readonly ILogger _logger;
    private readonly ConcurrentQueue<Work> _work = new();
    private readonly Wakeup _wakeup = new();
    private readonly Thread _thread;
    private readonly bool _hasThread;
    private readonly TimeSpan _stopTimeout;
    private volatile bool _isStopped;
    private volatile Request? _current;
    private EntryId _last;
    private long _lastTime;
    private long _applied;

    /// <param name="machine">The program's.</param>
    /// <param name="member">Hears how far it is.</param>
    /// <param name="files">Of this member; its log's size says when a snapshot is due.</param>
    /// <param name="watchers">Hear what is applied.</param>
    /// <param name="options">Of the node.</param>
    /// <param name="logger">For the operator.</param>
    public StateMachineThread(
        IStateMachine<TResult> machine, NodeMember member, MemberFiles files, Watchers<TResult> watchers,
        RaftNodeOptions options, ILogger logger)
    {
        _machine = machine;
        _member = member;
        _files = files;
        _watchers = watchers;
        _results = new KeptResults<TResult>(machine as IResultFormat<TResult>);
        _saving = new StateSaving<TResult>(machine, _proposals, _results, member, files, options, logger);
        _passedOver = [.. options.PassedOver];
        _hasThread = options.HasThreads;
        _stopTimeout = TimeSpan.FromMilliseconds(Math.Clamp(options.Timeout.TotalMilliseconds, 1000, int.MaxValue));
        _logger = logger;
        _thread = new Thread(Run) { Name = "raft state machine", IsBackground = true };
    }

    public long Applied => Volatile.Read(ref _applied);

    public bool CanSave => _saving.CanSave;

    /// <summary>Loads the latest snapshot, if there is one. Before <see cref="Start"/>.</summary>
    public RaftSnapshot? Restore()
    {
        if (!_files.Snapshots.Exists)
            return null;

        using Stream file = _files.Snapshots.OpenRead();
        RaftSnapshot snapshot = NodeSnapshot.Read(
            file, _files.Snapshots.Path, _files.Identity.ClusterId, out Stream state, out NodeSnapshotContent content);
        _files.Snapshots.Adopt(snapshot.Id);
        _proposals.Restore(content == NodeSnapshotContent.ProposalsResultsAndState ? ReadBlock(state) : []);
        _results.Restore(content == NodeSnapshotContent.State ? null : state);
        _machine.Restore(new StreamPart(state, state.Position, state.Length - state.Position));
        return snapshot;
    }

    /// <summary>Begins to apply, behind what was restored.</summary>
    public void Start(RaftSnapshot? restored)
    {
        if (restored is not null)
        {
            BeAt(restored.Id.Last, restored.Time);
            _saving.IsSaved(restored.Id.Last.Index);
        }

        if (_hasThread)
            _thread.Start();
    }

    public void Apply(in LogEntry entry, EntryName name, Request? waiter) =>
        _work.Enqueue(new Work(entry, name, waiter, null));

    public void Read(Request read)
    {
        _work.Enqueue(new Work(default, default, read, null));
        if (_isStopped)
            read.Lose(); // the queue may have been emptied for the last time
    }

    public void Install(RaftSnapshot snapshot) => _work.Enqueue(new Work(default, default, null, snapshot));

    public void Signal() => _wakeup.Signal();

    /// <summary>Writes the state as it is, on this turn, or gives what writes it aside.</summary>
    public Action? BackUp(Stream destination)
    {
        _member.Watchdog.Enter(StateMachineActivity.Saving);
        StateCopy copy = _saving.Copy(_last, _lastTime, _saving.MembersAt(_last), out bool isView);
        if (isView)
            return Write;

        Write();
        return null;

        void Write() => NodeSnapshot.Write(destination, _files.Identity.ClusterId, copy);
    }

    /// <summary>Ends after what it is doing; who waits for the rest is told.</summary>
    public void Dispose()
    {
        _isStopped = true;
        _wakeup.Signal();

        // Callers must not wait for a state machine that hangs. Nothing is dequeued here: that could skip an entry.
        _current?.Lose();
        foreach (Work work in _work)
            work.Request?.Lose();

        bool hasEnded = Join();
        _saving.End();
        if (hasEnded)
        {
            LoseAll();
            _wakeup.Dispose();
        }
    }

    /// <summary>Does all that there is to do. By whoever has no thread for it.</summary>
    /// <returns>False: it has failed, and the node with it.</returns>
    public bool WorkOff()
    {
        try
        {
            bool isFurther = false;
            while (!_isStopped && _work.TryDequeue(out Work work))
            {
                _current = work.Request;
                Do(work);
                _current = null;
                SaveIfDue();
                isFurther = true;
            }

            SaveIfDue(); // there may be room by now, or it is this node's turn
            _member.Watchdog.Enter(StateMachineActivity.Idle);
            if (isFurther)
                _member.Progressed();

            return true;
        }
        catch (Exception exception)
        {
            _member.Fail(exception); // consensus hands over nothing more after this
            _isStopped = true;
            _current?.Lose();
            LoseAll();
            return false;
        }
    }

    private void Run()
    {
        while (!_isStopped && WorkOff())
            _wakeup.Wait(() => _isStopped || !_work.IsEmpty || _saving.IsDue(_applied), Timeout.Infinite);
    }

    /// <summary>
    /// Waits for the thread to end. It is abandoned if it hangs in Apply or a read, after which it touches no file.
    /// </summary>
    private bool Join()
    {
        while (_thread.IsAlive && !_thread.Join(_stopTimeout))
        {
            if (_member.Watchdog.Activity is StateMachineActivity.Applying or StateMachineActivity.Reading)
            {
                _logger.LogWarning(
                    "The node stops although the state machine is still {Activity}", _member.Watchdog.Description);
                return false;
            }
        }

        return true;
    }

    private void LoseAll()
    {
        while (_work.TryDequeue(out Work work))
            work.Request?.Lose();
    }

    private void Do(in Work work)
    {
        if (work.Snapshot is { } snapshot)
        {
            _member.Watchdog.Enter(StateMachineActivity.Restoring);
            Load(snapshot);
        }
        else if (work.Entry.Index == 0)
        {
            _member.Watchdog.Enter(StateMachineActivity.Reading);
            work.Request!.Read();
        }
        else
        {
            _member.Watchdog.Enter(StateMachineActivity.Applying, work.Entry.Index);
            Apply(work.Entry, work.Request as Request<TResult>);
            _proposals.Add(work.Name.Run, work.Name.Number);
        }
    }

    private void Apply(in LogEntry entry, Request<TResult>? waiter)
    {
        if (entry.Type != EntryType.Application)
        {
            BeAt(entry.Id, entry.Time);
        }
        else if (_passedOver.Contains(entry.Index))
        {
            _logger.LogWarning("Entry {Entry} is passed over", entry.Id);
            BeAt(entry.Id, entry.Time);
            waiter?.Lose();
        }
        else
        {
            try
            {
                ApplyByMachine(entry, waiter);
            }
            catch (Exception exception)
            {
                throw new RaftEntryFailedException(entry.Index, exception);
            }
        }
    }

    private void ApplyByMachine(in LogEntry entry, Request<TResult>? waiter)
    {
        TResult? result;
        bool hasToken = TokenEntry.TryRead(entry.Payload, out Guid token, out ReadOnlyMemory<byte> payload);
        if (hasToken && _results.TryFind(token, entry.Time, out result))
        {
            BeAt(entry.Id, entry.Time);
            waiter?.Complete(result);
            return;
        }

        LogEntry proper = entry with { Payload = payload };
        try
        {
            result = _machine.Apply(proper);
        }
        catch (Exception exception) when (_machine.IsRefusal(exception))
        {
            BeAt(entry.Id, entry.Time);
            waiter?.Fail(exception);
            return;
        }

        if (hasToken)
            _results.Add(token, entry.Time, result);

        BeAt(entry.Id, entry.Time);
        _watchers.Tell(proper, result);
        waiter?.Complete(result);
    }

    private void BeAt(EntryId last, long time)
    {
        (_last, _lastTime) = (last, time);
        Volatile.Write(ref _applied, last.Index);
    }

    /// <summary>A leader sent a snapshot: it replaces everything.</summary>
    private void Load(RaftSnapshot expected)
    {
        RaftSnapshot snapshot;
        using (Stream file = _files.Snapshots.OpenReceived(expected.Id))
        {
            try
            {
                snapshot = NodeSnapshot.Read(file, _files.Snapshots.Path, _files.Identity.ClusterId, out _, out _);
                if (snapshot.Id != expected.Id)
                {
                    throw new SnapshotDamagedException(
                        _files.Snapshots.Path, $"is {snapshot.Id} instead of {expected.Id}");
                }
            }
            catch (StorageException exception)
            {
                _logger.LogWarning("A snapshot arrived damaged, and will be sent again: {Reason}", exception.Message);
                _files.Snapshots.DropReceived();
                _member.Step(server => server.SnapshotRejected(expected.Id));
                return;
            }
        }

        _files.Snapshots.Install(expected.Id);
        Restore();
        _watchers.EndAll("a snapshot of the leader's has replaced the state");
        // Raft has handed over nothing behind the snapshot before this.
        _member.SnapshotInstalled(expected.Id, _proposals, () => BeAt(expected.Id.Last, snapshot.Time));
        _saving.IsSaved(expected.Id.Last.Index);
        _logger.LogInformation("Loaded a snapshot of the leader's, up to entry {Last}", expected.Id.Last);
    }

    private static byte[] ReadBlock(Stream from)
    {
        byte[] length = new byte[sizeof(int)];
        from.ReadExactly(length);
        byte[] block = new byte[BinaryPrimitives.ReadInt32LittleEndian(length)];
        from.ReadExactly(block);
        return block;
    }

    private void SaveIfDue()
    {
        if (_isStopped || !_saving.IsDue(_applied))
            return;

        _member.Watchdog.Enter(StateMachineActivity.Saving);
        _saving.Save(_last, _lastTime);
    }

    /// <summary>An entry with who waits for it, a read, or a snapshot to load.</summary>
    private readonly record struct Work(LogEntry Entry, EntryName Name, Request? Request, RaftSnapshot? Snapshot);
}
