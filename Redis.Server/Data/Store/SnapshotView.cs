namespace Redis.Server.Data;

/// <summary>
/// A snapshot of all databases as they are when it begins, written bit by bit between applies without a fork. It walks
/// the keys of one database after the other by number; one that is about to change, go or get another number before it
/// is reached is saved first. A large value is frozen then, which takes no time, and written in parts later; so is one
/// that the walk reaches.
/// </summary>
/// <remarks>Lives on the application thread; only the <see cref="ISnapshotSink"/> is shared.</remarks>
internal sealed class SnapshotView : IDisposable
{
    private const int ChunkSize = 256 * 1024;

    // How many bytes a key that is already saved counts as, when the walk passes it.
    private const int SkipCost = 8;

    // A collection of more bytes than this is frozen and written in parts.
    private const int LargeValue = 64 * 1024;

    private readonly Databases _databases;
    private readonly List<SnapshotSection> _sections = [];
    private readonly ISnapshotSink _sink;
    private readonly RdbOutput _output;
    private readonly RdbOutput _early;
    private readonly RdbValueWriter _walked;
    private readonly RdbValueWriter _hurried;
    private readonly FieldTimes? _fieldTimes;
    private readonly Queue<FrozenKey> _frozen = new();
    private readonly FrozenStrings _strings = new();
    private readonly Queue<ReadOnlyMemory<byte>> _answers;
    private int _section;

    // Whose keys the file has last. What stands in _early follows all that stands in _output.
    private SnapshotSection? _latest;
    private bool _isEnded;
    private bool _refusesOldVersions;

    // The string that is being written in pieces; of _strings the first.
    private FrozenString? _string;

    private SnapshotView(Databases databases, ISnapshotSink sink, bool compress, bool isForOldVersions)
    {
        _walked = new RdbValueWriter(new RdbDialect(IsDump: false, isForOldVersions));
        _hurried = new RdbValueWriter(new RdbDialect(IsDump: false, isForOldVersions));
        _fieldTimes = isForOldVersions ? null : new FieldTimes();
        _databases = databases;
        _answers = databases.Answers.Blocks();
        _sink = sink;
        _output = new RdbOutput(compress, sink, ChunkSize);
        _early = new RdbOutput(compress);
    }

    /// <summary>Whether everything is in the sink.</summary>
    public bool IsFinished { get; private set; }

    /// <summary>Keys saved so far.</summary>
    public int KeysSaved { get; private set; }

    /// <summary>Bytes written so far.</summary>
    public long BytesWritten => _output.Count;

