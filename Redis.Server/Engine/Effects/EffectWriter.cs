using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Effects;

/// <summary>
/// Buffers the RESP commands with which a Redis replica repeats one log entry. It inserts SELECT where the database
/// changes. Write a command with Begin, followed by With for each argument.
/// </summary>
internal sealed class EffectWriter(CommandContext context, EffectStream stream)
{
    // A script's effects can be far larger than its data, so they are sent in parts of about this size.
    private const int MaxBufferedBytes = 1 << 20;

    private int _selectedDatabase;

    /// <summary>The commands of the current entry that have not been sent yet.</summary>
    public RespWriter Commands { get; } = new();

    /// <summary>The number of the entry's commands. A caller that writes directly to Commands adds its own.</summary>
    public int Count { get; set; }

    /// <summary>Records SELECT 0 if necessary, because the next entry's commands assume that database.</summary>
    public void Finish() => PrepareForCommand(database: 0);

    public void Clear()
    {
        Commands.Clear();
        Count = 0;
        _selectedDatabase = 0;
    }

    /// <summary>Selects the running command's database, for a caller that writes directly to Commands.</summary>
    public void PrepareForCommand() => PrepareForCommand(context.Keyspace.Number);

    /// <summary>Starts a command that has <paramref name="count"/> arguments, including its name.</summary>
    public EffectWriter Begin(int count, ReadOnlySpan<byte> name) => Begin(count, name, context.Keyspace.Number);

    public EffectWriter Begin(int count, ReadOnlySpan<byte> name, int database)
    {
        PrepareForCommand(database);
        Count++;
        Commands.ArrayHeader(count);
        return With(name);
    }

    public EffectWriter With(ReadOnlySpan<byte> word)
    {
        Commands.BulkString(word);
        return this;
    }

    public EffectWriter With(PackedElement word)
    {
        Commands.BulkString(word);
        return this;
    }

    public EffectWriter With(long number)
    {
        Commands.BulkInteger(number);
        return this;
    }

    public EffectWriter With(StreamId id)
    {
        Commands.StreamId(id);
        return this;
    }

    public void With(CommandArgs args, int from, int to)
    {
        for (int i = from; i < to; i++)
            With(args[i]);
    }

    private void PrepareForCommand(int database)
    {
        SendPartIfLong();
        RecordSelect(database);
    }

    /// <summary>Sends a long buffer before the entry ends. Call it between commands, so that none is split.</summary>
    private void SendPartIfLong()
    {
        // ReplicaFeed wraps an entry in MULTI if it has several commands, and must know that at the first part.
        bool hasSeveralCommands = Count > 1;
        if (Commands.Length > MaxBufferedBytes && hasSeveralCommands)
            stream.SendPart();
    }

    private void RecordSelect(int database)
    {
        if (database != _selectedDatabase)
        {
            _selectedDatabase = database;
            Count++;
            Commands.ArrayHeader(2);
            With("SELECT"u8).With(database);
        }
    }
}
