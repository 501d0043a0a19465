using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.BOOTSTRAP: reports this node's state to nodes that are looking for a cluster. The reply has a random id of this
/// run of the node, its phase (such as waiting, joining or member), its cluster id, its seed addresses and its cluster
/// name, if it has one. A node whose data differs from the majority's adds its name even if empty, and "diverged".
/// </summary>
internal sealed class BootstrapCommand(ClusterMembership membership, NodeStatus nodeStatus)
{
    public const string Diverged = "diverged";

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<BootstrapCommand>("raft.bootstrap", 1, RaftCommands.Flags, AclCategories.None,
            self => self.Run),
    ];

    private void Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        (string instance, string phase, string clusterId, string? seeds, string name) = membership.BootstrapState;
        string[] words =
            nodeStatus.IsDiverged ? [instance, phase, clusterId, seeds!, name, Diverged]
            : name.Length > 0 ? [instance, phase, clusterId, seeds!, name]
            : [instance, phase, clusterId, seeds!];
        reply.ArrayHeader(words.Length);
        foreach (string word in words)
            reply.BulkString(System.Text.Encoding.ASCII.GetBytes(word));
    }
}
