using System.Buffers.Binary;
using System.Globalization;
using Redis.Server.Engine.Changes;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Loads an RDB file of Redis, Valkey or this server into empty databases. Corruption, truncation and unsupported
/// features throw an <see cref="RdbFormatException"/> with the cause and location; the databases must then be
/// discarded.
/// </summary>
internal sealed class RdbReader
{
    // The minimum bytes per key: a type, an empty name and an empty value.
    private const int MinKeyBytes = 3;

    // The name of the module data in RedisRaft's snapshots. The data holds the RedisRaft cluster's members and log
    // position, which are irrelevant here.
    private const string RedisRaft = "redisraft";

    private readonly RdbInput _input;
    private readonly RdbValueReader _values;
    private readonly List<LoadedDatabase> _databases = [];

    // This server's snapshots use Redis 7.0's format. If this format cannot hold part of a key's state, that part is
    // stored in auxiliary fields just before the key. Each of the four objects below holds one kind of auxiliary field,
    // and applies it to the next value that is read.
    private HashFieldExpiries _fieldExpiries = new();
    private ConsumerActiveTimes _activeTimes = new();
    private SetEncodingField _setEncoding = new();
    private StreamSupplement _streamSupplement = new();

    private long _keysRead;
    private long _usedMemory;
    private ulong _databaseNumber;
    private long _keysLeftToPresize; // at first, as many as the file's length could hold
    private Databases? _target; // set only by Load
    private byte[] _key = []; // the one whose value is being read
    private int _version;
    private int? _listFill; // the node size of the next list

    public RdbReader(Stream source, DataOptions options)
    {
        _input = new RdbInput(source);
        _keysLeftToPresize = source.CanSeek ? source.Length / MinKeyBytes : 0;
        _values = new RdbValueReader(options) { Repaired = ReportRepair };
    }

    /// <summary>The auxiliary fields and function libraries met so far, in order.</summary>
    public RdbExtras Extras { get; } = [];

    /// <summary>The RDB version in the file's header, once that is read.</summary>
    public int FileVersion => _version;

    /// <summary>Called after each key is read.</summary>
    public Action? KeyRead { get; init; }

    /// <summary>The group version limits the accepted formats, so that old and new members read a file alike.</summary>
    public int GroupVersion
    {
        get => _values.GroupVersion;
        init => _values.GroupVersion = value;
    }

    /// <summary>The number of databases. A file with keys in a higher one is rejected.</summary>
    public int DatabaseLimit { get; init; } = int.MaxValue;

    /// <summary>Creates the loader that inserts the keys.</summary>
    public Func<IKeyLoader> Loader { get; init; } = static () => new DirectKeyLoader();

    /// <summary>Whether the loader inserts the keys into their keyspaces or only inspects them.</summary>
    public bool KeepsKeys { get; init; } = true;

    /// <summary>Receives the keys instead of the loader.</summary>
    public IRdbInspector? Inspector { get; init; }

    /// <summary>Whether a value that trips a bug of its decoder counts as a bad key too.</summary>
    public bool BlamesKeyForAnyError { get; init; }

    /// <summary>
    /// Whether values regain details such as a list's node size, as they must when a member loads a snapshot. It is
    /// false for a file that is imported through the log, on which releases that ignore those details must agree.
    /// </summary>
    public bool RestoresLayout
    {
        get => _values.RestoresLayout;
        init => _values.RestoresLayout = value;
    }

    /// <summary>Receives a warning for each value that a known bug of an earlier release has damaged.</summary>
    public Action<string>? Repaired { get; init; }

    /// <inheritdoc cref="RdbInput.Allocating"/>
    public Action<long>? Allocating
    {
        get => _input.Allocating;
        init => _input.Allocating = value;
    }

    /// <summary>Bytes read so far. Thread-safe.</summary>
    public long Offset => _input.Offset;

    /// <summary>The file's used-mem field, or 0 if it has none. Thread-safe.</summary>
    public long UsedMemory => Volatile.Read(ref _usedMemory);

