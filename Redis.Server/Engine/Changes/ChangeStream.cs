using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Changes;

/// <summary>
/// Records keyspace notifications in an ordinary stream in database 0, so that consumers can read them later without
/// missing any unnoticed. An event is appended by the log entry that causes it. The rules of this class
/// (docs/changes.md) therefore affect replicated state, and changing them needs a new group version.
/// </summary>
/// <remarks>
/// <para>
/// An event's id is "time-number". The number counts all events, even across a deletion of the stream, so a gap shows a
/// consumer that events were trimmed or deleted. Changes that cannot be recorded key by key, such as FLUSHALL, are
/// replaced by one event "reset", which tells consumers that any key may have changed.
/// </para>
/// <para>
/// An event arises in the middle of a command, which may hold positions in the key table, or be working on the stream
/// itself. So events are collected, and appended at the end of the request, or between two commands if there are many.
/// </para>
/// </remarks>
internal sealed class ChangeStream(CommandContext context) : IKeyspaceObserver, ISnapshotPart
{
    private const string SnapshotField = "raft-change-stream";
    private const byte SnapshotFormat = 1;

    // The events may take an eighth of maxmemory, and the key of one event an eighth of that.
    private const int ShareDivisor = 8;
    private const int MinBytes = 8 * 1024;
    private const int MaxBytes = 1 << 30;

    // More pending events than this are appended before the next command.
    private const int BatchBytes = 64 * 1024;

    // The stream may exceed its maximum length by a hundredth, so that a long stream is trimmed only by whole nodes
    // (blocks of entries), which is cheap.
    private const int LengthSlackDivisor = 100;

    // A consumer group may have this many more unacknowledged entries than the stream has events. The extra entries
    // show the group that it has lost events.
    private const int UnacknowledgedSlack = 1000;

    // These limits replace the configured ones, so that the stream's nodes nearly fill the arrays that they reuse.
    private static readonly DataOptions NodeLimits = new() { StreamNodeMaxBytes = 4000, StreamNodeMaxEntries = 0 };

    private readonly PendingChanges _pending = new();
    private ChangeStreamOptions? _options; // null while the stream is off
    private byte[] _key = [];
    private byte[][] _patterns = [];
    private StreamId _lastEventId;
    private bool _keyHasExpiry;

    // The options have changed, or the key may have, so AppendPending must check and trim it even without new events.
    private bool _needsReopen;

    // False between entries: a command that bypasses the log runs on one node only, and must not be recorded.
    private bool _isInEntry;

