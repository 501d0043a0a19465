namespace Benchmarks.BareLoop;

/// <summary>Writes, applies and syncs the leader's entries, with one sync for all that have arrived.</summary>
internal sealed class LoopFollower(LoopLog log, LoopStore store)
{
    public void Take(LoopConnection leader)
    {
        ReadOnlySpan<byte> received = leader.Received;
        long entry = 0, round = 0;
        int taken = 0;
        while (received.Length - taken >= LoopMessage.Size)
        {
            LoopMessage message = LoopMessage.Read(received[taken..]);
            if (received.Length - taken - LoopMessage.Size < message.Length)
                break;
            ReadOnlySpan<byte> entries = received.Slice(taken + LoopMessage.Size, (int)message.Length);
            taken += LoopMessage.Size + entries.Length;
            round = Math.Max(round, message.Round);
            if (entries.IsEmpty)
                continue;
            log.Write(entries);
            store.Run(entries, client: null, out _, out _);
            entry = message.Entry;
        }

        leader.Take(taken);
        if (round > 0)
            new LoopMessage(0, 0, round).SendTo(leader); // reads do not wait for the disk
        if (entry == 0)
            return;
        log.Sync();
        new LoopMessage(0, entry, 0).SendTo(leader);
    }
}