    /// <summary>Begins a snapshot of the databases as they are now. One at a time.</summary>
    /// <param name="databases">The keys.</param>
    /// <param name="extras">What the file holds besides keys.</param>
    /// <param name="sink">Where the file goes.</param>
    /// <param name="compress">rdbcompression: whether long strings are compressed.</param>
    /// <param name="isForOldVersions">
    /// Whether nodes that speak peer protocol 1 have to load it: then hashes whose fields expire are in a form that
    /// redis-server 7.0 refuses.
    /// </param>
    public static SnapshotView Begin(
        Databases databases, RdbExtras extras, ISnapshotSink sink, bool compress, bool isForOldVersions = false)
    {
        SnapshotView view = new(databases, sink, compress, isForOldVersions);
        RdbFile.WriteHeader(view._output, extras, databases.Now, databases.UsedMemory);
        databases.BeginSnapshot(view._strings);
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
    /// Saves on, about <paramref name="budget"/> bytes; nothing while the sink is full. True when finished or aborted
    /// (see <see cref="ISnapshotSink.IsAborted"/>): then it need not be called again.
    /// </summary>
    public bool Step(int budget)
    {
        if (_isEnded || _sink.IsAborted)
        {
            End();
            return true;
        }

        if (_sink.IsFull)
            return false;
        long limit = _output.Count + budget;
        while (_output.Count < limit)
        {
            if (IsAmidLarge)
            {
                ContinueLarge(limit);
            }
            else if (_frozen.TryDequeue(out FrozenKey? frozen))
            {
                BeginFrozen(frozen);
            }
            else if (_section == _sections.Count && _answers.TryDequeue(out ReadOnlyMemory<byte> answers))
            {
                RdbFile.WriteRandomField(_output, OnceAnswersPart.Field, answers.Span);
            }
            else if (_section == _sections.Count)
            {
                Finish();
                return true;
            }
            else
            {
                limit -= Walk(_sections[_section]);
            }
        }

        return false;
    }

    /// <summary>Gives up; the writing side is told.</summary>
    public void Abort()
    {
        _sink.Abort();
        End();
    }

    /// <summary>Gives up if it is not finished.</summary>
    public void Dispose()
    {
        if (!_isEnded)
            Abort();
    }

    /// <summary>Saves the next key of a database; answers what it cost besides the bytes written.</summary>
    private int Walk(SnapshotSection section)
    {
        int index = section.Next++;
        if (index >= section.Keys.Count)
        {
            _section++;
        }
        else if (section.IsSaved(index))
        {
            return SkipCost;
        }
        else if (Freeze(section, index, isWalked: true) is { } large)
        {
            BeginFrozen(large);
        }
        else
        {
            Turn(section, _output);
            WriteKey(section, index, _walked, _output);
        }

        return 0;
    }

    private void SaveEarly(SnapshotSection section, int index)
    {
        if (Freeze(section, index, isWalked: false) is { } frozen)
        {
            _frozen.Enqueue(frozen);
            return;
        }

        // Nothing can be written in the middle of a large value: the key waits until that is finished.
        RdbOutput output = IsAmidLarge ? _early : _output;
        Turn(section, output);
        section.NoteOutOfOrder(index, output);
        WriteKey(section, index, _hurried, output);
    }

    /// <summary>What is written next belongs to this database.</summary>
    private void Turn(SnapshotSection section, RdbOutput output)
    {
        if (_latest == section)
            return;
        RdbFile.WriteDatabase(output, section.Number);
        if (!section.IsBegun)
            RdbFile.WriteSize(output, section.Size.All, section.Size.Expiring);
        section.IsBegun = true;
        _latest = section;
    }

    private bool IsAmidLarge => _walked.IsUnfinished || _string != null;

    private void ContinueLarge(long limit)
    {
        if (_string is { } text)
        {
            while (!text.IsFinished && _output.Count < limit)
                _output.Raw(text.Take());
            if (!text.IsFinished)
                return;
            _strings.Remove(text);
            _string = null;
        }
        else
        {
            _walked.Continue(_output, limit);
            if (_walked.IsUnfinished)
                return;
        }

        _output.Raw(_early.Written);
        _early.Clear();
    }

    /// <summary>A large value as it is now, which counts as saved; null when the value is not large.</summary>
    private FrozenKey? Freeze(SnapshotSection section, int index, bool isWalked)
    {
        RedisValue value = section.Keys.ApartValueAt(index);
        FrozenString? text = value.FreezeString();
        if (text is not null)
            _strings.Add(text);
        else if (value.Object is not { } large || large.MemoryBytes <= LargeValue)
            return null;
        section.MarkSaved(index);
        RedisValue frozen = value.Object is { } collection ? new RedisValue(collection.Freeze()) : default;
        return new FrozenKey(
            section, isWalked ? -1 : index, section.Keys.KeyAt(index).ToArray(), frozen, text, section.ExpiryOf(index));
    }

    private void BeginFrozen(FrozenKey key)
    {
        Turn(key.Section, _output);
        if (key.Number >= 0)
            key.Section.NoteOutOfOrder(key.Number, _output);
        if (key.Text is { } text)
        {
            RdbFile.WriteKey(_output, key.Name, RdbType.String, key.Expiry);
            _output.Length((ulong)text.Length);
            _string = text;
            Count(key.Section);
            return;
        }

        BeginKey(key.Section, key.Name, key.Value, key.Expiry, _walked, _output);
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
        if (_fieldTimes is not null && value.Object is HashValue { Expiry: { } times })
        {
            if (!_refusesOldVersions)
                RdbFile.WriteField(output, RdbFile.OrderField, RdbFile.RefusalOfOldVersions);
            _refusesOldVersions = true;
            _fieldTimes.Write(times, output);
        }

        if (value.Object is StreamValue stream)
        {
            StreamSupplement.Write(stream, output);
            ActiveTimes.Write(stream, output);
        }

        if (_fieldTimes is not null && value.Object is SetValue set)
            SetForm.Write(set, output);
        RdbFile.WriteKey(output, name, writer.TypeOf(value), expiry);
        writer.Begin(value, output);
        Count(section);
    }

    private void Count(SnapshotSection section)
    {
        section.Saved++;
        KeysSaved++;
    }

    private void Finish()
    {
        foreach (SnapshotSection section in _sections)
        {
            if (!section.HasOrder)
                continue;
            Turn(section, _output);
            section.FlushOrder(_output);
        }

        _output.Byte((byte)RdbOpcode.Eof);
        _output.Flush();
        _sink.Complete();
        IsFinished = true;
        End();
    }

    private void End()
    {
        if (_isEnded)
            return;
        _isEnded = true;
        _strings.Clear();
        _databases.EndSnapshot(_strings);
        _output.Dispose();
        _early.Dispose();
    }

    /// <param name="Section">Whose.</param>
    /// <param name="Number">Its number then; -1: the walk reached it, so it stands in its order.</param>
    /// <param name="Name">The key.</param>
    /// <param name="Value">A collection; none for a long string.</param>
    /// <param name="Text">The long string.</param>
    /// <param name="Expiry">When it expires; -1: never.</param>
    private sealed record FrozenKey(
        SnapshotSection Section, int Number, byte[] Name, RedisValue Value, FrozenString? Text, long Expiry);
}