    /// <summary>
    /// Whether events are being dropped, because the key holds another type or a stream whose ids are used up. Thread-
    /// safe.
    /// </summary>
    public bool IsStalled { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Whether the key holds the stream, and events are appended to it. Thread-safe.</summary>
    public bool IsRecording => _options is not null && !IsStalled;

    // Clients can delete or overwrite the key like any other. A stalled stream is checked every time, so that recording
    // resumes once the key is usable.
    private bool MustCheckKey => _needsReopen || IsStalled;

    private long ByteLimit => Math.Clamp(context.Budget.MaxMemory / ShareDivisor, MinBytes, MaxBytes);

    /// <summary>Whether a key is the stream, which is never evicted.</summary>
    public bool IsPinned(Keyspace keyspace, ReadOnlySpan<byte> key) => IsRecording && IsStream(keyspace.Number, key);

    /// <summary>1 if the stream is among the keys that an eviction policy covers; otherwise 0. Thread-safe.</summary>
    public int CountPinned(EvictionScope scope) =>
        IsRecording && (scope == EvictionScope.AllKeys || _keyHasExpiry) ? 1 : 0;

    /// <summary>Called by an entry that sets the group's options. Null turns the stream off.</summary>
    public void Configure(ChangeStreamOptions? options)
    {
        ChangeStreamOptions? former = _options;
        if (options?.Key != former?.Key)
            SwitchKey(options);
        else if (options is not null)
            ReconfigureInPlace(options, former!);
    }

    /// <summary>
    /// Adds the event "reset", if the stream is on: any key may have changed without an event, even the stream's own.
    /// Consumers see the cause:
    /// <code>
    /// start, stop     Recording in this key begins or ends.
    /// selection       Other event classes or key patterns are recorded from now on.
    /// flush, swapdb   Whole databases have changed.
    /// copy            The data was restored, imported or recovered.
    /// size            The events, or the name of a key, were too large to record.
    /// stream          The stream itself was deleted or changed.
    /// </code>
    /// </summary>
    public void Reset(ReadOnlySpan<byte> cause)
    {
        if (!_isInEntry || _options is null)
            return;

        _pending.AddReset(cause);
        _needsReopen = true;
    }

    /// <summary>
    /// Called when new data has replaced the old. If its own cluster recorded changes in a key that this one does not
    /// continue, that stream ends with the reset "stop", or its consumers would wait for events in vain.
    /// </summary>
    public void StopCopied(ChangeStreamOptions? copied)
    {
        if (copied is null || copied.Key == _options?.Key
            || context.Databases[0].Peek(ByteText.Encode(copied.Key)).Object is not StreamValue stream
            || !CanAppendTo(stream))
        {
            return;
        }

        AppendPending();
        ChangeStreamOptions? own = _options;
        StreamId lastEventId = _lastEventId;
        bool isStalled = IsStalled, keyHasExpiry = _keyHasExpiry;
        UseOptions(copied);
        _lastEventId = stream.LastId;
        SwitchKey(null);

        UseOptions(own);
        _lastEventId = lastEventId;
        IsStalled = isStalled;
        _keyHasExpiry = keyHasExpiry;
    }

    public void BeginEntry(long index)
    {
        _isInEntry = true;

        // If the stream is already on at the first entry, it was imported or recovered. Its consumers may have seen
        // later events.
        if (index == 1)
            Reset("copy"u8);
    }

    /// <summary>
    /// Discards the events that were not appended. Some are left only if the entry was abandoned, and then the state is
    /// about to be replaced.
    /// </summary>
    public void EndEntry()
    {
        _isInEntry = false;
        if (_options is not null)
            _pending.Clear();
    }

    /// <summary>
    /// Bounds the events that wait in a long script, transaction or eviction. Call it only between commands.
    /// </summary>
    public void AppendIfMany()
    {
        if (_options is not null && _pending.Length > BatchBytes)
            AppendPending();
    }

    /// <summary>Appends the collected events, and returns whether the stream has changed.</summary>
    public bool AppendPending()
    {
        if (_options is null || (_pending.Length == 0 && !MustCheckKey))
            return false;

        if (_pending.Length > BatchBytes)
            context.Budget.Announce(_pending.Length); // lets the node free memory first

        Keyspace keyspace = context.Databases[0];
        bool hasChanged = false;
        if (OpenForAppend(keyspace) is { } stream)
        {
            hasChanged = Append(stream);
            hasChanged |= Trim(stream, _options.MaxLength);
        }

        if (hasChanged)
        {
            keyspace.SignalModified(_key, EventClass.Stream, _pending.Length > 0 ? "xadd"u8 : "xtrim"u8);
            context.Databases.Blocked.SignalKeyAsReady(0, _key);
        }

        _pending.Clear();
        _needsReopen = false;
        return hasChanged;
    }

    /// <summary>
    /// Under REPLICAOF, called before each command of the upstream Redis, which may have a key with the stream's name.
    /// Returns false if the command must be skipped: it is a stream command on that key, and the ids of two writers
    /// would collide. If the command would create another value there, the stream is deleted so that it succeeds.
    /// </summary>
    public bool AdmitUpstream(Command command, CommandArgs args)
    {
        if (_options is null || context.Keyspace.Number != 0 || FlagsOfStreamIn(command, args) is not { } flags)
            return true;

        if ((command.Categories & AclCategories.Stream) != 0)
            return false;

        // Commands such as DEL and EXPIRE work on the stream as on any value, so it need not make way for them.
        bool takesAnyType = (command.Categories & AclCategories.Keyspace) != 0 && (flags & KeyFlags.Overwrite) == 0;
        if (!takesAnyType && context.Keyspace.Peek(_key).Type == RedisType.Stream)
        {
            context.Keyspace.Remove(_key);
            context.Keyspace.SignalModified(_key, EventClass.Generic, "del"u8);
        }

        // Even if the stream was not deleted above, it may be missing already, or the command may remove it. So the
        // pending events are always dropped, and the reset tells consumers of that loss.
        _pending.Clear(); // AppendIfMany would create the stream again
        Reset("stream"u8);
        return true;
    }

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        if (!_isInEntry || kind == EventClass.KeyMiss)
            return;

        if (IsStream(database, key))
            _needsReopen = true;
        else if ((kind & _options!.Events) != 0 && IsSelected(key))
            Collect(database, name, key);
    }

