using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>Finds, checks and runs the commands that a script calls with redis.call or redis.pcall.</summary>
internal sealed class ScriptCallDispatcher(CommandContext context)
{
    // Waiting for the leader's reply takes a log entry, and counts as this many Lua instructions.
    private const int LeaderReplyCost = 50_000;

    /// <summary>The reply to a script that this node abandons, because it installs a snapshot or stops.</summary>
    private static ReadOnlySpan<byte> AbandonedError => "ERR this node gets a snapshot instead"u8;

    /// <summary>Gives a renamed command its original name, which handlers, MONITOR and Redis replicas expect.</summary>
    public Command? FindCommand(ref CommandArgs args)
    {
        CommandNames? names = context.Request.Caller?.Names;
        Command? command = names is null ? context.Table.Find(args[0]) : names.Find(context.Table, args[0]);
        if (names is not null && command is not null && !args.Is(0, command.TopLevelName))
            args = RequestParser.ArgsOf(FrameRewriting.Build([command.TopLevelName], args, 1));

        if (command is { Subcommands.Count: > 0 } && args.Count > 1)
            return context.Table.FindSubcommand(command, args[1]);
        return command;
    }

    /// <summary>The error if the script may not call the command; null if it may.</summary>
    public string? RefusalOf(Command? command, CommandArgs args, ScriptRun run)
    {
        if (command == null || command.Since > context.Version)
            return "ERR Unknown Redis command called from script";
        if (!command.Accepts(args.Count))
            return "ERR Wrong number of args calling Redis command from script";

        if (!IsAllowedInScripts(command) || !HasImplementation(command))
            return "ERR This Redis command is not allowed from script";
        if (context.Request.Caller?.CheckScriptCall(command, args) is { } forbidden) // the user's ACL
            return $"ERR {forbidden}";
        if (context.State.Slots?.RefusalInScript(command, args) is { } slotError)
            return slotError;
        if (run.IsReadOnly && command.MayWrite)
        {
            context.Databases.Past?.HasRefusedWrite = true;
            return "ERR Write commands are not allowed from read-only scripts.";
        }

        if (context.State.Forbids(command)) // the data are read-only, as under REPLICAOF
            return Encoding.ASCII.GetString(Errors.ReadOnly);
        if (context.Request.Flags.LacksReplicas && command.ChangesKeys)
            return Encoding.ASCII.GetString(Errors.NoReplicas);

        // As in Redis, a script that has begun to write may go on, so that it is not left half done.
        if (run.IsOverMaxMemory && command.DeniesOom(context.Version) && !run.HasWritten)
        {
            context.Request.HasLackedMemory = true;
            return "OOM command not allowed when used memory > 'maxmemory'.";
        }

        return null;
    }

    /// <summary>Runs a command, with its reply redirected from the client to the given writer.</summary>
    public void Execute(Command command, CommandArgs args, RespWriter reply, IScriptReply limits)
    {
        RespWriter clientReply = context.Reply;
        reply.UsesRedis70Format = context.Version < GroupVersion.NewerScriptReplies;
        reply.UsesShortestDigits = context.Version < GroupVersion.Redis88;
        context.Reply = reply;
        context.Request.RepliesToScript = true;
        context.Request.ScriptReply = context.Version >= GroupVersion.WholeRequests ? limits : null;
        context.Observers.OnCalling(isInScript: true);
        try
        {
            Dispatch(command, args, reply);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            InternalErrorException.NoteCall(exception, command);
            throw;
        }
        finally
        {
            context.Reply = clientReply;
            context.Request.RepliesToScript = false;
            context.Request.ScriptReply = null;
        }

        try
        {
            context.Observers.OnCalled(command, args, reply.Written, isInScript: true);
        }
        catch (Exception exception)
        {
            throw NodeFaultException.From(exception); // observers are node-local, so this is not a script error
        }
    }

    private void Dispatch(Command command, CommandArgs args, RespWriter reply)
    {
        if (context.Step.IsAbandoned)
            reply.Error(AbandonedError); // a script can catch this, and go on until the machine stops it
        else if (command.Has(CommandTraits.NodeLocalReply) && context.Version >= command.LeaderReplySince)
            RunWithLeaderReply(command, args, reply);
        else if (command.Handler is not null)
            context.Budget.Run(command, args); // the usual case: checks the memory, and runs the handler
        else if (KeylessCommands.Has(command))
            KeylessCommands.Run(command, args, context); // TIME, PING and the like, with deterministic replies
        else
            RunOutsideEngine(Scripts.Of(context).NodeLocalHandlers(command)!, args, reply);
    }

    /// <summary>Runs a command about the node, such as INFO, whose handler is outside the engine.</summary>
    private void RunOutsideEngine(NodeLocalHandler handler, CommandArgs args, RespWriter reply)
    {
        using RespWriter localReply = new() { Version = reply.Version };
        handler(args, localReply);
        WriteLeaderReply(localReply, reply);
    }

    /// <summary>Runs a command of the engine whose reply differs between nodes, such as OBJECT ENCODING.</summary>
    private void RunWithLeaderReply(Command command, CommandArgs args, RespWriter reply)
    {
        using RespWriter localReply = new() { Version = reply.Version };
        context.Reply = localReply;
        context.Run(command, args);
        WriteLeaderReply(localReply, reply);
    }

    /// <summary>
    /// In a log entry, waits for the leader's reply and writes it in place of the local one, so that all replicas see
    /// the same value. A script that runs on this node alone gets the local reply.
    /// </summary>
    private void WriteLeaderReply(RespWriter localReply, RespWriter reply)
    {
        context.Request.Work += LeaderReplyCost;
        if (Scripts.Of(context).Monitor.GetAgreedReply(localReply.Written.ToArray()) is { } agreed)
            reply.Raw(agreed);
        else
            reply.Error(AbandonedError);
    }

    /// <summary>
    /// Scripts may call blocking commands from the version InScriptsSince on, or in any version after DEBUG
    /// SET-DISABLE-DENY-SCRIPTS (ScriptsMayBlock).
    /// </summary>
    private bool IsAllowedInScripts(Command command) => !command.Has(CommandFlags.NoScript)
        && (context.Version >= command.InScriptsSince || context.Options.ScriptsMayBlock);

    private bool HasImplementation(Command command) =>
        command.Handler != null || KeylessCommands.Has(command) || HasHandlerOutsideEngine(command);

    private bool HasHandlerOutsideEngine(Command command) =>
        context.Version >= GroupVersion.ScriptNodeQueries && Scripts.Of(context).NodeLocalHandlers(command) is not null;
}
