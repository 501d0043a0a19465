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

/// <summary>
/// Exchanges each member's <see cref="VersionReport"/>. A report is sent when it changes, and on each new connection.
/// A program without versions sends none. Used under the consensus lock.
/// </summary>
/// <param name="options">The node's settings.</param>
/// <param name="links">The connections to the other members.</param>
internal sealed class VersionReports(RaftNodeOptions options, IPeerLinks links)
{
    private readonly Dictionary<int, VersionReport> _received = [];
    private readonly Dictionary<int, (IFrameQueue Connection, VersionReport Report)> _sent = [];

    /// <summary>This node's report. The next call of Send passes a change on to the other members.</summary>
    public VersionReport Own { get; set; }

    /// <summary>The latest report of another member; all zeros if there has been none.</summary>
    public VersionReport Of(int member) => _received.GetValueOrDefault(member);

    public void Send(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (options.ApplicationVersion == 0 || options.Role == MemberRole.Witness)
            return;

        // The tables have no entry for this node. So a table with as many entries as there are members must include a
        // node that is not a member.
        if (Math.Max(_received.Count, _sent.Count) >= server.Configuration.Members.Count)
        {
            _received.ForgetRemoved(server.Configuration);
            _sent.ForgetRemoved(server.Configuration);
        }

        foreach (Member member in server.Configuration.Members)
        {
            if (links.LinkTo(member.Id)?.Queue is { } queue && _sent.GetValueOrDefault(member.Id) != (queue, Own))
            {
                NodeCodec.Write(queue, Own);
                _sent[member.Id] = (queue, Own);
            }
        }
    }

    public void Receive(int member, VersionReport report)
    {
        Affinity.Require(ThreadRole.Consensus);
        _received[member] = report;
    }
}
