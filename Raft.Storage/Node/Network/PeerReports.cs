using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>
/// Exchanges one kind of report among the members. A report is sent when it changes, and on each new connection. Used
/// under the consensus lock.
/// </summary>
/// <param name="links">The connections to the other members.</param>
/// <param name="write">Writes the frame of a report.</param>
internal class PeerReports<TReport>(IPeerLinks links, Action<IFrameQueue, TReport> write)
    where TReport : struct, IEquatable<TReport>
{
    private readonly Dictionary<int, TReport> _received = [];
    private readonly Dictionary<int, (IFrameQueue Connection, TReport Report)> _sent = [];

    /// <summary>This node's report. The next call of Send passes a change on to the other members.</summary>
    public TReport Own { get; set; }

    /// <summary>The latest report of another member; all zeros if there has been none.</summary>
    public TReport Of(int member) => _received.GetValueOrDefault(member);

    public virtual void Send(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);

        // The tables have no entry for this node. So a table with as many entries as there are members must include a
        // node that is not a member.
        if (Math.Max(_received.Count, _sent.Count) >= server.Configuration.Members.Count)
        {
            _received.ForgetRemoved(server.Configuration);
            _sent.ForgetRemoved(server.Configuration);
        }

        foreach (Member member in server.Configuration.Members)
        {
            if (links.LinkTo(member.Id)?.Queue is { } queue && !_sent.GetValueOrDefault(member.Id).Equals((queue, Own)))
            {
                write(queue, Own);
                _sent[member.Id] = (queue, Own);
            }
        }
    }

    public void Receive(int member, TReport report)
    {
        Affinity.Require(ThreadRole.Consensus);
        _received[member] = report;
    }
}
