namespace Raft.Core.Tests.Harness;

/// <summary>
/// The second phase of a run. All faults end, and within a time bound the cluster must elect a leader, commit, serve
/// reads on every member, change members, transfer leadership, and then stay stable even if removed nodes still send
/// messages.
/// </summary>
internal sealed class Liveness(SimulatedCluster cluster)
{
    /// <summary>Election timeouts within which each goal must be reached.</summary>
    private const int Bound = 40;

    /// <summary>
    /// Extra milliseconds per entry that a member lacks, because a new member may get them one at a time.
    /// </summary>
    private const int BoundPerEntry = 4;

    private const int Slice = 5;

    public void Check()
    {
        List<SimulatedNode> dead = ChooseDead();
        cluster.Heal(dead);
        if (!MajorityRemains(dead))
            return;

        CommitOnEveryMember("commit a new entry on every member");
        ReadOnEveryMember();
        ChangeMembers();
        CommitOnEveryMember("commit with the new members");
        CheckTransfer();
        cluster.Heal([]);
        CommitOnEveryMember("commit again");
        CheckStableLeader();
    }

    /// <summary>The members that are up and whose acknowledgements count.</summary>
    private IEnumerable<SimulatedNode> Members(SimulatedNode leader) => leader.History.Configuration.Members
        .Where(m => !IsWiped(m)).Select(m => cluster.Find(m.Id)!).Where(n => n.IsUp);

    private bool IsWiped(Member member) => member.IsVoter && cluster.Find(member.Id)!.Disk.StoreId != member.StoreId;

    /// <summary>
    /// Chooses as many nodes to stay down as the settings ask for, provided that the rest can make progress.
    /// </summary>
    private List<SimulatedNode> ChooseDead()
    {
        List<SimulatedNode> dead = [];
        SimulationRandom random = new(cluster.Settings.Seed, 'D');
        foreach (SimulatedNode node in cluster.Nodes.OrderBy(_ => random.NextBits()))
        {
            if (dead.Count < cluster.Settings.StayDown && MajorityRemains([.. dead, node]))
            {
                node.Crash(random.Between(0, 3));
                dead.Add(node);
            }
        }

        return dead;
    }

    /// <summary>
    /// Liveness requires a majority of voters, including one with data, in every configuration that may still take
    /// effect: the last committed one, and later ones in any log or in flight. Wiped disks do not count.
    /// </summary>
    private bool MajorityRemains(IReadOnlyCollection<SimulatedNode> dead)
    {
        (long index, ClusterConfiguration agreed) = cluster.Checks.Ledger.LastConfiguration;
        return agreed.Members.Count > 0 && HasMajority(agreed, dead)
            && cluster.Nodes.Where(n => n.History.ConfigurationIndex > index)
                .All(n => HasMajority(n.History.Configuration, dead))
            && OnTheirWay(index).All(c => HasMajority(c, dead));
    }

    /// <summary>
    /// A dead leader's membership change may exist only in a message in flight. Its receiver will adopt it, and may
    /// then need the vote of a node that the committed configuration does not need.
    /// </summary>
    private IEnumerable<ClusterConfiguration> OnTheirWay(long after) => cluster.InFlight
        .OfType<AppendRequestEnvelope>()
        .SelectMany(e => e.Message.Entries.ToArray())
        .Where(e => e.Type == EntryType.Configuration && e.Index > after)
        .Select(e => ClusterConfiguration.Decode(e.Payload.Span));

    private bool HasMajority(ClusterConfiguration configuration, IReadOnlyCollection<SimulatedNode> dead)
    {
        // A dead non-voter may still be promoted, because its last acknowledgement may be in flight.
        int late = configuration.Members.Count(m => !m.IsVoter && dead.Contains(cluster.Find(m.Id)!));
        return Majorities.Of(configuration).All(voters =>
            voters.Length - voters.Count(IsLost) > (voters.Length + late) / 2
                && voters.Any(m => m.Role != MemberRole.Witness && !IsLost(m)));

        bool IsLost(Member m) => IsWiped(m) || dead.Contains(cluster.Find(m.Id)!) || SupportsNobody(m, dead);
    }

    private bool SupportsNobody(Member member, IReadOnlyCollection<SimulatedNode> dead)
    {
        SimulatedNode node = cluster.Find(member.Id)!;
        return !MayLead(node) && Exemptions.AheadOfAllCandidates(LastToCome(node),
            cluster.Nodes.Where(n => MayLead(n) && !dead.Contains(n)).Select(n => n.Log.Last).DefaultIfEmpty().Max());
    }

    private static bool MayLead(SimulatedNode node) => !node.IsWitness
        && node.History.Configuration.Find(node.Id) is { IsVoter: true } self && self.StoreId == node.Disk.StoreId;

    /// <summary>The last entry in the node's log or in flight to it.</summary>
    private EntryId LastToCome(SimulatedNode node) => cluster.InFlight
        .OfType<AppendRequestEnvelope>()
        .Where(e => e.To == node.Id)
        .SelectMany(e => e.Message.Entries.ToArray())
        .Select(e => e.Id)
        .Append(node.Log.Last)
        .Max();

    private void CommitOnEveryMember(string goal)
    {
        EntryId proposed = EntryId.None;
        Within(goal, () =>
        {
            if (cluster.Leader is not SimulatedNode leader)
                return false;

            if (proposed.Term == leader.Server!.Term)
                return Members(leader).All(n => n.Machine.Applied.Index >= proposed.Index);

            if (cluster.Clients.Propose(leader) == ProposeResult.Accepted)
                proposed = leader.Log.Last;

            return false;
        });
    }

