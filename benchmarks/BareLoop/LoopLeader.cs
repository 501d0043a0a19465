namespace Benchmarks.BareLoop;

/// <summary>
/// Batches the requests of one loop iteration. Writes are answered when two of three disks have them, and reads when a
/// follower acknowledges a later round. One batch is in flight at a time; new requests join the next.
/// </summary>
internal sealed class LoopLeader(LoopDisk disk, LoopStore store, LoopConnection[] followers)
{
    private readonly List<LoopConnection> _waiting = [];
    private readonly long[] _synced = new long[followers.Length];
    private byte[] _gathering = GC.AllocateUninitializedArray<byte>(32 << 20, pinned: true);
    private byte[] _underWay = GC.AllocateUninitializedArray<byte>(32 << 20, pinned: true);
    private int _gathered = LoopMessage.Size;
    private long _last;
    private long _sent;
    private long _round;
    private long _answered;
    private bool _hasReads;

    public void Take(LoopConnection from)
    {
        int follower = Array.IndexOf(followers, from);
        if (follower >= 0)
            Hear(follower, from);
        else
            Serve(from);
    }

    /// <summary>Ends an iteration: sends the batch, and the replies that a majority has confirmed.</summary>
    public void Step()
    {
        bool isFree = !disk.IsBusy && _synced.Min() >= _sent;
        if (isFree && _last > _sent)
            SendEntries();
        if (_hasReads && _answered == _round)
            SendRound();
        long committed = Math.Max(_synced.Min(), Math.Min(_synced.Max(), disk.Synced));
        for (int i = _waiting.Count - 1; i >= 0; i--)
        {
            _waiting[i].Release(committed, _answered);
            if (!_waiting[i].Owes)
            {
                _waiting[i] = _waiting[^1];
                _waiting.RemoveAt(_waiting.Count - 1);
            }
        }
    }

    public void Forget(LoopConnection client) => _waiting.Remove(client);

    private void Hear(int follower, LoopConnection from)
    {
        ReadOnlySpan<byte> received = from.Received;
        int taken = 0;
        for (; received.Length - taken >= LoopMessage.Size; taken += LoopMessage.Size)
        {
            LoopMessage message = LoopMessage.Read(received[taken..]);
            _synced[follower] = Math.Max(_synced[follower], message.Entry);
            _answered = Math.Max(_answered, message.Round);
        }

        from.Take(taken);
    }

    private void Serve(LoopConnection client)
    {
        int length = store.Run(client.Received, client, out int writes, out int reads);
        if (length == 0)
            return;
        if (writes > 0)
        {
            client.Received[..length].CopyTo(_gathering.AsSpan(_gathered));
            _gathered += length;
            _last += writes;
        }

        _hasReads |= reads > 0;
        if (!client.Owes)
            _waiting.Add(client);
        client.Promised(writes > 0 ? _last : 0, reads > 0 ? _round + 1 : 0);
        client.Take(length);
    }

    private void SendEntries()
    {
        new LoopMessage(_gathered - LoopMessage.Size, _last, 0).Write(_gathering);
        foreach (LoopConnection follower in followers)
            follower.Send(_gathering.AsSpan(0, _gathered));
        disk.Give(_gathering.AsMemory(LoopMessage.Size, _gathered - LoopMessage.Size), _last);
        (_gathering, _underWay) = (_underWay, _gathering);
        _gathered = LoopMessage.Size;
        _sent = _last;
    }

    private void SendRound()
    {
        _hasReads = false;
        _round++;
        foreach (LoopConnection follower in followers)
            new LoopMessage(0, 0, _round).SendTo(follower);
    }
}
