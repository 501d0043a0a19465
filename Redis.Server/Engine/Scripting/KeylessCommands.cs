using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// Runs TIME, PING, ECHO, WAIT and WAITAOF for scripts. These commands access no data, and the replies given here are
/// the same on every replica. TIME follows the log entry's timestamp, or the leader's time in a read-only call.
/// </summary>
internal static class KeylessCommands
{
    public static bool Has(Command command) => command.FullName is "time" or "ping" or "echo" or "wait" or "waitaof";

    public static void WriteTime(RespWriter reply, long microseconds)
    {
        reply.ArrayHeader(2);
        reply.BulkInteger(microseconds / 1_000_000);
        reply.BulkInteger(microseconds % 1_000_000);
    }

    public static void Run(Command command, CommandArgs args, CommandContext context)
    {
        RespWriter reply = context.Reply;
        switch (command.FullName)
        {
            case "time":
                WriteTime(reply, context.Step.GetMicroseconds());
                break;
            case "wait" or "waitaof":
                // A script cannot block, and the number of replicas that have persisted the entry is not deterministic.
                // Report a majority, which is guaranteed because the entry is committed.
                if (WaitArguments.TryParse(args, context.Now, reply, out WaitArguments wanted))
                    wanted.Reply(reply, isLocal: true, context.State.Majority - 1);
                break;
            case "echo":
                reply.BulkString(args[1]);
                break;
            case "ping" when args.Count == 2:
                reply.BulkString(args[1]);
                break;
            case "ping" when args.Count > 2:
                reply.Error("ERR wrong number of arguments for 'ping' command"u8);
                break;
            default:
                reply.SimpleString("PONG"u8);
                break;
        }
    }
}
