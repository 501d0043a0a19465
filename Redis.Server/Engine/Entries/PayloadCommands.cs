using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Inspects the client commands in a log entry's payload, which holds one command or a transaction, without running
/// them. Not thread-safe.
/// </summary>
internal sealed class PayloadCommands(CommandTable table) : ITransactionReader
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _keys = [];

    /// <summary>The hash slot of the first key; null when there is none.</summary>
    public int? FirstSlot(ReadOnlySpan<byte> payload)
    {
        payload = FramesIn(payload);
        while (TryTake(ref payload, out Command? command, out CommandArgs args))
        {
            if (command is not null && FirstSlot(command, args) is { } slot)
                return slot;
        }

        return null;
    }

    /// <inheritdoc cref="FirstSlot(ReadOnlySpan{byte})"/>
    public int? FirstSlot(Command command, CommandArgs args)
    {
        if (OnceCommand.WrapsCommand(command, args))
        {
            args = OnceCommand.Unwrap(command, args);
            command = table.Lookup(args) ?? command;
        }

        _keys.Clear();
        return KeyFinder.TryFind(command, args, _keys) && _keys.Count > 0 ? KeySlot.Of(args[_keys[0].Position]) : null;
    }

    /// <summary>
    /// The client's selected database after a transaction, given its reply. Only a successful SELECT changes it.
    /// </summary>
    public int DatabaseAfter(ReadOnlySpan<byte> payload, ReadOnlySpan<byte> reply, int before)
    {
        if (new Envelope(payload).Request[0] != EntryPayload.Transaction
            || ReplyLength.ParseArrayHeader(reply) is not (int headerLength, _))
        {
            return before;
        }

        int database = before;
        reply = reply[headerLength..];
        payload = FramesIn(payload);
        while (!reply.IsEmpty && TryTake(ref payload, out Command? command, out CommandArgs args))
        {
            if (args.Is(0, "exec"u8))
                continue; // an EXEC with conditions is stored before the queued commands, and has no reply here

            bool hasSelected = command?.Has(CommandTraits.SelectsDatabase) == true && reply[0] == '+';
            if (hasSelected && Numbers.TryParseInteger(args[1], out long number) && number is >= 0 and <= int.MaxValue)
                database = (int)number;

            reply = reply[ReplyLength.Measure(reply)..];
        }

        return database;
    }

    public bool Any(ReadOnlySpan<byte> payload, Predicate<Command> predicate, bool unwrapsOnce = true)
    {
        payload = FramesIn(payload);
        while (TryTake(ref payload, out Command? command, out _, unwrapsOnce))
        {
            if (command is not null && predicate(command))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether the request is or contains a pop. A request with an idempotency token never counts, because a retry gets
    /// the stored reply.
    /// </summary>
    public bool Pops(ReadOnlySpan<byte> payload)
    {
        bool pops = false;
        payload = FramesIn(payload);
        while (TryTake(ref payload, out Command? command, out CommandArgs args, unwrapsOnce: false))
        {
            if (command == OnceCommand.Row)
                return false;

            pops |= command?.Pops(args) == true;
        }

        return pops;
    }

    /// <summary>Folds the commands into one value, beginning with the default.</summary>
    public T Aggregate<T>(ReadOnlySpan<byte> payload, Func<T, Command, CommandArgs, T> add)
        where T : struct
    {
        T result = default;
        payload = FramesIn(payload);
        while (TryTake(ref payload, out Command? command, out CommandArgs args))
        {
            if (command is not null)
                result = add(result, command, args);
        }

        return result;
    }

    int ITransactionReader.Count(ReadOnlySpan<byte> payload) => TransactionPayload.Read(payload).Count;

    public void ForEach(ReadOnlySpan<byte> payload, Action<Command, CommandArgs> visit)
    {
        payload = FramesIn(payload);
        while (TryTake(ref payload, out Command? command, out CommandArgs args))
        {
            if (command is not null)
                visit(command, args);
        }
    }

    /// <summary>
    /// Whether the request has an idempotency token. If so it may be a retry that only needs its stored reply.
    /// </summary>
    public bool HasToken(ReadOnlySpan<byte> payload) => !new Envelope(payload).Token.IsEmpty
        || Any(payload, static command => command == OnceCommand.Row, unwrapsOnce: false);

    /// <summary>Strips the payload's headers, and returns its commands as consecutive RESP arrays.</summary>
    private static ReadOnlySpan<byte> FramesIn(ReadOnlySpan<byte> payload)
    {
        payload = new Envelope(payload).Request;
        return payload[0] switch
        {
            EntryPayload.Command => payload,
            EntryPayload.Transaction => payload[TransactionPayload.Read(payload).FramesAt..],
            _ => default, // the server's own entries are binary, and would parse as inline commands
        };
    }

    private bool TryTake(
        ref ReadOnlySpan<byte> frames, out Command? command, out CommandArgs args, bool unwrapsOnce = true)
    {
        command = null;
        args = default;
        if (frames.IsEmpty || _parser.Parse(frames, out int length) != ParseStatus.Complete)
            return false;

        args = _parser.Args(frames[..length]);
        command = table.Lookup(args);
        if (unwrapsOnce && OnceCommand.WrapsCommand(command, args))
        {
            args = OnceCommand.Unwrap(command, args);
            command = table.Lookup(args);
        }

        frames = frames[length..];
        return true;
    }
}
