namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The counters of INFO commandstats, errorstats and latencystats. Apply thread only, so no locks are needed.
/// </summary>
internal sealed class CommandStatistics
{
    // Limited, because scripts can invent any number of error codes.
    private const int MaxErrorCodes = 128;
    private const int MaxErrorCodeLength = 30;

    private readonly Dictionary<string, long> _errors = [];
    private CommandRecord?[] _records = new CommandRecord?[512];
    private long _processed;
    private long _internalErrors;

    /// <summary>Commands executed since startup. Thread-safe.</summary>
    public long Processed => Volatile.Read(ref _processed);

    /// <summary>How often a bug has made a command fail. Thread-safe.</summary>
    public long InternalErrors => Volatile.Read(ref _internalErrors);

    /// <summary>Error replies since startup.</summary>
    public long Errors { get; private set; }

    /// <summary>The commands that were called, in the order of the command table.</summary>
    public IEnumerable<CommandRecord> Records => _records.OfType<CommandRecord>();

    /// <summary>The number of replies with each error code.</summary>
    public IEnumerable<KeyValuePair<string, long>> ErrorCodes =>
        _errors.OrderBy(error => error.Key, StringComparer.Ordinal);

    public CommandRecord? Find(Command command) => command.Ordinal < _records.Length ? _records[command.Ordinal] : null;

    public void OnExecuted(Command command, long nanoseconds, bool failed, bool tracksLatency)
    {
        _processed++;
        RecordOf(command).OnExecuted(nanoseconds, failed, tracksLatency);
    }

    public void OnRejected(Command command) => RecordOf(command).CountRejected();

    /// <summary>Counts the failure of a blocking command whose call was already recorded.</summary>
    public void OnBlockedCommandFailed(Command command) => RecordOf(command).CountFailed();

    /// <summary>
    /// Counts an error reply by its code, which is the first word. A reply without a short first word counts as ERR.
    /// </summary>
    public void CountError(ReadOnlySpan<byte> text)
    {
        Errors++;
        int end = text[..Math.Min(text.Length, MaxErrorCodeLength + 1)].IndexOf((byte)' ');
        string code = end < 0 ? "ERR" : ByteText.Decode(text[..end]);
        if (_errors.TryGetValue(code, out long count) || _errors.Count < MaxErrorCodes)
            _errors[code] = count + 1;
    }

    public void CountInternalError() => Interlocked.Increment(ref _internalErrors);

    /// <summary>CONFIG RESETSTAT.</summary>
    public void Reset()
    {
        Affinity.Require(ThreadRole.Apply);
        Array.Clear(_records);
        _errors.Clear();
        Errors = 0;
        Volatile.Write(ref _processed, 0);
        Volatile.Write(ref _internalErrors, 0);
    }

    private CommandRecord RecordOf(Command command)
    {
        if (command.Ordinal >= _records.Length)
            Array.Resize(ref _records, command.Ordinal + 64);

        return _records[command.Ordinal] ??= new CommandRecord(command);
    }
}
