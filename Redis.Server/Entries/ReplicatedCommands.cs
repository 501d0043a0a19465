using Redis.Server.Data;
using Redis.Server.PubSub;
using Redis.Server.Scripting;

namespace Redis.Server.Entries;

/// <summary>
/// The client commands that every node's state machine can run: data, publishing, scripts and functions.
/// </summary>
internal static class ReplicatedCommands
{
    public static IEnumerable<Command> Rows =>
        [.. DataCommands.Rows, .. PublishCommands.Rows, .. ScriptCommands.Rows, .. FunctionCommands.Rows];
}
