namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Copies a large value to another group while clients keep using it: first the value in chunks, then the commands that
/// have changed it since. The key is locked only while the final batch of commands is sent. Apply thread only.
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
    private readonly List<KeyPosition> _commandKeys = []; // the keys of the command being examined
    private readonly Queue<byte[]> _changes = [];
    private RedisObject? _collection; // the original collection, to detect its replacement; null for a string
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
        copy._collection = value.Object;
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
        bool hasKeyChanged = false;
        while (!commands.IsEmpty && !IsBroken)
        {
            _parser.Parse(commands, out int length);
            CommandArgs args = _parser.Args(commands[..length]);
            _commandKeys.Clear();
            if (_context.Table.Lookup(args) is { } command && KeyFinder.TryFind(command, args, _commandKeys))
            {
                bool writesAllKeys = _commandKeys.Count == 0 && command.IsWrite; // such as FLUSHALL
                IsBroken |= writesAllKeys;
                if (NamesKey(args))
                {
                    hasKeyChanged = true;
                    RecordChange(command, args);
                }
            }

            commands = commands[length..];
        }

        if (!hasKeyChanged)
            return;

        // The copy breaks if the value was replaced, if it now has fields that could expire at the target, or if too
        // many commands are queued.
        RedisObject? value = _keyspace.Peek(_key).Object;
        IsBroken |= value != _collection || value is HashValue { Expiry: not null }
            || _backlogBytes > MaxBacklogBytes;
        if (IsBroken)
            _changes.Clear();
    }

    private bool NamesKey(CommandArgs args)
    {
        foreach (KeyPosition position in _commandKeys)
        {
            if (args[position.Position].SequenceEqual(_key))
                return true;
        }

        return false;
    }

    private void RecordChange(Command command, CommandArgs args)
    {
        bool involvesOtherKeys = _commandKeys.Count > 1;
        IsBroken |= involvesOtherKeys;
        if (command.Has(CommandTraits.ReplicatesExpiry))
            return; // Last sends the final expiry time

        // A command that replaces a string may also set an expiry time. The target's copy could then expire early, and
        // the next replayed command would recreate it with the wrong content.
        bool isString = _collection is null;
        IsBroken |= isString && !command.Has(CommandTraits.ModifiesStringInPlace);
        _changes.Enqueue(args.Frame.ToArray());
        _backlogBytes += args.Frame.Length;
    }
}
