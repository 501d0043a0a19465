using System.Buffers.Binary;

namespace Raft.Core.Tests.Harness;

/// <summary>A read that a server accepted and has not released.</summary>
/// <param name="ReadId">The id that the server assigned.</param>
/// <param name="Number">Its place among all reads of the cluster, from 1.</param>
/// <param name="Required">Index that the answer must include: everything committed before the read began.</param>
/// <param name="Begun">When it began.</param>
/// <param name="LastEntry">The server's last entry when it began.</param>
internal sealed record PendingRead(long ReadId, long Number, long Required, long Begun, EntryId LastEntry);

/// <summary>Issues writes, reads and operator commands to the nodes, and records the guarantees of each.</summary>
internal sealed class SimulatedClients(SimulatedCluster cluster)
{
    /// <summary>Limits pending writes to what the cluster can commit soon after the faults end.</summary>
    private const int MaxUncommitted = 50;

    private readonly SimulationRandom _random = new(cluster.Settings.Seed, 'C');
    private readonly SimulationRandom _announcements = new(cluster.Settings.Seed, 'F');
    private readonly Dictionary<SimulatedNode, Pending> _pending = [];
    private long _payloads;

    private ReadRules Reads => cluster.Checks.Reads;

    public void Begin()
    {
        if (cluster.Settings.Writes > 0)
            cluster.After(1, new Load(this, cluster, s => s.Writes, WriteToLeaders));

        if (cluster.Settings.Reads > 0)
            cluster.After(1, new Load(this, cluster, s => s.Reads, ReadSomewhere));
    }

    /// <summary>Proposes entries and sends them as one batch.</summary>
    public ProposeResult Propose(SimulatedNode node, int count = 1)
    {
        ProposeResult result = ProposeResult.NotLeader;
        node.Drive(
            (server, _) =>
            {
                for (int i = 0; i < count; i++)
                {
                    result = server.Propose(NewPayload(), out EntryId id);
                    if (result == ProposeResult.Accepted)
                        Accepted(node, id);
                }

                foreach (SimulatedNode other in cluster.Nodes)
                {
                    if (_announcements.Chance(cluster.Settings.Announcements))
                        server.AnnounceSync(other.Id);
                }

                server.Replicate();
            },
            0);
        return result;
    }

    public ProposeResult AddMember(SimulatedNode node, int id, MemberRole role = MemberRole.Voter) =>
        Change(node, (RaftServer server, out EntryId entry) => server.AddMember(id, $"n{id}", role, out entry));

    public ProposeResult ChangeRole(SimulatedNode node, int id, MemberRole role) =>
        Change(node, (RaftServer server, out EntryId entry) => server.ChangeRole(id, role, out entry));

    public ProposeResult ReplaceVoters(SimulatedNode node, int[] incoming, int[] outgoing) =>
        Change(node, (RaftServer server, out EntryId entry) => server.ReplaceVoters(incoming, outgoing, out entry));

    public ProposeResult RemoveMember(SimulatedNode node, int id) =>
        Change(node, (RaftServer server, out EntryId entry) =>
        server.RemoveMember(id, out entry));

    /// <summary>Begins a read; false when the server refuses it at once.</summary>
    public bool Read(SimulatedNode node)
    {
        Pending pending = Of(node);
        bool accepted = false;
        if (cluster.Settings.LeaseReads != 0)
        {
            // RaftOptions.LeaseReads requires the host to read the clock after the request has arrived.
            node.PassTime();
        }

        node.Drive(
            (server, _) =>
            {
                PendingRead read = Reads.Begin(node, ++pending.LastReadId);
                pending.Reads.Enqueue(read);
                accepted = server.RequestRead(read.ReadId);
                if (!accepted)
                    pending.Forget(read);

                if (cluster.Settings.LeaseReads != 0 && accepted
                    && pending.Reads.All(r => r.ReadId < pending.LastReadId) && server.Role == RaftRole.Leader)
                {
                    cluster.Checks.Office.AnsweredByLease(node);
                }

                server.Replicate();
            },
            0);
        return accepted;
    }

    /// <summary>The reads that a server now releases, in order.</summary>
    public IReadOnlyList<PendingRead> Release(SimulatedNode node, long readId)
    {
        Pending pending = Of(node);
        List<PendingRead> released = [];
        while (pending.Reads.TryPeek(out PendingRead? read) && read.ReadId <= readId)
        {
            Reads.Releasing(node, read);
            released.Add(pending.Reads.Dequeue());
        }

        return released;
    }

    public void Answer(SimulatedNode node, IReadOnlyList<PendingRead> reads, long applied)
    {
        foreach (PendingRead read in reads)
        {
            Reads.Answering(node, read, applied);
            cluster.Trace?.Note(node.Id, $"answers a read with the state of {applied}");
        }
    }