    public void OnModified(ReadOnlySpan<byte> key)
    {
    }

    /// <summary>
    /// Does nothing, because loading a snapshot also flushes, on one node only. FLUSHDB and FLUSHALL call <c>Reset</c>
    /// themselves.
    /// </summary>
    public void OnFlushed()
    {
    }

    public void Save(RdbExtras extras)
    {
        if (_lastEventId != StreamId.Min || IsStalled)
        {
            extras.Add(SnapshotField, new ByteBuilder().Put(SnapshotFormat)
                .Put(_lastEventId.Milliseconds).Put(_lastEventId.Sequence)
                .PutFlag(IsStalled).PutFlag(_keyHasExpiry).ToArray());
        }
    }

    /// <summary>The options must have been restored before.</summary>
    public void Restore(RdbExtras extras)
    {
        UseOptions(context.Options.ChangeStream);
        _lastEventId = StreamId.Min;
        IsStalled = false;
        _keyHasExpiry = false;
        _needsReopen = false;
        if (extras.Find(SnapshotField) is not { } bytes)
            return;

        ByteReader reader = new(new ReadOnlySpan<byte>(bytes), 0);
        if (reader.Byte() != SnapshotFormat)
            throw new FormatException($"{SnapshotField} has an unknown format");

        _lastEventId = unchecked(new StreamId((ulong)reader.Long(), (ulong)reader.Long()));
        IsStalled = reader.Byte() != 0;
        _keyHasExpiry = reader.Byte() != 0;
    }

    /// <summary>Turns the stream on or off, or moves it. The old key gets "stop", and the new one "start".</summary>
    private void SwitchKey(ChangeStreamOptions? options)
    {
        Reset("stop"u8);
        AppendPending();
        IsStalled = _keyHasExpiry = false;

        UseOptions(options);
        _needsReopen = options is not null;
        Reset("start"u8);
    }

    private void ReconfigureInPlace(ChangeStreamOptions options, ChangeStreamOptions former)
    {
        UseOptions(options);
        _needsReopen = true;
        if (DiffersBeyondLength(options, former))
            Reset("selection"u8);
    }

    /// <summary>Observes the keys only while the stream is on, so that it costs nothing otherwise.</summary>
    private void UseOptions(ChangeStreamOptions? options)
    {
        if (_options is null && options is not null)
            context.Databases.AddObserver(this);
        else if (_options is not null && options is null)
            context.Databases.RemoveObserver(this);

        // As in KEYS, a single star matches the empty name too.
        string[] patterns = (options?.Patterns ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries);
        _patterns = patterns.Contains("*") ? [] : Array.ConvertAll(patterns, ByteText.Encode);
        _options = options;
        _key = ByteText.Encode(options?.Key ?? "");
    }

    private static bool DiffersBeyondLength(ChangeStreamOptions options, ChangeStreamOptions former) =>
        options with { MaxLength = former.MaxLength } != former;

    private static bool CanAppendTo(StreamValue? stream) =>
        stream is not null && stream.LastId.Milliseconds != ulong.MaxValue;

    private bool IsStream(int database, ReadOnlySpan<byte> key) => database == 0 && key.SequenceEqual(_key);

    private bool IsSelected(ReadOnlySpan<byte> key)
    {
        foreach (byte[] pattern in _patterns)
        {
            if (Glob.Matches(pattern, key))
                return true;
        }

        return _patterns.Length == 0;
    }

    private void Collect(int database, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        // Events that would be trimmed at once must not fill the heap first. In both conditions, the first comparison
        // only saves computing ByteLimit.
        bool hasTooManyEvents = _pending.Length > BatchBytes && _pending.Length > BatchBytes + ByteLimit;
        if (hasTooManyEvents)
        {
            _pending.Clear();
            Reset("size"u8);
        }

        bool isKeyTooLong = key.Length > MinBytes / ShareDivisor && key.Length > ByteLimit / ShareDivisor;
        if (isKeyTooLong)
            Reset("size"u8);
        else
            _pending.Add(database, name, key);
    }

