using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>What a member with data tells the others about application versions.</summary>
/// <param name="ReadyVersion">The member's ApplicationVersion, once it has replayed its log; until then 0.</param>
/// <param name="Oldest">The oldest version under which it may still apply an entry, or send one to a new node.</param>
/// <param name="RetiresBefore">Asks all members to retire the versions below this one: to compact their entries out of
/// the log, so that a later build may drop their code.</param>
internal readonly record struct VersionReport(int ReadyVersion, int Oldest, int RetiresBefore)
{
    internal bool HasReplayed => ReadyVersion != 0;
}

/// <summary>Exchanges each member's <see cref="VersionReport"/>. A program without versions sends none.</summary>
/// <param name="options">The node's settings.</param>
/// <param name="links">The connections to the other members.</param>
internal sealed class VersionReports(RaftNodeOptions options, IPeerLinks links)
    : PeerReports<VersionReport>(links, static (queue, report) => NodeCodec.Write(queue, report))
{
    public override void Send(RaftServer server)
    {
        if (options.ApplicationVersion != 0 && options.Role != MemberRole.Witness)
            base.Send(server);
    }
}
