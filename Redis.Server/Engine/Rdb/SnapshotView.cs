using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// A point-in-time snapshot of all databases, written incrementally between log entries without a fork.
/// </summary>
/// <remarks>
/// The snapshot walks the keys of each database (a "section") by their index in the key table. A key that is about to
/// be modified, removed or moved before the walk reaches it is saved "early", just before the change. The file records
/// such a key's index, so that loading can restore the table's order. A large value is not written at once. Instead, a
/// cheap copy-on-write ("frozen") copy is taken and later written piece by piece, so that no step delays the apply
/// thread for long.
/// <para>
/// It is used only on the apply thread; only the <see cref="ISnapshotSink"/> is shared.
/// </para>
/// </remarks>
internal sealed class SnapshotView : IDisposable
{
    private const int ChunkSize = 256 * 1024;

    // The budget, in bytes, charged for skipping a key that is already saved.
    private const int SkipCost = 8;

    // A collection of more bytes than this is frozen and written piece by piece.
    private const int LargeValueBytes = 64 * 1024;

    // Keys that are saved early are buffered while a large value is being written. Once that buffer exceeds this size,
    // CatchUpFactor bytes of the large value are written for each further buffered byte. The buffer thus stays a
    // fraction of the value, however fast clients write.
    private const int EarlyBufferThreshold = 1024 * 1024;
    private const int CatchUpFactor = 16;

    private readonly Databases _databases;
    private readonly List<SnapshotSection> _sections = [];
    private readonly ISnapshotSink _sink;
    private readonly RdbOutput _output;

    // Buffers the keys that are saved early while _output is in the middle of a large value.
    private readonly RdbOutput _earlyBuffer;

    // The walk's writer also writes all large collections, and keeps its place in one. So early keys need their own.
    private readonly RdbValueWriter _walkWriter;
    private readonly RdbValueWriter _earlyWriter;
    private readonly HashFieldExpiries? _fieldExpiries; // null if the file is for old nodes
    private readonly Queue<FrozenKey> _frozenKeys = new();
    private readonly FrozenStrings _frozenStrings = new();

    // The replies stored for RAFT.ONCE. They are written after the keys.
    private readonly Queue<FrozenReplies> _storedReplies;
    private int _sectionIndex;
    private int _defaultListFill; // list-max-listpack-size; a list that was created with another value records its own

    // The database last selected in the file. One field serves both _output and _earlyBuffer, because the content of
    // _earlyBuffer is later appended to _output.
    private SnapshotSection? _selectedSection;
    private bool _isReleased;
    private bool _hasWrittenRejectionMarker;

    // The long string that is being written in pieces.
    private FrozenString? _currentString;

    private SnapshotView(Databases databases, ISnapshotSink sink, bool compress, bool isForOldVersions)
    {
        // Old nodes expect the expiry times of hash fields inside the value. For newer nodes, the times are written
        // separately.
        _walkWriter = new RdbValueWriter(new RdbDialect(IsDump: false, HasFieldExpiries: isForOldVersions));
        _earlyWriter = new RdbValueWriter(new RdbDialect(IsDump: false, HasFieldExpiries: isForOldVersions));
        _fieldExpiries = isForOldVersions ? null : new HashFieldExpiries();
        _databases = databases;
        _storedReplies = databases.StoredReplies.Blocks();
        _sink = sink;
        _output = new RdbOutput(compress, sink, ChunkSize);
        _earlyBuffer = new RdbOutput(compress ? new SkippingLzf() : null);
    }

    /// <summary>Whether everything is in the sink.</summary>
    public bool IsFinished { get; private set; }

    /// <summary>Whether <see cref="Step"/> would write nothing now.</summary>
    public bool IsWaitingForSink => _sink.IsFull;

    /// <summary>Whether large values wait to be written, whose old contents may take memory of their own.</summary>
    public bool HoldsFrozenValues => IsWritingLargeValue || _frozenKeys.Count > 0;

    public int KeysSaved { get; private set; }

    public long BytesWritten => _output.Count;

    /// <summary>
    /// Begins a snapshot of the databases' current state. Only one may be in progress. With
    /// <paramref name="isForOldVersions"/>, nodes that speak version 1 of the peer protocol can load it. Hashes with
    /// expiring fields then use a format that redis-server 7.0 rejects.
    /// </summary>
    public static SnapshotView Begin(
        Databases databases, RdbExtras extras, ISnapshotSink sink, bool compress, bool isForOldVersions = false)
    {
        SnapshotView view = new(databases, sink, compress, isForOldVersions);
        view._defaultListFill = DataOptionsPart.Read(extras).ListMaxListpackSize;
        RdbFile.WriteHeader(view._output, extras, databases.Now, databases.UsedMemory);
        databases.BeginSnapshot(view._frozenStrings);
        foreach (Keyspace keyspace in databases.Used)
        {
            if (keyspace.Count == 0)
                continue;
            SnapshotSection section = new(keyspace.Number, view.SaveEarly);
            view._sections.Add(section);
            keyspace.BeginSnapshot(section);
        }

        return view;
    }

