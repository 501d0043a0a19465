using System.Collections;

namespace Redis.Server.Modules.Backups;

/// <summary>An archive file and its size in bytes, if that is known.</summary>
internal readonly record struct SizedFile(ArchiveName Name, long? Size);

/// <summary>An immutable list of archive files, ordered by group, first index and last index.</summary>
/// <remarks>
/// An archive gains a million files a year, whose names would not fit into a small heap as objects. Consecutive files
/// differ little, so they are kept in blocks of variable-length differences, at about 12 bytes for each file. Readers
/// decode one file at a time, and must not copy all files into a collection.
/// </remarks>
internal sealed class ArchiveListing : IEnumerable<ArchiveName>
{
    private const int FilesPerBlock = 128;

    // Stores list their files in any order. This many are sorted at a time, and the sorted runs are merged.
    private const int FilesPerRun = 8192;

    private readonly List<Block> _blocks;

    private ArchiveListing(List<Block> blocks) => _blocks = blocks;

    public static ArchiveListing Empty { get; } = new([]);

    public static Comparer<ArchiveName> Order { get; } = Comparer<ArchiveName>.Create(static (a, b) =>
    {
        int byGroup = string.CompareOrdinal(a.Group, b.Group);
        if (byGroup != 0)
            return byGroup;
        return (a.First, a.Last, a.From, a.To, a.Term, a.IsBase)
            .CompareTo((b.First, b.Last, b.From, b.To, b.Term, b.IsBase));
    });

    public bool IsEmpty => _blocks.Count == 0;

    /// <summary>The short ids of the groups that have files, in order.</summary>
    public IEnumerable<string> Groups => _blocks.Select(block => block.Group).Distinct();

    public IEnumerable<SizedFile> WithSizes => _blocks.SelectMany(Decode);

    /// <summary>The files in reverse order.</summary>
    public IEnumerable<ArchiveName> Descending =>
        Enumerable.Reverse(_blocks).SelectMany(block => Decode(block).Reverse()).Select(file => file.Name);

    /// <summary>Sorts files, and drops duplicates.</summary>
    public static ArchiveListing Sort(IEnumerable<ArchiveName> files)
    {
        List<ArchiveListing> runs = [];
        foreach (ArchiveName[] run in files.Chunk(FilesPerRun))
        {
            Array.Sort(run, Order);
            runs.Add(FromSorted(run.Select(file => new SizedFile(file, null))));
        }

        return FromSorted(SortedSequences.Merge(runs, Order).Select(file => new SizedFile(file, null)));
    }

    /// <summary>Packs files that are already in <see cref="Order"/>, and drops duplicates.</summary>
    public static ArchiveListing FromSorted(IEnumerable<SizedFile> files)
    {
        List<Block> blocks = [];
        List<SizedFile> pending = [];
        ArchiveName? previous = null;
        foreach (SizedFile file in files)
        {
            if (file.Name == previous)
                continue;
            if (pending.Count == FilesPerBlock || (previous is not null && previous.Group != file.Name.Group))
            {
                blocks.Add(Encode(pending));
                pending.Clear();
            }

            pending.Add(file);
            previous = file.Name;
        }

        if (pending.Count > 0)
            blocks.Add(Encode(pending));

        return new ArchiveListing(blocks);
    }

    /// <summary>The files of one group.</summary>
    public ArchiveListing Of(string group) => new(_blocks.FindAll(block => block.Group == group));

    /// <summary>The files of a group whose indexes include this one.</summary>
    public IEnumerable<ArchiveName> Containing(string group, long index) => Overlapping(group, index, index);

    /// <summary>The files of a group that have any of these indexes.</summary>
    public IEnumerable<ArchiveName> Overlapping(string group, long first, long last) => _blocks
        .Where(block => block.First <= last && block.Last >= first && block.Group == group)
        .SelectMany(Decode).Select(file => file.Name).Where(file => file.First <= last && file.Last >= first);

    /// <summary>The files of one group by their last index. Deleting them in this order opens no gap.</summary>
    public IEnumerable<ArchiveName> OldestFirst(string group)
    {
        // Only the files that overlap the current one wait here.
        PriorityQueue<ArchiveName, (long Last, long First, long Term)> open = new();
        foreach (ArchiveName file in Of(group))
        {
            while (open.Count > 0 && open.Peek().Last <= file.First)
                yield return open.Dequeue();

            open.Enqueue(file, (file.Last, file.First, file.Term));
        }

        while (open.Count > 0)
            yield return open.Dequeue();
    }

    public IEnumerator<ArchiveName> GetEnumerator() => WithSizes.Select(file => file.Name).GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    private static Block Encode(List<SizedFile> files)
    {
        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        long last = 0;
        long to = 0;
        long term = 0;
        foreach ((ArchiveName file, long? size) in files)
        {
            Write(file.First - last);
            Write(file.Last - file.First);
            Write(file.From - to);
            Write(file.To - file.From);
            Write(file.Term - term);

            // The lowest bit is IsBase. The others hold the size plus one, or 0 if the size is unknown.
            long sizeCode = (size + 1) ?? 0;
            writer.Write7BitEncodedInt64((2 * sizeCode) + (file.IsBase ? 1 : 0));
            last = file.Last;
            to = file.To;
            term = file.Term;
        }

        return new Block(files[0].Name.Group, files[0].Name.First, files.Max(file => file.Name.Last), bytes.ToArray());

        // Zigzag encoding keeps small negative numbers short.
        void Write(long difference) => writer.Write7BitEncodedInt64((difference << 1) ^ (difference >> 63));
    }

    private static IEnumerable<SizedFile> Decode(Block block)
    {
        using BinaryReader reader = new(new MemoryStream(block.Bytes));
        long last = 0;
        long to = 0;
        long term = 0;
        while (reader.BaseStream.Position < block.Bytes.Length)
        {
            long first = last + Read();
            last = first + Read();
            long from = to + Read();
            to = from + Read();
            term += Read();
            (long sizeCode, long isBase) = Math.DivRem(reader.Read7BitEncodedInt64(), 2);
            long? size = sizeCode == 0 ? null : sizeCode - 1;
            yield return new SizedFile(new ArchiveName(block.Group, first, last, from, to, term, isBase == 1), size);
        }

        long Read()
        {
            long zigzag = reader.Read7BitEncodedInt64();
            return (zigzag >>> 1) ^ -(zigzag & 1);
        }
    }

    /// <summary>Consecutive files of one group, with the lowest and the highest index that they hold.</summary>
    private readonly record struct Block(string Group, long First, long Last, byte[] Bytes);
}
