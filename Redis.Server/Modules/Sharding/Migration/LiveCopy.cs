namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Copies a large value to another group while clients keep using it: first the value in chunks, then the commands that
/// have changed it since. The key is locked only while the final batch of commands is sent. The caller sends what Next
/// returns until IsCaughtUp, locks the key, and sends Last. It abandons a copy that IsBroken. Apply thread only.
/// </summary>
internal sealed class LiveCopy : IDisposable
{
    // If the queued write commands exceed this size, the copy cannot catch up and is abandoned.
    private const long MaxBacklogBytes = 64 << 20;

    private readonly CommandContext _context;
    private readonly Keyspace _keyspace;
    private readonly byte[] _key;
    private readonly RespWriter _output = new();
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _found = []; // the keys of the command being examined
    private readonly Queue<byte[]> _changes = [];
    private RedisObject? _value; // the original collection, to detect its replacement; null for a string
    private IEnumerator<bool>? _chunks;
    private long _backlogBytes;

    private LiveCopy(CommandContext context, byte[] key)
    {
        _context = context;
        _keyspace = context.Databases[0]; // a sharded cluster has no other database
        _key = key;
    }

    /// <summary>
    /// Whether the key has changed in a way that cannot be replayed: its value was replaced, or changed together with
    /// other keys.
    /// </summary>
    public bool IsBroken { get; private set; }

    /// <summary>Whether all chunks of the original value have been returned.</summary>
    public bool HasReturnedAllChunks { get; private set; }

    /// <summary>Whether <see cref="Next"/> has returned all chunks, and all write commands so far.</summary>
    public bool IsCaughtUp => HasReturnedAllChunks && _changes.Count == 0;

    /// <summary>Begins with the current value. Returns null if it cannot be split into chunks.</summary>
    public static LiveCopy? TryBegin(CommandContext context, byte[] key)
    {
        LiveCopy copy = new(context, key);
        RedisValue value = copy._keyspace.Peek(key);
        copy._value = value.Object;
        copy._chunks = ValueCommands.Write(key, value, copy._output)?.GetEnumerator();
        if (copy._chunks is null)
            return null;

        EffectStream.Of(context).EntryApplied += copy.OnEntryApplied;
        return copy;
    }

    /// <summary>The next commands to send; empty if there are none at the moment.</summary>
    public byte[] Next()
    {
        _output.Clear();
        if (!HasReturnedAllChunks)
            HasReturnedAllChunks = !_chunks!.MoveNext(); // writes the next chunk to _output

        while (HasReturnedAllChunks && _output.Length < ValueCommands.PieceBytes
            && _changes.TryDequeue(out byte[]? change))
        {
            _output.Raw(change);
            _backlogBytes -= change.Length;
        }

        return _output.Written.ToArray();
    }

    /// <summary>
    /// The remaining commands, once the key is locked. The expiry time is sent only now, so that the incomplete copy
    /// cannot expire. The shift converts it to the target group's cluster time.
    /// </summary>
    public byte[] Last(TimeShift shift = default)
    {
        _output.Clear();
        while (_changes.TryDequeue(out byte[]? change))
            _output.Raw(change);

        long expiry = _keyspace.ExpiryOf(_key);
        if (expiry >= 0)
        {
            _output.ArrayHeader(3);
            _output.BulkString("PEXPIREAT"u8);
            _output.BulkString(_key);
            _output.BulkInteger(shift.Apply(expiry));
        }

        return _output.Written.ToArray();
    }

    public void Dispose()
    {
        EffectStream.Of(_context).EntryApplied -= OnEntryApplied;
        _chunks?.Dispose();
        _output.Dispose();
        _changes.Clear();
    }

    /// <summary>Receives the changes that a log entry has made, in the form of write commands.</summary>
    private void OnEntryApplied(ReadOnlySpan<byte> commands)
    {
        bool namesKey = false;
        while (!commands.IsEmpty && !IsBroken)
        {
            _parser.Parse(commands, out int length);
            namesKey |= QueueIfNamesKey(_parser.Args(commands[..length]));
            commands = commands[length..];
        }

        if (!namesKey)
            return;

        // The copy breaks if the value was replaced, if it now has fields that could expire at the target, or if too
        // many commands are queued.
        RedisObject? value = _keyspace.Peek(_key).Object;
        IsBroken |= value != _value || value is HashValue { Expiry: not null } || _backlogBytes > MaxBacklogBytes;
        if (IsBroken)
            _changes.Clear();
    }

    /// <summary>Queues a command if it names the key, and returns whether it does.</summary>
    private bool QueueIfNamesKey(CommandArgs args)
    {
        _found.Clear();
        if (_context.Table.Lookup(args) is not { } command || !KeyFinder.TryFind(command, args, _found))
            return false;

        IsBroken |= _found.Count == 0 && command.IsWrite; // FLUSHALL
        bool isNamed = false;
        foreach (KeyPosition position in _found)
            isNamed |= args[position.Position].SequenceEqual(_key);

        if (!isNamed)
            return false;

        // If the key holds a string (_value is null), a command that replaces the string breaks the copy, because the
        // command may also set an expiry time. The target's copy could then expire early, and the next replayed command
        // would recreate it with the wrong content. Commands that only set the expiry time are not queued, because the
        // method Last sends the final expiry time.
        bool setsExpiry = command.Has(CommandTraits.ReplicatesExpiry);
        bool replacesString = _value is null && !command.Has(CommandTraits.ModifiesStringInPlace) && !setsExpiry;
        IsBroken |= _found.Count > 1 || replacesString;
        if (!setsExpiry)
        {
            _changes.Enqueue(args.Frame.ToArray());
            _backlogBytes += args.Frame.Length;
        }

        return true;
    }
}