    /// <summary>
    /// Writes about <paramref name="budget"/> more bytes, or nothing while the sink is full. A command may be running:
    /// the keys that it changes are saved already, and saving the others does not disturb a reader.
    /// </summary>
    /// <returns>True once the snapshot is finished or aborted (see <see cref="ISnapshotSink.IsAborted"/>).</returns>
    public bool Step(int budget)
    {
        if (_isReleased || _sink.IsAborted)
        {
            ReleaseResources();
            return true;
        }

        if (_sink.IsFull)
            return false;
        long limit = _output.Count + budget;
        while (_output.Count < limit)
        {
            if (IsWritingLargeValue)
            {
                ContinueLargeValue(limit);
            }
            else if (_frozenKeys.TryDequeue(out FrozenKey? frozen))
            {
                BeginLargeValue(frozen);
            }
            else if (IsWalkFinished && _storedReplies.TryDequeue(out FrozenReplies replies))
            {
                RdbFile.WriteUncompressedField(_output, StoredRepliesPart.Field, replies.Read().Span);
            }
            else if (IsWalkFinished)
            {
                Finish();
                return true;
            }
            else
            {
                SnapshotSection section = _sections[_sectionIndex];
                int index = section.Next++;
                if (index >= section.Keys.Count)
                    _sectionIndex++;
                else if (section.IsSaved(index))
                    limit -= SkipCost;
                else
                    SaveInOrder(section, index);
            }
        }

        return false;
    }

    /// <summary>Aborts the snapshot and notifies the sink.</summary>
    public void Abort()
    {
        _sink.Abort();
        ReleaseResources();
    }

    /// <summary>Aborts the snapshot unless it has ended.</summary>
    public void Dispose()
    {
        if (!_isReleased)
            Abort();
    }

    /// <summary>Saves the key that the walk has reached.</summary>
    private void SaveInOrder(SnapshotSection section, int index)
    {
        if (FreezeIfLarge(section, index, isEarly: false) is { } large)
        {
            BeginLargeValue(large);
        }
        else
        {
            SelectDatabase(section, _output);
            WriteKey(section, index, _walkWriter, _output);
        }
    }

    /// <summary>Saves a key that is about to change before the walk has reached it.</summary>
    private void SaveEarly(SnapshotSection section, int index)
    {
        if (FreezeIfLarge(section, index, isEarly: true) is { } frozen)
        {
            _frozenKeys.Enqueue(frozen);
            return;
        }

        // A key cannot be written in the middle of a large value, so it is buffered until the large value is complete.
        RdbOutput output = IsWritingLargeValue ? _earlyBuffer : _output;
        SelectDatabase(section, output);
        section.RecordOutOfOrder(index, output);
        long start = output.Count;
        WriteKey(section, index, _earlyWriter, output);
        long keyBytes = output.Count - start;
        if (_earlyBuffer.Written.Length > EarlyBufferThreshold && !_sink.IsFull)
            ContinueLargeValue(limit: _output.Count + (keyBytes * CatchUpFactor));
    }

    private void SelectDatabase(SnapshotSection section, RdbOutput output)
    {
        if (_selectedSection == section)
            return;
        RdbFile.WriteDatabase(output, section.Number);
        if (!section.IsSizeWritten)
            RdbFile.WriteSize(output, section.Size.All, section.Size.Expiring);
        section.IsSizeWritten = true;
        _selectedSection = section;
    }

    private bool IsWritingLargeValue => _walkWriter.IsUnfinished || _currentString != null;

    private bool IsWalkFinished => _sectionIndex == _sections.Count;

    /// <summary>
    /// Writes more of the large value, until _output.Count reaches the limit. Once the value is complete, appends the
    /// keys that were saved early in the meantime.
    /// </summary>
    private void ContinueLargeValue(long limit)
    {
        if (_currentString is { } text)
        {
            while (!text.IsFinished && _output.Count < limit)
                _output.Raw(text.Take());
            if (!text.IsFinished)
                return;
            _frozenStrings.Remove(text);
            _currentString = null;
        }
        else
        {
            _walkWriter.Continue(_output, limit);
            if (_walkWriter.IsUnfinished)
                return;
        }

        _output.Raw(_earlyBuffer.Written);
        _earlyBuffer.Clear();
    }

