namespace Redis.Server.Modules.Sharding;

/// <summary>
/// A large value on its way to another group while clients go on using it here: first as it was, in pieces, then the
/// commands that have changed it since. So it is locked only for the last of these. Application's turn only.
/// </summary>
internal sealed class LiveCopy : IDisposable
{
    // More changes than can be sent meanwhile: the value is locked instead.
    private const long MostWaitingBytes = 64 << 20;

    private readonly CommandContext _context;
    private readonly Keyspace _keyspace;
    private readonly byte[] _key;
    private readonly RespWriter _output = new();
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _found = [];
    private readonly Queue<byte[]> _changes = [];
    private RedisObject? _value;
    private IEnumerator<bool>? _pieces;
    private long _waitingBytes;

    private LiveCopy(CommandContext context, byte[] key)
    {
        (_context, _keyspace, _key) = (context, context.Databases[0], key);
    }

    /// <summary>
    /// Whether something has happened to the key that cannot be told the other group: it has another value, or was
    /// changed together with other keys.
    /// </summary>
    public bool IsBroken { get; private set; }

    /// <summary>Whether the other group has been told of the whole value, as it was.</summary>
    public bool IsWhole { get; private set; }

    /// <summary>Commands that the other group has still to be told.</summary>
    public int Changes => _changes.Count;

    /// <summary>Begins with the value as it is now; null: it cannot be copied so.</summary>
    public static LiveCopy? TryBegin(CommandContext context, byte[] key)
    {
        LiveCopy copy = new(context, key);
        RedisValue value = copy._keyspace.Peek(key);
        copy._value = value.Object;
        copy._pieces = ValueCommands.Write(key, value, copy._output)?.GetEnumerator();
        if (copy._pieces is null)
            return null;

        context.EffectStream.EntryApplied += copy.Hear;
        return copy;
    }

    /// <summary>The next commands for the other group; none when it has been told everything.</summary>
    public byte[] Next()
    {
        _output.Clear();
        IsWhole = IsWhole || !_pieces!.MoveNext();
        while (IsWhole && _output.Length < ValueCommands.PieceBytes && _changes.TryDequeue(out byte[]? change))
        {
            _output.Raw(change);
            _waitingBytes -= change.Length;
        }

        return _output.Written.ToArray();
    }

    /// <summary>The rest: the key is locked by now. Only from here on it may expire there.</summary>
    public byte[] Last(TimeShift shift = default)
    {
        _output.Clear();
        while (_changes.TryDequeue(out byte[]? change))
            _output.Raw(change);

        if (_keyspace.ExpiryOf(_key) is >= 0 and long expiry)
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
        _context.EffectStream.EntryApplied -= Hear;
        _pieces?.Dispose();
        _output.Dispose();
        _changes.Clear();
    }

    /// <summary>What an entry has done, in commands.</summary>
    private void Hear(ReadOnlySpan<byte> commands)
    {
        bool isConcerned = false;
        while (!commands.IsEmpty && !IsBroken)
        {
            _parser.Parse(commands, out int length);
            isConcerned |= Take(_parser.Args(commands[..length]));
            commands = commands[length..];
        }

        if (!isConcerned)
            return;

        RedisObject? value = _keyspace.Peek(_key).Object;
        IsBroken |= value != _value || value is HashValue { Expiry: not null } || _waitingBytes > MostWaitingBytes;
        if (IsBroken)
            _changes.Clear();
    }

    /// <summary>Whether a command is about the key; then it is kept.</summary>
    private bool Take(CommandArgs args)
    {
        _found.Clear();
        if (_context.Table.Named(args) is not { } command || !KeyFinder.TryFind(command, args, _found))
            return false;

        IsBroken |= _found.Count == 0 && command.IsWrite; // FLUSHALL
        bool isNamed = false;
        foreach (KeyPosition position in _found)
            isNamed |= args[position.Position].SequenceEqual(_key);

        if (!isNamed)
            return false;

        // A string that is replaced may expire there before it does here, and the next command would make it anew.
        bool tellsExpiry = command.Has(CommandTraits.TellsExpiry);
        IsBroken |= _found.Count > 1 || (_value is null && !command.Has(CommandTraits.ChangesPart) && !tellsExpiry);
        if (!tellsExpiry)
        {
            _changes.Enqueue(args.Frame.ToArray());
            _waitingBytes += args.Frame.Length;
        }

        return true;
    }
}
