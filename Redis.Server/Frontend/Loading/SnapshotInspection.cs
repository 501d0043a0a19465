using System.Buffers.Binary;
using System.Collections;

namespace Redis.Server.Frontend.Loading;

/// <summary>A range of bytes in a file. The end is exclusive.</summary>
internal readonly record struct FileRange(long Start, long End);

/// <summary>
/// One pass of the loader over a snapshot that keeps no value. It also applies the rules that a load leaves to the
/// keyspace: no key occurs twice, and the saved order of the keys is a permutation.
/// </summary>
internal sealed class SnapshotInspection : IRdbInspector
{
    private const int OrderPairBytes = 2 * sizeof(int);
    private const int MaxWarnings = 20;

    private readonly RdbReader _reader;
    private readonly CheckMemory _memory;
    private readonly KeyFingerprints _keys;
    private readonly Dictionary<ulong, Tally> _databases = [];
    private (ulong Number, Tally Tally)? _selected;
    private long _orderBytes;
    private long _recordStart;

    // A key's bytes begin with its auxiliary fields and its expiry.
    private long _keyStart;
    private bool _isWithinKey;

    public SnapshotInspection(Stream file, CheckMemory memory)
    {
        _memory = memory;
        _keys = new KeyFingerprints(memory);
        _reader = new RdbReader(file, new DataOptions())
        {
            Inspector = this,
            KeepsKeys = false,
            BlamesKeyForAnyError = true,
            Allocating = memory.OnAllocating,
            Repaired = AddWarning,
        };
    }

    /// <summary>
    /// Finds the end of the value that begins at an offset. If it is set, the pass continues after a bad key.
    /// </summary>
    public Func<RdbType, long, long>? FindValueEnd { get; init; }

    /// <summary>The fields and functions, except for stored replies and the order of the keys.</summary>
    public RdbExtras Extras => _reader.Extras;

    public bool IsOfLaterRelease { get; private set; }

    /// <summary>The key that is being decoded, or null.</summary>
    public string? CurrentKey => CurrentDatabase is { } database ? BadKey.Describe(_keys.Key, database) : null;

    public List<(BadKey Key, FileRange Bytes)> BadKeys { get; } = [];

    public List<string> Warnings { get; } = [];

    public List<FileRange> OrderFields { get; } = [];

    /// <summary>Whether a database has more keys than it declares, and they could not be compared.</summary>
    public bool MayHaveDuplicates => _keys.HasStopped && _databases.Values.Any(tally => tally.Loaded > tally.Declared);

    /// <summary>Whether the declared numbers of keys show that no key was skipped along with a bad one.</summary>
    public bool HasDeclaredKeys => _databases.Values.All(
        tally => tally.Declared is not { } declared || (tally.Loaded <= declared && declared <= tally.Seen));

    private int? CurrentDatabase { get; set; }

    /// <exception cref="RdbFormatException">A load would refuse the file.</exception>
    /// <exception cref="OutOfMemoryException">A value is too large for the free memory.</exception>
    public void Run(CancellationToken stop)
    {
        _memory.BeginValue();
        _reader.Load(new Databases(), stop);
        _keys.Flush();
        if (BadKeys.Count == 0 && !_databases.Values.All(tally => tally.IsOrderValid()))
            throw new RdbFormatException("The order of keys is damaged");
    }

    void IRdbInspector.OnRecord(RdbOpcode opcode)
    {
        _recordStart = _reader.Offset - 1;
        if (!_isWithinKey)
            _keyStart = _recordStart;

        _isWithinKey = opcode is RdbOpcode.Aux or RdbOpcode.ExpireTimeMs;
    }

    void IRdbInspector.OnDeclaredKeys(ulong database, ulong count)
    {
        int keys = (int)Math.Min(count, int.MaxValue);
        TallyOf(database).Declared ??= keys;
        _keys.Expect(keys);
    }

    bool IRdbInspector.TryConsumeField(ulong database, byte[] name, byte[] value)
    {
        _isWithinKey = false;
        IsOfLaterRelease |= GroupVersionPart.IsAtLeast(name, value, GroupVersion.Newest + 1);
        if (name.AsSpan().SequenceEqual(StoredRepliesPart.Field))
        {
            if (!StoredReplies.AreWellFormed(value))
                throw new RdbFormatException("The answers to requests with a token cannot be read");

            _memory.BeginValue();
            return true;
        }

        if (!name.AsSpan().SequenceEqual(RdbFile.OrderField))
            return false;

        if (!value.AsSpan().SequenceEqual(RdbFile.OldVersionRejectionMarker))
        {
            _orderBytes += value.Length;
            _memory.OnAllocating(_orderBytes);
            TallyOf(database).Order.Add(value);
            OrderFields.Add(new FileRange(_recordStart, _reader.Offset));
        }

        return true;
    }

    void IRdbInspector.OnKey(int database, ReadOnlySpan<byte> name, RdbType type)
    {
        _keys.SetKey(database, name);
        CurrentDatabase = database;
        Tally tally = TallyOf((ulong)database);
        tally.Seen++;
        long valueStart = _reader.Offset;
        try
        {
            if (_reader.CheckValue(_keys.Key, type))
                Add(tally);
        }
        catch (RdbFormatException exception) when (FindValueEnd is not null && exception.BadKey is { } bad)
        {
            BadKeys.Add((bad, default)); // to be named even if its end cannot be found
            _reader.AbandonValue(FindValueEnd(type, valueStart));
            BadKeys[^1] = (bad, new FileRange(_keyStart, _reader.Offset));
        }
        catch (OutOfMemoryException) when (FindValueEnd is not null)
        {
            _memory.BeginValue();
            _reader.AbandonValue(FindValueEnd(type, valueStart));
            tally.Loaded++;
        }

        CurrentDatabase = null;
        _memory.BeginValue();
    }

    private void AddWarning(string warning)
    {
        if (Warnings.Count < MaxWarnings)
            Warnings.Add(warning);
    }

    private void Add(Tally tally)
    {
        _keys.Add();
        if (FindValueEnd is not null)
            _keys.Flush(); // a duplicate must be found while its bytes are known

        tally.Loaded++;
    }

    private Tally TallyOf(ulong database)
    {
        if (_selected is { } selected && selected.Number == database)
            return selected.Tally;

        if (!_databases.TryGetValue(database, out Tally? tally))
            _databases[database] = tally = new Tally();

        _selected = (database, tally);
        return tally;
    }

    private sealed class Tally
    {
        public int? Declared { get; set; }

        public int Seen { get; set; }

        public int Loaded { get; set; }

        /// <summary>The values of <see cref="RdbFile.OrderField"/>.</summary>
        public List<byte[]> Order { get; } = [];

        public bool IsOrderValid() => Order.Count == 0 || (AreDistinctIndexes(0) && AreDistinctIndexes(sizeof(int)));

        private bool AreDistinctIndexes(int offsetInPair)
        {
            BitArray isTaken = new(Loaded);
            foreach (byte[] pairs in Order)
            {
                for (int pair = 0; pair + OrderPairBytes <= pairs.Length; pair += OrderPairBytes)
                {
                    int index = BinaryPrimitives.ReadInt32LittleEndian(pairs.AsSpan(pair + offsetInPair));
                    if (index < 0 || index >= Loaded || isTaken[index])
                        return false;

                    isTaken[index] = true;
                }
            }

            return true;
        }
    }
}
