using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Makes all clients wait while too many bytes of theirs wait to be committed, so that their sockets fill instead of
/// memory. Set under the consensus lock; any thread may wait.
/// </summary>
internal sealed class IntakeBound
{
    // Far below what Raft refuses (RaftOptions.MaxUncommittedBytes).
    private const long Much = 256L << 20;

    private volatile Completion? _room;
    private long _largest;
    private long _heldBack;

    /// <summary>How often clients were held back.</summary>
    public long HeldBack => Volatile.Read(ref _heldBack);

    /// <summary>Completes when more may be taken.</summary>
    public Task RoomAsync() => _room is { } room ? room.Task : Task.CompletedTask;

    /// <summary>A request was taken. A single large one does not make the others wait.</summary>
    public void Took(int bytes) => _largest = Math.Max(_largest, bytes);

    /// <param name="waitingBytes">What waits to be committed now.</param>
    public void Look(long waitingBytes)
    {
        _largest = waitingBytes > Much / 2 ? _largest : 0;
        if (_room is null)
        {
            if (waitingBytes > Much + _largest)
            {
                Volatile.Write(ref _heldBack, _heldBack + 1);
                _room = new Completion();
            }
        }
        else if (waitingBytes <= (Much / 2) + _largest)
        {
            _room.SetResult();
            _room = null;
        }
    }
}
