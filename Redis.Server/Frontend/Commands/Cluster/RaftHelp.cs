namespace Redis.Server.Frontend.Commands;

/// <summary>The HELP subcommand of the RAFT.* commands. It omits what only nodes send to each other.</summary>
internal static class RaftHelp
{
    private static readonly Dictionary<string, (string Syntax, string Summary)[]> Subcommands = new()
    {
        ["RAFT.CLUSTER"] =
        [
            ("INIT [<id>]", "Bootstrap a cluster with this node as its only member."),
            ("JOIN <host:port> [<host:port> ...]", "Join the cluster of these members."),
        ],
        ["RAFT.NODE"] =
        [
            ("ADD <id> <host:port> [LEARNER]", "Register a node before it joins. Id 0 takes the next free one."),
            ("REMOVE <id> [FORCE]", "Remove a member; with FORCE even if the rest lacks a majority or memory."),
            ("MOVE <id> <host:port>", "Change the address of a member."),
            ("ROLE <id> LEARNER|VOTER", "Make a member a learner or a voter."),
            ("REPLACE <old> <new> [<old> <new> ...]", "Give the votes of old members to learners, in one step."),
            ("CANSTOP [WAITING]", "Say whether this node can be stopped now without costing the cluster its majority."),
        ],
        ["RAFT.CONFIG"] =
        [
            ("GET <pattern>", "Return raft.* options, named without the prefix."),
            ("SET <name> <value>", "Set a raft.* option as CONFIG SET does."),
        ],
    };

    /// <summary>Replies with the help, in Redis's layout, if that is what the request asks for.</summary>
    public static bool TryWrite(
        string command, CommandArgs args, RespWriter reply, (string Syntax, string Summary)[]? subcommands = null)
    {
        if (args.Count != 2 || !args.Is(1, "help"u8))
            return false;

        HelpReply.Write(reply, command,
            [.. (subcommands ?? Subcommands[command]).SelectMany(one => (string[])[one.Syntax, $"    {one.Summary}"])]);
        return true;
    }
}
