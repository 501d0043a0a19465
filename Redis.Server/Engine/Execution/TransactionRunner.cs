using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine.Execution;

/// <summary>Runs the commands between MULTI and EXEC, which are one entry or one read.</summary>
internal sealed class TransactionRunner(
    CommandContext context, CommandRunner runner, RequestDecoder decoder, ICommandMeter? meter)
{
    private static readonly byte[] AsciiAbortPrefix = Encoding.ASCII.GetBytes(ProxyProtocol.ExecRefused);
    private static readonly byte[] LostReply =
        Encoding.ASCII.GetBytes($"-{ProxyProtocol.ReplyNotStored}, but its reply was lost with its node\r\n");

    private readonly Command? _exec = context.Table.Find("exec"u8);
    private readonly PayloadCommands _commands = new(context.Table);

    public static ReadOnlySpan<byte> AbortPrefix => AsciiAbortPrefix;

    // A later command may rely on the one that failed, as when it deletes what that one was to copy.
    private bool IsStoppedForMemory => context.Request.HasLackedMemory && context.Step.IsApplying
        && context.Version >= GroupVersion.WholeTransactions;

    /// <summary>
    /// Runs a transaction, and counts it as one EXEC in the statistics. The client is null on all nodes but its own.
    /// </summary>
    public void Run(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        long started = meter?.Start() ?? 0;
        runner.Observers.RunningCommand = _exec;
        RunCommands(payload, client);
        if (_exec is not null)
            meter?.OnExecuted(_exec, default, started, failed: false, client);
    }

    /// <summary>Runs the commands of a transaction in order, and writes the array of their replies.</summary>
    private void RunCommands(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        (int count, int framesAt) = TransactionPayload.Read(payload);
        ReadOnlySpan<byte> frames = payload[framesAt..];
        if (!AreConditionsMet(ref frames))
            return;

        // Check the memory for all arguments up front. Each command then gets admittedBytes as an extra allowance, so
        // that its arguments do not make the transaction fail halfway.
        if (!context.Budget.TryAdmit(payload, _commands, out long admittedBytes))
        {
            // A plain OOM error is not stored for a token, so a retry can succeed. A request with a token therefore
            // gets the error without the EXECABORT prefix.
            ReadOnlySpan<byte> prefix = context.State.Once.IsRecording ? [] : AbortPrefix;
            context.Reply.Error([.. prefix, .. Errors.OverHardLimit(context.Version)]);
            return;
        }

        context.Reply.ArrayHeader(count);
        context.Request = context.Request with { IsInTransaction = true };
        for (int position = 0; !frames.IsEmpty && !context.Step.IsAbandoned; position++)
        {
            CommandArgs args = decoder.Parse(frames, out int length);
            // If a request may contain a password, the Raft log holds only a placeholder for it. The client's node has
            // the original request, and runs that instead.
            if (client?.UnloggedRequestAt(position) is { } unlogged)
                args = decoder.Parse(unlogged, out _);

            Command? command = decoder.Resolve(args);
            if (context.State.Once.IsRecording && command is not null && HasLocalReply(command))
                RunApartFromStoredReply(command, args, client, admittedBytes);
            else
                RunQueued(command, args, client, admittedBytes);

            frames = frames[length..];
        }

        context.Request = context.Request with { IsInTransaction = false };
    }

    /// <summary>
    /// An EXEC with conditions, such as EXEC IFEQ key value, is stored before the queued commands. Consumes it, if it
    /// exists. Returns false, after writing the reply, if a condition fails.
    /// </summary>
    private bool AreConditionsMet(ref ReadOnlySpan<byte> frames)
    {
        if (frames.IsEmpty)
            return true;

        CommandArgs first = decoder.Parse(frames, out int length);
        if (!first.Is(0, "exec"u8))
            return true;

        frames = frames[length..];
        return ExecConditions.AreMet(context, first);
    }

    /// <summary>
    /// Runs one command of a transaction. A command without a Handler, such as INFO, is node-local. It touches no data,
    /// so only the client's own node runs it.
    /// </summary>
    private void RunQueued(Command? command, CommandArgs args, EngineClient? client, long admittedBytes)
    {
        if (command is null)
            return; // Resolve has written the error

        runner.Observers.RunningCommand = command;

        // The proxy removes the reply to its token from the array, and relies on that being OK.
        if (command.Handler is not null && IsStoppedForMemory && command != OnceCommand.Row)
            context.Reply.Error(Errors.AfterOutOfMemory);
        else if (command.Handler is not null)
            runner.RunMeasured(command, args, client, admittedBytes);
        else if (command.FullName == "time" && context.Version >= GroupVersion.ScriptMicroseconds)
            RunTime(command, args, client);
        else if (client is not null)
            RunNodeLocal(command, args, client);
    }

    private bool HasLocalReply(Command command) => context.Version >= GroupVersion.Fences
        && (command.Handler is null || command.Has(CommandTraits.NodeLocalReply));

    /// <summary>
    /// Runs a command whose reply differs between nodes, in a proxy's transaction with a token. The client gets that
    /// reply, but all nodes store one that they can agree on.
    /// </summary>
    private void RunApartFromStoredReply(Command command, CommandArgs args, EngineClient? client, long admittedBytes)
    {
        RespWriter stored = context.Reply;
        using RespWriter sent = new() { Version = stored.Version, ErrorWritten = stored.ErrorWritten };
        context.Reply = sent;
        try
        {
            RunQueued(command, args, client, admittedBytes);
        }
        finally
        {
            context.Reply = stored;
        }

        int start = stored.Length;
        if (command.FullName is "time" or "ping" or "echo")
            KeylessCommands.Run(command, args, context);
        else if (command.FullName is "unwatch")
            stored.Ok();
        else
            stored.Raw(LostReply);

        if (client is not null)
            context.State.Once.ReplaceForClient(start..stored.Length, sent.Written);
    }

    private void RunNodeLocal(Command command, CommandArgs args, EngineClient client)
    {
        int errors = context.Reply.ErrorCount;
        long started = meter?.Start() ?? 0;
        int replyAt = context.Reply.Length;
        try
        {
            client.ExecuteInTransaction(command, args, context.Reply);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // The other nodes run the rest of the transaction, so this node must continue too.
            DeterministicFault.Reply(context, exception, replyAt);
        }

        meter?.OnExecuted(command, args, started, context.Reply.ErrorCount > errors, client);
    }

    /// <summary>
    /// Runs TIME with the clock that scripts use. In a log entry, reading that clock advances it. The clock is
    /// replicated state, so even the nodes that send no reply must read it.
    /// </summary>
    private void RunTime(Command command, CommandArgs args, EngineClient? client)
    {
        long microseconds = context.Step.GetMicroseconds(runner.Observers.NodeClock);
        if (client is null)
            return;

        long started = meter?.Start() ?? 0;
        KeylessCommands.WriteTime(context.Reply, microseconds);
        meter?.OnExecuted(command, args, started, failed: false, client);
    }
}
