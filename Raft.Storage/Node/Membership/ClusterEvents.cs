using System.Runtime.CompilerServices;
using System.Threading.Channels;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>Streams the changes of a node's leader, role and members.</summary>
/// <remarks>
/// Every event holds the whole view, and its flags are computed against the previous event that the reader got. A slow
/// reader can therefore lose old events and still be right, and the node never waits for it.
/// </remarks>
internal sealed class ClusterEvents
{
    internal const int MaxPending = 1024;

    private const ClusterChanges All = ClusterChanges.Leader | ClusterChanges.Role | ClusterChanges.Members;

    private readonly Lock _lock = new();
    private readonly HashSet<ChannelWriter<ClusterEvent>> _subscribers = [];
    private volatile ClusterEvent _current = new();
    private bool _isClosed;

    /// <summary>The latest view, without flags.</summary>
    public ClusterEvent Current => _current;

    /// <summary>Called under the consensus lock after every step, so it allocates only for a change.</summary>
    public void Update(RaftRole role, long term, int leader, IReadOnlyList<Member> members)
    {
        ClusterEvent before = _current;
        if ((role, term, leader) == (before.Role, before.Term, before.Leader) && members == before.Members)
            return;

        lock (_lock)
        {
            if (_isClosed)
                return;

            _current = new ClusterEvent { Role = role, Term = term, Leader = leader, Members = members };
            foreach (ChannelWriter<ClusterEvent> subscriber in _subscribers)
                subscriber.TryWrite(_current);
        }
    }

    /// <summary>Ends all streams, after an event without a leader. Called under the consensus lock.</summary>
    public void Close()
    {
        Update(RaftRole.Follower, _current.Term, leader: 0, _current.Members);
        lock (_lock)
        {
            _isClosed = true;
            foreach (ChannelWriter<ClusterEvent> subscriber in _subscribers)
                subscriber.TryComplete();
        }
    }

    /// <summary>Yields the current view, and then one for each change.</summary>
    public async IAsyncEnumerable<ClusterEvent> ReadAllAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        Channel<ClusterEvent> channel = Channel.CreateBounded<ClusterEvent>(new BoundedChannelOptions(MaxPending)
        {
            FullMode = BoundedChannelFullMode.DropOldest,
            AllowSynchronousContinuations = Platform.IsSimulated,
        });
        lock (_lock)
        {
            _subscribers.Add(channel.Writer);
            channel.Writer.TryWrite(_current);
            if (_isClosed)
                channel.Writer.Complete();
        }

        try
        {
            ClusterEvent? previous = null;
            await foreach (ClusterEvent view in Platform.ReadAllAsync(channel, cancellation).ConfigureAwait(false))
            {
                ClusterChanges changes = previous is null ? All : Compare(previous, view);
                previous = view;
                if (changes != ClusterChanges.None)
                    yield return view with { Changes = changes };
            }
        }
        finally
        {
            lock (_lock)
                _subscribers.Remove(channel.Writer);
        }
    }

    private static ClusterChanges Compare(ClusterEvent before, ClusterEvent after)
    {
        bool hasSameLeader = before.Leader == after.Leader && (after.Leader == 0 || before.Term == after.Term);
        ClusterChanges changes = ClusterChanges.None;
        if (!hasSameLeader)
            changes |= ClusterChanges.Leader;
        if (before.Role != after.Role)
            changes |= ClusterChanges.Role;
        if (!before.Members.SequenceEqual(after.Members))
            changes |= ClusterChanges.Members;

        return changes;
    }
}
