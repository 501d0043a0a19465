using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Looks after what this node remembers for the proxies that may move here: it sizes the <see cref="ChangeJournal"/>
/// and the <see cref="MessageRing"/>, and gives them up when the heap is short.
/// </summary>
/// <remarks>
/// They borrow from the memory that the data leaves unused, and count towards no limit. So they never make a write fail
/// or a key be evicted.
/// </remarks>
internal sealed class ProxyHistory(CommandContext context, ServerApplyLoop applyLoop, ServerOptions options)
{
    // The journal then reaches back three seconds at 50,000 small writes a second.
    private const long MaxJournalBytes = 40 << 20;
    private const long MaxRingBytes = 16 << 20;

    // After the heap was short, both stay this small for a while. Otherwise each release would soon need another.
    private const long MinBytes = 256 << 10;
    private const long ShortageMilliseconds = 60_000;

    private long _shortUntil;

    /// <summary>False during a read of an earlier state, which relies on the journal. Apply thread only.</summary>
    public bool IsHolding => context.Databases.Past is null && Journal.Bytes + Ring.Bytes > 4 * MinBytes;

    private ChangeJournal Journal => context.Databases.Journal;

    private MessageRing Ring => applyLoop.Observers.Channels.Ring;

    /// <summary>Apply thread only.</summary>
    public void Release()
    {
        Volatile.Write(ref _shortUntil, Platform.TickCount + ShortageMilliseconds);
        UpdateLimits();
        Journal.Clear();
        Ring.Clear();
    }

    /// <summary>Hides the past from a user who has just gained a right, perhaps in the running entry.</summary>
    public void OnWidened(AclUser user) => user.WidenedAt = Math.Max(applyLoop.AppliedIndex, context.Step.Entry.Index);

    /// <summary>Thread-safe.</summary>
    public void OnSecond() => applyLoop.Responder.Positions.OnSecond();

    /// <summary>Thread-safe.</summary>
    public void UpdateLimits()
    {
        long heap = options.Heap.Bytes;
        long unused = HeapBudget.MaxMemoryFor(heap) - context.Databases.UsedMemory;
        long share = Math.Max(heap / HeapBudget.HistoryDivisor, unused / HeapBudget.HistoryLoanDivisor);
        if (Platform.TickCount < Volatile.Read(ref _shortUntil) || options.Raft.HasSmallestHistory)
            share = 0;

        Journal.SetLimit(Math.Clamp(share / 3 * 2, MinBytes, MaxJournalBytes));
        Ring.SetLimit(Math.Clamp(share / 3, MinBytes, MaxRingBytes));
    }
}
