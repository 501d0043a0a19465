using System.Buffers;
using System.Buffers.Binary;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Keeps each key's <see cref="KeyEntry.Usage"/>, by which an eviction policy ranks the keys. The usage differs between
/// nodes, so the result of a log entry must not depend on it.
/// </summary>
/// <remarks>
/// For LFU the 24 bits hold, as in Redis, the minute of the last access and a logarithmic counter
/// (https://redis.io/docs/latest/develop/reference/eviction/#lfu-eviction). Otherwise they hold a time in seconds.
/// <para>
/// Every node sees every write, but only its own reads. It therefore reports the reads that change a key's usage to the
/// others. A report is a series of database (4 bytes), key hash (4) and counter (1). Merging takes the maximum, so lost
/// or repeated reports do no harm.
/// </para>
/// </remarks>
internal sealed class KeyUsage(Databases databases, EvictionOrder order)
{
    public const int RecordLength = 9;

    private const int HashAt = 4;
    private const int CountAt = 8;

    // A new key starts above 0, so that it has time to be read.
    private const int InitialCount = 5;

    // The counter of a hot key rarely changes. About one in this many reads is reported anyway, so that a node that has
    // just started learns the counter.
    private const int RepeatEvery = 64;

    // A key's minute of last access may lie this far in the future, because a read stamps it with a clock that is ahead
    // of cluster time.
    private const int MaxSkewMinutes = 24 * 60;
    private const int MaxReportBytes = 1 << 20;

    private readonly DeterministicRandom _random = DeterministicRandom.From(databases.Now);
    private readonly ArrayBufferWriter<byte> _report = new();

    public EvictionOrder Order => order;

    /// <summary>lfu-log-factor.</summary>
    public long LogFactor { get; set; }

    /// <summary>lfu-decay-time: the minutes in which a counter loses 1; 0 for never.</summary>
    public long DecayMinutes { get; set; }

    /// <summary>Called with the length of the report after each addition; null if reads are not reported.</summary>
    public Action<int>? Reported { get; set; }

    /// <summary>The usage of a new key.</summary>
    public int Initial => order == EvictionOrder.Lfu ? WithCount(InitialCount) : databases.AccessSeconds;

    private long Time => Math.Max(databases.Now, databases.Clock);

    /// <summary>Packs an LFU counter and the minute of a time into a usage value.</summary>
    public static int WithCount(int count, long time) => MinuteOf(time) << 8 | count;

    /// <summary>Unpacks the LFU counter from a usage value, and subtracts its decay since the last access.</summary>
    public int CountOf(int usage)
    {
        int minutes = (MinuteOf(Time) - (usage >> 8)) & ushort.MaxValue;
        bool isStampAhead = minutes > ushort.MaxValue - MaxSkewMinutes;
        long decay = DecayMinutes == 0 || isStampAhead ? 0 : minutes / DecayMinutes;
        return (int)Math.Max(0, (usage & byte.MaxValue) - decay);
    }

    /// <summary>Packs an LFU counter and the current minute into a usage value.</summary>
    public int WithCount(int count) => WithCount(count, Time);

    /// <summary>Returns a key's usage after an access. A read may also be added to the report.</summary>
    public int OnAccess(int usage, int database, uint hash, bool isWrite)
    {
        // "Least recently modified" ignores reads.
        if (order == EvictionOrder.Lrm)
            return isWrite ? databases.AccessSeconds : usage;
        if (order != EvictionOrder.Lfu)
        {
            if (usage != databases.AccessSeconds)
                Report(database, hash, 0);
            return databases.AccessSeconds;
        }

        int count = CountOf(usage);
        long accessesPerIncrement = (Math.Max(0, count - InitialCount) * LogFactor) + 1; // on average
        bool increments = count < byte.MaxValue && _random.Next(accessesPerIncrement) == 0;
        if (increments)
            count++;

        if (increments || _random.Next(RepeatEvery) == 0)
            Report(database, hash, count);
        return WithCount(count);
    }

    /// <summary>Returns the report of the reads since the last call, and starts an empty one.</summary>
    public byte[] TakeReport()
    {
        byte[] report = _report.WrittenSpan.ToArray();
        _report.ResetWrittenCount();
        return report;
    }

    /// <summary>Merges another node's report.</summary>
    public void Merge(ReadOnlySpan<byte> report)
    {
        for (; report.Length >= RecordLength; report = report[RecordLength..])
        {
            uint hash = BinaryPrimitives.ReadUInt32LittleEndian(report[HashAt..]);
            Keyspace? keyspace = databases.Find(BinaryPrimitives.ReadInt32LittleEndian(report));
            if (keyspace is null)
                continue;

            int index = keyspace.IndexOfHash(hash);
            if (index < 0)
                continue;
            if (order == EvictionOrder.Lfu)
                keyspace.SetUsageAt(index, WithCount(Math.Max(CountOf(keyspace.UsageAt(index)), report[CountAt])));
            else if (order == EvictionOrder.Lru)
                keyspace.SetUsageAt(index, databases.AccessSeconds);
        }
    }

    private static int MinuteOf(long time) => (int)(time / 60_000) & ushort.MaxValue;

    private void Report(int database, uint hash, int count)
    {
        // Only reads are reported. Clock is 0 unless a read is running.
        if (Reported is null || databases.Clock == 0 || _report.WrittenCount >= MaxReportBytes)
            return;
        Span<byte> record = _report.GetSpan(RecordLength);
        BinaryPrimitives.WriteInt32LittleEndian(record, database);
        BinaryPrimitives.WriteUInt32LittleEndian(record[HashAt..], hash);
        record[CountAt] = (byte)count;
        _report.Advance(RecordLength);
        Reported(_report.WrittenCount);
    }
}
