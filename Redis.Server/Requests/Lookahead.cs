using Raft.Core;

namespace Redis.Server;

/// <summary>
/// Brings what the keys and tokens of the next commands lead to into the processor's cache: lookups mostly wait for
/// memory, and several can do that together. Application's turn only.
/// </summary>
internal sealed class Lookahead(KeyPrefetcher prefetcher)
{
    private const int Most = Prefetch.MostKeys;

    // For few keys a second look at their frames does not pay.
    private const int Fewest = 4;

    private readonly ReadOnlyMemory<byte>[] _reads = new ReadOnlyMemory<byte>[Most];

    /// <summary>Looks at the next works; answers how many that covers.</summary>
    public int Cover(ReadOnlySpan<Work> next)
    {
        int covered = Math.Min(next.Length, Most);
        if (covered < Fewest || !Prefetch.IsSupported)
            return covered;

        foreach (ref readonly Work work in next[..covered])
        {
            if (work.Kind == WorkKind.Apply && work.Entry.Type == EntryType.Application)
                prefetcher.Note(work.Entry.Payload.Span, work.Entry.Id.Position);
            else if (work.Kind == WorkKind.ReleaseReads && work.Stream!.PeekReads(_reads.AsSpan(0, 1)) > 0)
                prefetcher.Note(_reads[0].Span, default);
        }

        prefetcher.Fetch();
        return covered;
    }

    /// <summary>The same for reads that a client has pipelined; answers how many of its requests that covers.</summary>
    public int Cover(RequestStream stream)
    {
        if (stream.InFlight < Fewest || !Prefetch.IsSupported)
            return Math.Min(stream.InFlight, Most);

        int covered = stream.PeekReads(_reads);
        if (covered < Fewest)
            return covered;

        foreach (ReadOnlyMemory<byte> read in _reads.AsSpan(0, covered))
            prefetcher.Note(read.Span, default);

        prefetcher.Fetch();
        return covered;
    }
}