    /// <summary>Freezes a large value and marks its key as saved. Returns null if the value is not large.</summary>
    private FrozenKey? FreezeIfLarge(SnapshotSection section, int index, bool isEarly)
    {
        // A small value that is packed with its key yields the default here.
        RedisValue value = section.Keys.OutOfLineValueAt(index);
        FrozenString? longString = value.FreezeString(); // null unless the value is a long string
        if (longString is not null)
            _frozenStrings.Add(longString);
        else if (!IsLargeCollection(value))
            return null;

        section.MarkSaved(index);
        RedisValue frozen = value.Object is { } collection ? new RedisValue(collection.Freeze()) : default;
        return new FrozenKey(
            section, index, isEarly, section.Keys.KeyAt(index).ToArray(), frozen, longString, section.ExpiryOf(index));
    }

    private static bool IsLargeCollection(in RedisValue value) =>
        value.Object is { MemoryBytes: > LargeValueBytes };

    private void BeginLargeValue(FrozenKey key)
    {
        SelectDatabase(key.Section, _output);
        if (key.IsEarly)
            key.Section.RecordOutOfOrder(key.Index, _output);
        if (key.LongString is { } text)
        {
            RdbFile.WriteKey(_output, key.Name, RdbType.String, key.Expiry);
            _output.Length((ulong)text.Length);
            _currentString = text;
            CountSavedKey(key.Section);
            return;
        }

        BeginKey(key.Section, key.Name, key.Collection, key.Expiry, _walkWriter, _output);
    }

    /// <summary>Writes a key whose value is not large.</summary>
    private void WriteKey(SnapshotSection section, int index, RdbValueWriter writer, RdbOutput output)
    {
        BeginKey(
            section, section.Keys.KeyAt(index), section.Keys.ValueAt(index), section.ExpiryOf(index), writer, output);
        writer.Continue(output, long.MaxValue);
        section.MarkSaved(index);
    }

    private void BeginKey(
        SnapshotSection section, ReadOnlySpan<byte> name, in RedisValue value, long expiry,
        RdbValueWriter writer, RdbOutput output)
    {
        WriteAuxiliaryFields(value, output);
        RdbFile.WriteKey(output, name, writer.TypeOf(value), expiry);
        writer.Begin(value, output);
        CountSavedKey(section);
    }

    /// <summary>What Redis 7.0's format cannot express goes into auxiliary fields before the key.</summary>
    private void WriteAuxiliaryFields(in RedisValue value, RdbOutput output)
    {
        if (_fieldExpiries is not null && value.Object is HashValue { Expiry: { } times })
        {
            // Old nodes would ignore the separately written expiry times, and keep the hash fields forever. So write a
            // marker (an RDB auxiliary field) that makes old nodes reject the file.
            if (!_hasWrittenRejectionMarker)
                RdbFile.WriteField(output, RdbFile.OrderField, RdbFile.OldVersionRejectionMarker);
            _hasWrittenRejectionMarker = true;
            _fieldExpiries.Write(times, output);
        }

        if (value.Object is StreamValue stream)
        {
            StreamSupplement.Write(stream, output);
            ConsumerActiveTimes.Write(stream, output);
        }

        bool isForOldNodes = _fieldExpiries is null;
        if (!isForOldNodes && value.Object is SetValue set)
            SetEncodingField.Write(set, output);
        if (value.Object is QuickList list && list.Fill != _defaultListFill)
            RdbFile.WriteField(output, RdbFile.ListFillField, list.Fill);
    }

    private void CountSavedKey(SnapshotSection section)
    {
        section.Saved++;
        KeysSaved++;
    }

    private void Finish()
    {
        foreach (SnapshotSection section in _sections)
        {
            if (!section.HasOutOfOrderKeys)
                continue;
            SelectDatabase(section, _output);
            section.FlushOutOfOrderKeys(_output);
        }

        _output.Byte((byte)RdbOpcode.Eof);
        _output.Flush();
        _sink.Complete();
        IsFinished = true;
        ReleaseResources();
    }

    private void ReleaseResources()
    {
        if (_isReleased)
            return;
        _isReleased = true;

        // This object stays referenced until the file is synced. It must not keep a flushed database alive meanwhile.
        _sections.Clear();
        _selectedSection = null;
        _frozenKeys.Clear();
        _storedReplies.Clear();
        _frozenStrings.Clear();
        _databases.EndSnapshot(_frozenStrings);
        _output.Dispose();
        _earlyBuffer.Dispose();
    }

    /// <summary>A key with a large value that is frozen and waits to be written.</summary>
    /// <param name="Section">The key's database.</param>
    /// <param name="Index">The key's index in its table when it was frozen.</param>
    /// <param name="IsEarly">Whether it was frozen before the walk reached it.</param>
    /// <param name="Name">The key's name.</param>
    /// <param name="Collection">The frozen collection, or none for a string.</param>
    /// <param name="LongString">The frozen string, or null for a collection.</param>
    /// <param name="Expiry">The expiry time, or -1 for none.</param>
    private sealed record FrozenKey(
        SnapshotSection Section, int Index, bool IsEarly, byte[] Name, RedisValue Collection, FrozenString? LongString,
        long Expiry);
}