    public void ReadsFailed(SimulatedNode node)
    {
        cluster.Trace?.Note(node.Id, "fails its reads");
        Of(node).Reads.Clear();
    }

    public void Applied(SimulatedNode node, in LogEntry entry)
    {
        // With announcements, any node may have forwarded the proposal, and now answers its client.
        bool isOwn = Of(node).Proposals.Remove(entry.Index, out EntryId id) && id == entry.Id;
        if (isOwn || cluster.Settings.Announcements > 0)
            Reads.Acknowledge(entry.Index);

        if (isOwn && cluster.Settings.StaleReads != 0)
        {
            foreach (SimulatedNode stale in cluster.Nodes)
            {
                if (stale.Server is { Leader: not 0 } server && server.Term < entry.Term)
                    cluster.After(0, new EagerRead(this, stale));
            }
        }
    }

    /// <summary>A snapshot was installed, so this node's unapplied proposals have an unknown outcome.</summary>
    public void Installed(SimulatedNode node) => Of(node).Proposals.Clear();

    public void StateChanged(SimulatedNode node, in RaftChange change)
    {
        if (cluster.Settings.EagerReads != 0 && change.Role == RaftRole.Leader)
            cluster.After(0, new EagerRead(this, node));
    }

    public void NodeDied(SimulatedNode node) => _pending.Remove(node);

    /// <summary>The age of the oldest pending read, in milliseconds.</summary>
    public long LongestWait(SimulatedNode node) =>
        Of(node).Reads.TryPeek(out PendingRead? read) ? cluster.Now - read.Begun : 0;

    /// <summary>Whether the node has pending reads.</summary>
    public bool HasReads(SimulatedNode node) => Of(node).Reads.Count > 0;

    /// <summary>Whether the node has proposals whose outcome is pending.</summary>
    public bool HasProposals(SimulatedNode node) => Of(node).Proposals.Count > 0;

    private ProposeResult Change(SimulatedNode node, ChangeCall call)
    {
        ProposeResult result = ProposeResult.NotLeader;
        node.Drive(
            (server, _) =>
            {
                result = call(server, out EntryId id);
                if (result == ProposeResult.Accepted)
                    Accepted(node, id);

                server.Replicate();
            },
            0);
        return result;
    }

    private void Accepted(SimulatedNode node, EntryId id)
    {
        Rule.Holds(
            id == node.Log.Last && id.Term == node.Server!.Term && node.Server.Role == RaftRole.Leader,
            $"n{node.Id} accepts {id} as {node.Server!.Role} of term {node.Server.Term} with last entry {node.Log.Last}");
        Rule.Holds(!node.Server!.Status().IsTransferring, $"n{node.Id} accepts {id} while it hands leadership over");
        Of(node).Proposals[id.Index] = id;
    }

    private byte[] NewPayload()
    {
        byte[] payload = new byte[8 + _random.Between(0, 24) + cluster.Settings.WriteBytes];
        BinaryPrimitives.WriteInt64LittleEndian(payload, ++_payloads);
        return payload;
    }

    private Pending Of(SimulatedNode node)
    {
        if (!_pending.TryGetValue(node, out Pending? pending))
        {
            pending = new Pending();
            _pending.Add(node, pending);
        }

        return pending;
    }

    private void WriteToLeaders()
    {
        foreach (SimulatedNode node in cluster.Nodes)
        {
            if (node.Answers && node.Server is { Role: RaftRole.Leader, Cursors: LogCursors cursors }
                && cursors.Last - cursors.Committed < MaxUncommitted)
            {
                Propose(node);
            }
        }
    }

    private void ReadSomewhere()
    {
        SimulatedNode? node = cluster.Find(_random.Between(1, cluster.Settings.Voters + cluster.Settings.Spares));
        if (node is { Answers: true })
            Read(node);
    }

    private delegate ProposeResult ChangeCall(RaftServer server, out EntryId id);

    private sealed class Pending
    {
        public Dictionary<long, EntryId> Proposals { get; } = [];

        public Queue<PendingRead> Reads { get; private set; } = new();

        public long LastReadId { get; set; }

        public void Forget(PendingRead read) => Reads = new Queue<PendingRead>(Reads.Where(r => r != read));
    }

    private sealed class Load(SimulatedClients clients, SimulatedCluster cluster, Func<SimulationSettings, int> rate,
        Action work) : SimulationEvent
    {
        public override void Happen()
        {
            int permille = rate(cluster.Settings);
            if (permille > 0)
            {
                work();
                cluster.After(clients._random.Between(1, 2000 / permille), this);
            }
        }
    }

    private sealed class EagerRead(SimulatedClients clients, SimulatedNode node) : SimulationEvent
    {
        public override void Happen() => clients.Read(node);
    }
}
