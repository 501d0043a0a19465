using System.Buffers.Binary;

namespace Raft.Storage;

/// <summary>
/// The latest applied proposal of each recent run of each node. Nodes number their proposals, which are applied in that
/// order, so a node that gets a snapshot instead of entries knows which of its own took effect, and proposes the rest
/// again.
/// </summary>
/// <remarks>
/// One run per node is not enough: the network may deliver a proposal of an earlier run after those of the current one,
/// and run ids have no order. The current run would then find nothing of its own, and repeat writes that were applied.
/// </remarks>
internal sealed class AppliedProposals
{
    /// <summary>How many runs of a node are remembered.</summary>
    public const int RunsPerNode = 64;

    private const int RecordSize = 2 * sizeof(long);

    // For each node, the least recently applied run first.
    private readonly SortedDictionary<int, List<EntryName>> _runs = [];

    public bool IsAny => _runs.Count > 0;

    /// <summary>A proposal is applied. 0: it has no number, because its node led.</summary>
    public void Add(long run, long number)
    {
        if (number <= 0)
            return;

        if (!_runs.TryGetValue(EntryNames.NodeOf(run), out List<EntryName>? runs))
            _runs.Add(EntryNames.NodeOf(run), runs = []);

        int index = IndexOf(runs, run);
        if (index >= 0 || runs.Count == RunsPerNode)
            runs.RemoveAt(Math.Max(index, 0));

        runs.Add(new EntryName(run, number));
    }

    /// <summary>
    /// The number above which no proposal of a run is applied: 0 if none is, <see cref="long.MaxValue"/> if the run may
    /// have been evicted.
    /// </summary>
    public long Latest(long run) => !_runs.TryGetValue(EntryNames.NodeOf(run), out List<EntryName>? runs) ? 0
        : IndexOf(runs, run) is >= 0 and int index ? runs[index].Number
        : runs.Count == RunsPerNode ? long.MaxValue : 0;

    /// <summary>
    /// Each run and its number, 8 bytes each, little-endian. Release 0.2.0 keeps the last record of each node, which is
    /// the one that it would have written.
    /// </summary>
    public byte[] Encode()
    {
        byte[] bytes = new byte[_runs.Values.Sum(static runs => runs.Count) * RecordSize];
        int place = 0;
        foreach ((long run, long number) in _runs.Values.SelectMany(static runs => runs))
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(place++ * sizeof(long)), run);
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(place++ * sizeof(long)), number);
        }

        return bytes;
    }

    /// <summary>Replaces all by what was encoded.</summary>
    /// <exception cref="FormatException">It was not.</exception>
    public void Restore(ReadOnlySpan<byte> encoded)
    {
        _runs.Clear();
        if (encoded.Length % RecordSize != 0)
            throw new FormatException("the latest proposals cannot be read");

        for (; !encoded.IsEmpty; encoded = encoded[RecordSize..])
        {
            Add(BinaryPrimitives.ReadInt64LittleEndian(encoded),
                BinaryPrimitives.ReadInt64LittleEndian(encoded[sizeof(long)..]));
        }
    }

    private static int IndexOf(List<EntryName> runs, long run)
    {
        int index = runs.Count - 1;
        while (index >= 0 && runs[index].Run != run)
            index--;

        return index;
    }
}