    /// <summary>Keys loaded so far. Thread-safe.</summary>
    public long KeysRead => Volatile.Read(ref _keysRead);

    /// <summary>Reads only the auxiliary fields at the start of the file.</summary>
    public void ReadFields()
    {
        ReadMagic();
        while ((RdbOpcode)_input.ReadByte() == RdbOpcode.Aux)
            ReadField();
    }

    /// <summary>Reads the auxiliary fields and function libraries at the start of the file.</summary>
    public void ReadPreamble()
    {
        ReadMagic();
        while ((RdbOpcode)_input.ReadByte() is var opcode and (RdbOpcode.Aux or RdbOpcode.Function2))
            ReadOpcode(opcode);
    }

    /// <summary>
    /// Reads a snapshot only as far as is needed to tell whether it has a key other than the stream of changes.
    /// </summary>
    public bool FindUserData()
    {
        ReadMagic();
        while (true)
        {
            byte kind = _input.ReadByte();
            switch ((RdbOpcode)kind)
            {
                case RdbOpcode.Eof:
                    return false;
                case RdbOpcode.ResizeDb:
                    ulong keyCount = _input.ReadLength();
                    if (keyCount > 1)
                        return true;

                    _ = _input.ReadLength(); // the number of keys with an expiry
                    break;
                case RdbOpcode.ExpireTimeMs:
                    _ = _input.ReadInt64LittleEndian();
                    break;
                case >= RdbOpcode.Lowest:
                    ReadOpcode((RdbOpcode)kind);
                    break;
                default:
                    if (UserData.Includes(OptionsFromExtras(), _databaseNumber, _input.ReadString(), (RdbType)kind))
                        return true;

                    RdbValueSkipper.Skip(_input, (RdbType)kind);
                    break;
            }
        }
    }