    private void ReadOnEveryMember()
    {
        foreach (SimulatedNode node in cluster.Leader is SimulatedNode leader
            ? Members(leader).Where(n => !n.IsWitness).ToList() : [])
        {
            long answered = -1;
            Within($"answer a read on n{node.Id}", () =>
            {
                // First, reads begun before the faults ended must complete or fail.
                if (!cluster.Clients.HasReads(node) && !(answered >= 0 && cluster.Checks.Reads.Answered > answered))
                {
                    answered = cluster.Checks.Reads.Answered;
                    cluster.Clients.Read(node);
                }

                return answered >= 0 && cluster.Checks.Reads.Answered > answered;
            });
        }
    }

    private void ChangeMembers()
    {
        if (cluster.Leader?.History.Configuration is not ClusterConfiguration before)
            return;

        if (cluster.Nodes.FirstOrDefault(n => !before.UsedIds.Contains(n.Id) && n.IsUp && n.Log.Last == EntryId.None)
            is SimulatedNode spare)
        {
            Within(
                $"add n{spare.Id} and make it a voter",
                () => cluster.Leader is SimulatedNode leader
                    && (leader.History.Configuration.Find(spare.Id) is { IsVoter: true }
                        || Ignore(leader.History.Configuration.Find(spare.Id)
                            ?? (object)cluster.Clients.AddMember(leader, spare.Id))),
                lacking: cluster.Leader.Log.Last.Index);
        }

        if (before.Members.Count(m => m.IsVoter) > 3)
        {
            // The last voter with data cannot be removed.
            Member[] removable = [.. before.Members.Where(
                m => before.Members.Any(o => o.Id != m.Id && o.IsVoter && o.Role == MemberRole.Voter && !IsWiped(o)))];
            int last = (removable.FirstOrDefault(m => !cluster.Find(m.Id)!.IsUp) ?? removable[^1]).Id;
            Within($"remove n{last}", () => cluster.Leader is SimulatedNode leader
                && ((leader.History.Configuration.Find(last) is null
                    && leader.History.ConfigurationIndex <= leader.Server!.Cursors.Committed)
                    || Ignore(cluster.Clients.RemoveMember(leader, last))));
        }
    }

    /// <summary>In a healthy cluster the target of a transfer, and nobody else, leads next.</summary>
    private void CheckTransfer()
    {
        (SimulatedNode Leader, long Term, int Target)? begun = null;
        Within("hand leadership over", () =>
        {
            if (cluster.Leader is not SimulatedNode leader)
                return false;

            if (begun is { } transfer && (leader != transfer.Leader || leader.Server!.Term != transfer.Term))
            {
                Rule.Holds(leader.Id ==
                    transfer.Target, $"n{transfer.Leader.Id} handed over to n{transfer.Target}, but n{leader.Id} leads next");
                return true;
            }

            Member? other = leader.History.Configuration.Members.FirstOrDefault(
                m => m.IsVoter && !IsWiped(m) && m.Id != leader.Id && cluster.Find(m.Id) is { IsUp: true, IsWitness: false });
            if (other is not null && !leader.Server!.Status().IsTransferring)
            {
                bool isBegun = false;
                leader.Drive((server, id) => isBegun = server.TransferLeadership(id), other.Id);
                begun = isBegun ? (leader, leader.Server!.Term, other.Id) : null;
            }

            return other is null;
        });
    }

    /// <summary>
    /// Without faults, neither followers nor removed nodes may depose a leader (thesis, section 4.2.3).
    /// </summary>
    private void CheckStableLeader()
    {
        SimulatedNode? leader = cluster.Leader;
        long term = leader?.Server?.Term ?? 0;
        for (int i = 0; i < 8 * cluster.Settings.ElectionTimeout; i += Slice)
        {
            cluster.Run(Slice);
            Rule.Holds(
                cluster.Leader == leader && leader?.Server!.Term == term,
                $"n{leader?.Id} led term {term} of a healthy cluster; now n{cluster.Leader?.Id} leads term {cluster.Leader?.Server!.Term}");
        }

        foreach (SimulatedNode node in cluster.Nodes)
        {
            long wait = cluster.Clients.LongestWait(node);
            Rule.Holds(wait <= Bound * cluster.Settings.ElectionTimeout, $"a read on n{node.Id} waits for {wait} ms");
        }
    }

    /// <summary>How many entries the member that lags most lacks.</summary>
    private long Backlog()
    {
        SimulatedNode? ahead = cluster.Nodes.Where(n => n.IsUp).MaxBy(n => n.Log.Last.Index);
        return ahead is null
            ? 0 : Members(ahead).Select(n => ahead.Log.Last.Index - n.Log.Last.Index).DefaultIfEmpty().Max();
    }

    private static bool Ignore(object _) => false;

    private void Within(string goal, Func<bool> reached, long lacking = 0)
    {
        long start = Exemptions.LinkBacklog(cluster) ? cluster.Network.EmptyAt : cluster.Now;
        long end = start + (Bound * cluster.Settings.ElectionTimeout) + (BoundPerEntry * Math.Max(lacking, Backlog()));
        while (!reached())
        {
            Rule.Holds(cluster.Now <
                end, $"after all faults ended the cluster does not {goal} within {Bound} election timeouts and {BoundPerEntry} ms an entry that a member lacks");
            cluster.Run(Slice);
        }
    }
}
