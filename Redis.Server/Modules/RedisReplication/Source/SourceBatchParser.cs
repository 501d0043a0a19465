namespace Redis.Server.Modules.RedisReplication;

/// <summary>The commands at the start of the input that can be proposed as one log entry.</summary>
/// <param name="Length">Their length in bytes, which may be 0.</param>
/// <param name="IsAckRequested">Whether the source has sent REPLCONF GETACK.</param>
/// <param name="HoldsBackCommands">Whether more commands were parsed, as of an unfinished transaction.</param>
/// <param name="NeedsMoreInput">False if the entry is full, so that the input may have further commands.</param>
/// <param name="Refusal">Why replication must stop after these commands, or null.</param>
internal readonly record struct SourceBatch(
    int Length, bool IsAckRequested, bool HoldsBackCommands, bool NeedsMoreInput, string? Refusal);

/// <summary>
/// Checks the command stream of the source, and cuts it into log entries. Each transaction stays in one entry. The
/// caller proposes the result of ParseBatch, and then calls Consume.
/// </summary>
/// <param name="input">The received bytes that have not been proposed yet.</param>
/// <param name="context">The replicated state.</param>
/// <param name="admission">Is shown each command, so that it can estimate the memory that a batch needs.</param>
/// <param name="initialDatabase">The database that is selected where the input begins.</param>
internal sealed class SourceBatchParser(
    ReplicationInput input, CommandContext context, SourceAdmission admission, int initialDatabase)
{
    // A transaction longer than MaxTransactionLength is split across log entries. One entry has room for
    // MaxTransactionLength plus MaxCommandLength bytes.
    private const int MaxTransactionLength = 64 << 20;
    private const int MaxCommandLength = 900 << 20;

    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    // How much of input.Unread is parsed, and the state of the command stream at that point.
    private int _parsedBytes;
    private int _database = initialDatabase;
    private bool _isInTransaction;

    /// <summary>
    /// Parses until the input ends, an entry is full, or a command is refused. The batch excludes a refused command,
    /// and an unfinished transaction unless it is too long.
    /// </summary>
    public SourceBatch ParseBatch()
    {
        int readyBytes = 0;
        bool isAckRequested = false;
        string? refusal = null;
        while (refusal is null && FitsAnotherCommand(readyBytes))
        {
            ReadOnlySpan<byte> rest = input.Unread.Span[_parsedBytes..];
            ParseStatus status = _parser.Parse(rest, out int length);
            if (status == ParseStatus.Incomplete)
                break;

            if (status == ParseStatus.Error)
                refusal = $"the source violated the protocol: {_parser.Error}";
            else
                refusal = Inspect(rest, length, ref isAckRequested);

            _parsedBytes += length;
            bool awaitsExec = _isInTransaction && _parsedBytes < MaxTransactionLength;
            if (!awaitsExec && refusal is null)
                readyBytes = _parsedBytes;
        }

        bool needsMoreInput = FitsAnotherCommand(readyBytes);
        if (needsMoreInput)
            refusal ??= CheckIncompleteInput(readyBytes);

        bool holdsBackCommands = _parsedBytes > readyBytes;
        return new SourceBatch(readyBytes, isAckRequested, holdsBackCommands, needsMoreInput, refusal);
    }

    public void Consume(SourceBatch proposed)
    {
        input.Take(proposed.Length);
        _parsedBytes -= proposed.Length;
    }

    /// <summary>Why no more of an unfinished command or transaction can be buffered, or null.</summary>
    private string? CheckIncompleteInput(int readyBytes)
    {
        int unparsedBytes = input.Unread.Length - _parsedBytes;
        if (unparsedBytes > MaxCommandLength)
            return $"the source ran a command of more than {MaxCommandLength >> 20} MB";

        return admission.CheckInput(input.Unread.Length - readyBytes);
    }

    // IsBatchFull ends an entry of short commands that allocate much, such as SETRANGE with a large offset.
    private bool FitsAnotherCommand(int entryLength) =>
        entryLength == 0 || (entryLength < MaxTransactionLength && !admission.IsBatchFull);

    /// <summary>
    /// Examines one command from the source. Tracks the selected database, whether a transaction is open, and whether
    /// the source has requested an acknowledgement. Returns null if the command can be replicated, and otherwise the
    /// reason why not.
    /// </summary>
    private string? Inspect(ReadOnlySpan<byte> bytes, int length, ref bool isAckRequested)
    {
        CommandArgs args = _parser.Args(_parser.Frame(bytes, length));
        SourceCommandKind kind = SourceCommandClassifier.Classify(args);
        switch (kind)
        {
            // A refusal would be final. An exception only closes the link, which is retried until the upgrade is done.
            case SourceCommandKind.Run when context.Table.Lookup(args) is { } known && known.Since > context.Version:
                throw new IOException($"it ran '{known.FullName}', which requires all nodes to run this release");
            case SourceCommandKind.Run:
                if (SourceCommandClassifier.Resolve(context, args, _database, out Command? command) is { } reason)
                    return reason;

                admission.Inspect(args, _database, command!.Has(CommandFlags.DenyOom));
                break;
            case SourceCommandKind.Newer: // a command of a newer Redis, which will be rewritten
                admission.Inspect(args, _database, addsData: true);
                break;
            case SourceCommandKind.Select:
                if (Numbers.TryParseInteger(args[1], out long number))
                    _database = (int)number;
                break;
            case SourceCommandKind.Multi or SourceCommandKind.Exec:
                _isInTransaction = kind == SourceCommandKind.Multi; // after a reconnect, EXEC may lack its MULTI
                break;
            case SourceCommandKind.GetAck:
                isAckRequested = true;
                break;
        }

        return null;
    }
}
