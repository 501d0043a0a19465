using System.Text;
using Raft.Storage.Node;

namespace Raft.Storage.StateMachines;

/// <summary>The timers of a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>. Thread-safe.</summary>
/// <remarks>
/// Timers are replicated state, changed only by entries. When a timer is due by the leader's clock, the leader proposes
/// a tick: an entry that fires the earliest timer that is due at the entry's time, and removes it. A tick does not name
/// its timer. A duplicate or late tick from a deposed leader is therefore harmless: it can only fire a timer that is
/// still set and due. A lost tick leaves the timer in place for the next leader.
/// </remarks>
internal sealed class ReplicatedTimers
{
    private const int MaxTicksInFlight = 256;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Timer> _byName = new(StringComparer.Ordinal);
    private readonly SortedSet<Timer> _byDueTime = new(Comparer<Timer>.Create(
        static (a, b) => (a.Due, a.Sequence).CompareTo((b.Due, b.Sequence))));

    // What the latest command has replaced or removed; Former is null where it has added a timer.
    private readonly List<(string Name, Timer? Former)> _changes = [];
    private readonly ChangeSignal _earliestChanged = new();
    private long _sequence;

    // The time of the latest entry that set a timer. Entry times never decrease, so if an earlier leader had a fast
    // clock, this time may be ahead of this node's clock. The later of the two then counts as the current time.
    private long _latestEntryTime;

    /// <summary>The number of timers that have not fired.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
                return _byName.Count;
        }
    }

    /// <summary>Whether <see cref="Undo"/> would change anything. Read on the apply loop.</summary>
    public bool HasChanges => _changes.Count > 0;

    /// <summary>Called before a command is applied. Later changes can be undone.</summary>
    public void BeginCommand() => _changes.Clear();

    /// <summary>Adds a timer, or replaces the one with this name. Times are in milliseconds.</summary>
    public void Set(string name, long entryTime, long delay, byte[] command)
    {
        lock (_lock)
        {
            _changes.Add((name, Remove(name)));
            _latestEntryTime = entryTime;
            Add(new Timer(name, entryTime + delay, ++_sequence, command));
        }
    }

    public bool Cancel(string name)
    {
        lock (_lock)
        {
            if (Remove(name) is not { } former)
                return false;

            _changes.Add((name, former));
            return true;
        }
    }

    /// <summary>Reverts what Set and Cancel have done since <see cref="BeginCommand"/>.</summary>
    public void Undo()
    {
        lock (_lock)
        {
            for (int i = _changes.Count - 1; i >= 0; i--)
            {
                Remove(_changes[i].Name);
                if (_changes[i].Former is { } former)
                    Add(former);
            }

            _changes.Clear();
        }
    }

    /// <summary>Applies a tick: removes the earliest due timer and returns it. Null if none is due.</summary>
    public (string Name, byte[] Command)? Fire(long entryTime)
    {
        lock (_lock)
        {
            if (_byDueTime.Min is not { } timer || timer.Due > entryTime)
                return null;

            Remove(timer.Name);
            return (timer.Name, timer.Command);
        }
    }

    public void Clear()
    {
        lock (_lock)
        {
            _byName.Clear();
            _byDueTime.Clear();
        }
    }

    /// <summary>Returns a function that writes the timers as they are now, in the order in which they fire.</summary>
    public Action<Stream> Capture(Func<byte[], byte[]>? transformCommand = null)
    {
        Timer[] timers;
        lock (_lock)
            timers = [.. _byDueTime];

        return snapshot =>
        {
            using BinaryWriter writer = new(snapshot, Encoding.UTF8, leaveOpen: true);
            writer.Write(timers.Length);
            foreach (Timer timer in timers)
            {
                writer.Write(timer.Name);
                writer.Write(timer.Due);
                byte[] command = transformCommand?.Invoke(timer.Command) ?? timer.Command;
                writer.Write(command.Length);
                writer.Write(command);
            }
        };
    }

    public void Restore(Stream snapshot)
    {
        using BinaryReader reader = new(snapshot, Encoding.UTF8, leaveOpen: true);
        lock (_lock)
        {
            Clear();
            _latestEntryTime = 0;
            for (int left = reader.ReadInt32(); left > 0; left--)
            {
                string name = reader.ReadString();
                long due = reader.ReadInt64();
                byte[] command = reader.ReadBytes(reader.ReadInt32());
                Add(new Timer(name, due, ++_sequence, command));
            }
        }
    }

    /// <summary>Proposes ticks whenever the node is the leader, until the node stops.</summary>
    public Task RunAsync<TResult>(RaftNode<TResult> node) => LeaderTimer.RunAsync(
        node, _earliestChanged, UntilEarliest, () => Task.WhenAll(node.ProposeEach(DueTicks(node.Member.Time))));

    private void Add(Timer timer)
    {
        _byName.Add(timer.Name, timer);
        _byDueTime.Add(timer);
        if (_byDueTime.Min!.Sequence == timer.Sequence)
            _earliestChanged.Notify();
    }

    private Timer? Remove(string name)
    {
        if (_byName.Remove(name, out Timer? timer))
            _byDueTime.Remove(timer);

        return timer;
    }

    /// <summary>The milliseconds until the earliest timer is due; null if there is none.</summary>
    private long? UntilEarliest(long clock)
    {
        lock (_lock)
            return _byDueTime.Min?.Due - Math.Max(clock, _latestEntryTime);
    }

    /// <summary>Returns a tick for each timer that is due.</summary>
    private ReadOnlyMemory<byte>[] DueTicks(long clock)
    {
        ReadOnlyMemory<byte> tick = new[] { TypedEntry.ImageTick };
        lock (_lock)
        {
            long now = Math.Max(clock, _latestEntryTime);
            return [.. _byDueTime.Take(MaxTicksInFlight).TakeWhile(timer => timer.Due <= now).Select(_ => tick)];
        }
    }

    /// <summary>
    /// A timer. If due times are equal, the sequence number makes timers fire in the order in which they were set.
    /// </summary>
    private sealed record Timer(string Name, long Due, long Sequence, byte[] Command);
}