    /// <summary>How a command uses the stream's key; null if it does not name it.</summary>
    private KeyFlags? FlagsOfStreamIn(Command command, CommandArgs args)
    {
        if (args.Frame.IndexOf(_key) < 0)
            return null;

        List<KeyPosition> keys = [];
        KeyFinder.TryFind(command, args, keys, context.Version);
        foreach (KeyPosition key in keys)
        {
            if (IsStream(0, args[key.Position]))
                return key.Flags;
        }

        return null;
    }

    private StreamValue? OpenForAppend(Keyspace keyspace) =>
        !MustCheckKey && keyspace.FindForWrite(_key).Object is StreamValue stream ? stream : Reopen(keyspace);

    /// <summary>
    /// Finds or creates the stream after its key may have changed, and adds a reset event unless the stream still ends
    /// with the last event that was appended. Returns null if the key holds another type, or a stream whose ids are
    /// used up.
    /// </summary>
    private StreamValue? Reopen(Keyspace keyspace)
    {
        RedisValue value = keyspace.Peek(_key);
        StreamValue? stream = value.Object as StreamValue;
        bool hasDroppedEvents = IsStalled;
        bool isIntact = !hasDroppedEvents && stream?.LastId == _lastEventId;
        bool isUsable = isIntact || value.IsNone || CanAppendTo(stream);
        IsStalled = !isUsable;
        if (IsStalled)
            return null;

        if (stream is null)
        {
            stream = new StreamValue();
            keyspace.Set(_key, new RedisValue(stream));
        }
        else
        {
            _ = keyspace.FindForWrite(_key); // lets a running snapshot save the stream before it changes
        }

        if (!isIntact && !_pending.HasReset)
            _pending.AddReset("stream"u8);

        _keyHasExpiry = keyspace.ExpiryOf(_key) >= 0;
        return stream;
    }

    private bool Append(StreamValue stream)
    {
        // Ids must increase. An entry that a client has added may have a higher sequence number than the next event, so
        // the event's id then needs a later time.
        ulong time = Math.Max((ulong)context.Now, _lastEventId.Milliseconds);
        if (stream.LastId != _lastEventId)
            time = Math.Max(time, stream.LastId.Milliseconds + 1);

        stream.ReuseNodes();
        Span<ArgRange> words = stackalloc ArgRange[PendingChanges.MaxWords];
        for (int count = _pending.ReadNext(words); count > 0; count = _pending.ReadNext(words))
        {
            CommandArgs fields = new(_pending.Frame, words[..count]);
            _lastEventId = new StreamId(time, _lastEventId.Sequence + 1);
            stream.Append(_lastEventId, fields, NodeLimits, context.Version);
            context.Step.Effects?.OnChangeAppended(_key, _lastEventId, fields);
        }

        return _pending.Length > 0;
    }

    private bool Trim(StreamValue stream, long maxLength)
    {
        int before = stream.Count;
        if (before > maxLength)
        {
            bool byNodes = before - maxLength <= maxLength / LengthSlackDivisor;
            stream.Trim(StreamTrim.ByLength(maxLength, isApproximate: byNodes), removed: null, context.Version);
        }

        stream.TrimToBytes(ByteLimit);
        if (stream.Count == before)
            return false;

        context.Step.Effects?.OnChangesTrimmed(_key, stream.Count);
        TrimGroups(stream);
        return true;
    }

    /// <summary>
    /// Drops the oldest unacknowledged entries of consumer groups. The stream is never evicted, so a group that
    /// acknowledges nothing would fill the memory.
    /// </summary>
    private void TrimGroups(StreamValue stream)
    {
        int selected = context.Keyspace.Number;
        context.Select(0); // effects are recorded for the selected database
        foreach (StreamGroup group in stream.Groups)
        {
            while (group.PendingCount - stream.Count > UnacknowledgedSlack && group.FirstPendingId < stream.FirstId)
            {
                StreamId id = group.FirstPendingId;
                group.Acknowledge(id);
                context.Step.Effects?.OnPendingEntryDropped(_key, group, id);
            }
        }

        context.Select(selected);
    }
}
