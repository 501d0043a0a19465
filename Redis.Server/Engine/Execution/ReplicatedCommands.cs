using Redis.Server.Engine.Commands;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// The client commands that every node's state machine can run: data, publishing, scripts and functions.
/// </summary>
internal static class ReplicatedCommands
{
    public static IEnumerable<Command> Rows =>
        [.. DataCommands.Rows, .. PublishCommands.Rows, .. ScriptCommands.Rows, .. FunctionCommands.Rows];
}