    /// <summary>Loads the file to its end and checks its checksum.</summary>
    public void Load(Databases databases, CancellationToken cancellation = default)
    {
        _target = databases;
        ReadMagic();
        using IKeyLoader keys = Loader();
        long expiry = -1; // of the next key; -1 for none
        int usage = -1; // likewise; Redis saves it only under an LRU or LFU policy
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            byte kind = _input.ReadByte();
            Inspector?.OnRecord((RdbOpcode)kind);
            switch ((RdbOpcode)kind)
            {
                case RdbOpcode.Eof:
                    ReadChecksum();
                    keys.Finish();
                    RestoreOrderOfKeptKeys();
                    return;
                case RdbOpcode.ResizeDb:
                    Reserve(_input.ReadLength());
                    _ = _input.ReadLength(); // the number of keys with an expiry
                    break;
                case RdbOpcode.ExpireTimeMs:
                    expiry = _input.ReadInt64LittleEndian();
                    break;
                case RdbOpcode.ExpireTime:
                    expiry = (int)_input.ReadUInt32LittleEndian() * 1000L;
                    break;
                case RdbOpcode.Idle:
                    usage = databases.AccessSecondsBefore(long.CreateSaturating(_input.ReadLength()));
                    break;
                case RdbOpcode.Freq:
                    usage = KeyUsage.WithCount(_input.ReadByte(), databases.Now);
                    databases.HasLoadedFrequencies = true;
                    break;
                case >= RdbOpcode.Lowest:
                    ReadOpcode((RdbOpcode)kind);
                    break;
                default:
                    if (Inspector is { } inspector)
                        InspectKey(inspector, (RdbType)kind);
                    else
                        ReadKey(keys, (RdbType)kind, expiry, usage);

                    expiry = -1;
                    usage = -1;
                    break;
            }
        }
    }

    /// <summary>Decodes and discards a value. Returns false for an empty collection, which a load skips.</summary>
    public bool CheckValue(ReadOnlySpan<byte> key, RdbType type)
    {
        try
        {
            if (type != RdbType.String)
            {
                _key = key.ToArray();
                return !ReadValue(type).IsNone;
            }

            _input.CheckString();
            ApplyFieldsOfKey(default);
            return true;
        }
        catch (Exception exception) when (IsFaultOfKey(exception))
        {
            throw KeyError(key.ToArray(), exception);
        }
    }

    /// <summary>Continues at the end of a value that could not be decoded.</summary>
    public void AbandonValue(long end)
    {
        _input.Skip(end >= Offset ? (ulong)(end - Offset) : throw _input.CorruptionError("A value has no clear end"));
        _fieldExpiries = new();
        _activeTimes = new();
        _setEncoding = new();
        _streamSupplement = new();
        _listFill = null;
    }

    /// <summary>Formats a key for an error message, truncated to 128 bytes.</summary>
    public static string Printable(byte[] key) =>
        System.Text.Encoding.Latin1.GetString(key.AsSpan(0, Math.Min(key.Length, 128)));

    private void RestoreOrderOfKeptKeys()
    {
        if (!KeepsKeys)
            return;
        foreach (LoadedDatabase database in _databases)
            database.RestoreOrder();
    }

    private DataOptions OptionsFromExtras()
    {
        try
        {
            return DataOptionsPart.Read(Extras);
        }
        catch (FormatException exception)
        {
            throw _input.CorruptionError(exception.Message);
        }
    }

    private void ReadMagic()
    {
        Span<byte> magic = stackalloc byte[9];
        _input.ReadExactly(magic);
        ReadOnlySpan<byte> name = magic.StartsWith("VALKEY"u8) ? "VALKEY"u8 : "REDIS"u8;
        if (!magic.StartsWith(name)
            || !int.TryParse(magic[name.Length..], NumberStyles.None, CultureInfo.InvariantCulture, out _version)
            || _version == 0)
        {
            throw new RdbFormatException("Not an RDB file: it does not begin with REDIS or VALKEY and a version");
        }

        _values.Version = _version;
    }

    private void ReadOpcode(RdbOpcode opcode)
    {
        switch (opcode)
        {
            case RdbOpcode.Aux:
                ReadField();
                break;
            case RdbOpcode.SelectDb:
                _databaseNumber = _input.ReadLength();
                break;
            case RdbOpcode.SlotInfo:
                _ = _input.ReadLength(); // the slot
                _ = _input.ReadLength(); // its number of keys
                _ = _input.ReadLength(); // its number of keys with an expiry
                break;
            case RdbOpcode.Idle:
                _ = _input.ReadLength();
                break;
            case RdbOpcode.Freq:
                _ = _input.ReadByte();
                break;
            case RdbOpcode.Function2:
                Extras.Functions.Add(_input.ReadString());
                break;
            case RdbOpcode.ModuleAux:
                ReadModuleData();
                break;
            case RdbOpcode.FunctionPreRelease:
                throw new RdbUnsupportedException("It has functions in the form of a release candidate of Redis 7.0");
            // Valkey and Redis use this opcode for different things.
            case RdbOpcode.SlotImport when _version >= RdbFormat.Valkey:
                throw new RdbUnsupportedException("It has slots that are on their way from another node: save it again when they have arrived");
            case RdbOpcode.SlotImport when _values.MayNameUnsupportedFeature(sinceVersion: 12):
                throw new RdbUnsupportedException(
                    "It has keys with metadata of a module, and this server has no modules");
            case RdbOpcode.HashTemplate when _values.MayNameUnsupportedFeature(sinceVersion: 15):
                throw new RdbUnsupportedException(
                    "It has hash templates of Redis 8.10, which this server does not have");
            default:
                throw RdbFormat.IsKnown(_version, GroupVersion)
                    ? _input.CorruptionError($"Unknown record {(byte)opcode}")
                    : new RdbUnsupportedException($"It has a record {(byte)opcode} of RDB version {_version}, which this server does not know");
        }
    }

    /// <summary>
    /// Skips RedisRaft's module data, and empty records. All others are rejected, so that no data is silently lost.
    /// </summary>
    private void ReadModuleData()
    {
        string module = RdbModuleData.NameOf(_input.ReadLength());
        if (module == RedisRaft)
            RdbModuleData.Skip(_input);
        else if (GroupVersion < Formats.GroupVersion.UnusedModules || !RdbModuleData.TrySkipEmpty(_input))
            throw new RdbUnsupportedException($"It has data of the module '{module}' besides its keys, and this server has no modules");
    }

    internal static RdbFormatException DuplicateKeyError(byte[] key, int database) =>
        new($"Key '{Printable(key)}' is there twice") { BadKey = new(key, database, "It is there twice") };

    private void ReadField()
    {
        byte[] name = _input.ReadString();
        byte[] value = _input.ReadString();
        if (name.AsSpan().SequenceEqual(RdbFile.FieldExpiriesField))
            _fieldExpiries.Read(value);
        else if (name.AsSpan().SequenceEqual(RdbFile.ActiveTimesField))
            _activeTimes.Read(value);
        else if (name.AsSpan().SequenceEqual(RdbFile.StreamSupplementField))
            _streamSupplement.Read(value);
        else if (name.AsSpan().SequenceEqual(RdbFile.SetEncodingFieldName))
            _setEncoding.MarkNextSet();
        else if (name.AsSpan().SequenceEqual(RdbFile.ListFillField))
            RecordListFill(value);
        else if (Inspector?.TryConsumeField(_databaseNumber, name, value) == true)
            return;
        else if (name.AsSpan().SequenceEqual(RdbFile.OrderField))
            RecordOutOfOrderKeys(value);
        else
            AddFieldOfFile(name, value);
    }

    private void RecordListFill(byte[] value)
    {
        if (RestoresLayout)
        {
            _listFill = int.TryParse(value, CultureInfo.InvariantCulture, out int fill)
                ? fill : throw _input.CorruptionError("The node size of a list is not a number");
        }
    }

    /// <summary>
    /// The field lists the keys that a snapshot saved out of order, as pairs of 4-byte integers: position in the file,
    /// and index in the keyspace. It may instead hold a marker, which only makes release 0.1.0 reject the file.
    /// </summary>
    private void RecordOutOfOrderKeys(byte[] value)
    {
        if (value.AsSpan().SequenceEqual(RdbFile.OldVersionRejectionMarker))
            return;

        if (_target is null)
            return; // only Load needs the order

        for (ReadOnlySpan<byte> pairs = value; pairs.Length >= 8; pairs = pairs[8..])
        {
            OpenSelectedDatabase().RecordOutOfOrder(BinaryPrimitives.ReadInt32LittleEndian(pairs),
                BinaryPrimitives.ReadInt32LittleEndian(pairs[4..]));
        }
    }

    /// <summary>Keeps an auxiliary field that belongs to no key.</summary>
    private void AddFieldOfFile(byte[] name, byte[] value)
    {
        if (name.AsSpan().SequenceEqual(RdbFile.FormatField))
        {
            // This field shows that the file is a snapshot from some release of this server. Reject a file from a later
            // release, because it may hold state that this release would ignore.
            if (!RdbFormat.IsKnown(_version, GroupVersion))
                throw new RdbUnsupportedException($"RDB version {_version} is not one of 1 to {RdbFormat.NewestOf(GroupVersion)}");

            _values.Origin = RdbOrigin.Snapshot;
        }

        if (name.AsSpan().SequenceEqual(RdbFile.UsedMemoryField)
            && long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out long memory))
        {
            Volatile.Write(ref _usedMemory, memory);
        }

        Extras.Add(new(name, value));

        // From this group version on, values release their spare capacity. That must already apply to the values
        // that follow in the file.
        if (GroupVersionPart.IsAtLeast(name, value, Formats.GroupVersion.MemoryBudget))
            _target?.ShrinksValues = true;
    }

    private void ReadKey(IKeyLoader keys, RdbType type, long expiry, int usage)
    {
        byte[] key = _key = _input.ReadString();
        RedisValue value;
        try
        {
            value = ReadValue(type);
        }
        catch (Exception exception) when (IsFaultOfKey(exception))
        {
            throw KeyError(key, exception);
        }

        // Skip empty collections, which old versions of Redis could save.
        if (value.IsNone)
            return;
        keys.Add(OpenSelectedDatabase().OpenForInsert(), key, value, expiry, usage);
        Volatile.Write(ref _keysRead, _keysRead + 1);
        KeyRead?.Invoke();
    }

    private void ReportRepair(string what) => Repaired?.Invoke(
        $"A bug of an earlier release has damaged {BadKey.Describe(_key, (int)_databaseNumber)}: {what}");

    private void InspectKey(IRdbInspector inspector, RdbType type) =>
        inspector.OnKey((int)OpenSelectedDatabase().Number, _input.ReadTemporaryString(), type);

    private RedisValue ReadValue(RdbType type)
    {
        RedisValue value = _values.Read(_input, type);
        ApplyFieldsOfKey(value);
        return value;
    }

    private void ApplyFieldsOfKey(in RedisValue value)
    {
        _fieldExpiries.ApplyTo(value);
        _streamSupplement.ApplyTo(value, restoresSequences: RestoresLayout);
        _activeTimes.ApplyTo(value);
        _setEncoding.ApplyTo(value);
        if (_listFill is { } fill && value.Object is QuickList list)
            list.RestoreFill(fill);
        _listFill = null;
    }

    private bool IsFaultOfKey(Exception exception) => exception switch
    {
        RdbFormatException => true,
        ObjectDisposedException => false,
        ArgumentException or ArithmeticException or FormatException or IndexOutOfRangeException
            or InvalidOperationException or KeyNotFoundException or NullReferenceException => BlamesKeyForAnyError,
        _ => false,
    };

    private RdbFormatException KeyError(byte[] key, Exception cause)
    {
        int database = int.CreateSaturating(_databaseNumber);
        if (cause is RdbUnsupportedException)
        {
            return new RdbUnsupportedException($"Key '{Printable(key)}' is {cause.Message}")
            {
                BadKey = new(key, database, $"It is {cause.Message}"),
            };
        }

        return new($"{cause.Message}, in key '{Printable(key)}'") { BadKey = new(key, database, cause.Message) };
    }

    private void ReadChecksum()
    {
        // Checksums were introduced in RDB version 5.
        if (_version < 5)
            return;
        ulong computed = _input.UpdateChecksum();
        ulong stored = (ulong)_input.ReadInt64LittleEndian();
        // A checksum of 0 means that the file was written with rdbchecksum no.
        if (stored != 0 && stored != computed)
            throw _input.CorruptionError($"Wrong checksum: the file says {stored:x16}, its bytes give {computed:x16}");
    }

    /// <summary>Presizes the current database. The declared key count is capped at what the file could hold.</summary>
    private void Reserve(ulong claimed)
    {
        Inspector?.OnDeclaredKeys(_databaseNumber, claimed);
        if (claimed == 0 || !KeepsKeys)
            return;
        int keys = (int)Math.Min(claimed, (ulong)Math.Min(_keysLeftToPresize, int.MaxValue));
        _keysLeftToPresize -= keys;
        OpenSelectedDatabase().Reserve(keys);
    }

    private LoadedDatabase OpenSelectedDatabase()
    {
        if (_databaseNumber >= (ulong)DatabaseLimit)
            throw new RdbUnsupportedException($"It has keys in database {_databaseNumber}, and this server has {DatabaseLimit} databases: see the option databases");
        if (_databases.Count > 0 && _databases[^1].Number == _databaseNumber)
            return _databases[^1];

        // Move the database to the end of the list, where the check above finds it next time.
        LoadedDatabase? database = _databases.Find(one => one.Number == _databaseNumber);
        if (database is null)
            database = new LoadedDatabase(_target![(int)_databaseNumber]);
        else
            _databases.Remove(database);
        _databases.Add(database);
        return database;
    }
}
