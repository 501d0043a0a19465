using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>The members that this one measures: all others for a voter, and the voters for a learner.</summary>
internal sealed class EchoPeers
{
    private int _voters;

    public List<EchoPeer> All { get; } = [];

    /// <summary>A comparison takes three voters: one that measures, and two that it compares.</summary>
    public bool CanBeCompared => _voters >= 3;

    public int MajoritySize => Majority.Of(_voters);

    /// <summary>
    /// How many other voters must do better than a peer before that peer counts as worse. Together with this member,
    /// they form a majority.
    /// </summary>
    public int BetterVotersNeeded => Math.Max(1, MajoritySize - 1);

    public bool IsAnyCatchingUp { get; private set; }

    public EchoPeer? Find(int id)
    {
        foreach (EchoPeer peer in All)
        {
            if (peer.Id == id)
                return peer;
        }

        return null;
    }

    public void Configure(ClusterConfiguration configuration, int self)
    {
        _voters = configuration.Members.Count(member => member.IsVoter);
        IEnumerable<Member> measured = configuration.Members.Where(member => member.Id != self);
        if (configuration.Find(self) is not { IsVoter: true })
            measured = measured.Where(member => member.IsVoter);

        EchoPeer[] peers = [.. measured.Select(KeepOrCreate)];
        All.Clear();
        All.AddRange(peers);
    }

    /// <summary>Call once for each round of echoes, with this member's commit index.</summary>
    public void UpdateCatchUp(long committed, TimeSpan now)
    {
        IsAnyCatchingUp = false;
        foreach (EchoPeer peer in All)
        {
            bool isCatchingUp = peer.CatchUp.Update(committed, peer.Report.Committed, peer.IsUp(now), now);
            if (isCatchingUp)
                IsAnyCatchingUp = true;
        }
    }

    /// <summary>Whether some peer reports that a member answers its echoes.</summary>
    public bool AnyGetsAnswersFrom(int node, TimeSpan now)
    {
        foreach (EchoPeer peer in All)
        {
            if (peer.HasCurrentReport(now) && peer.Report.About(node) is not (null or Finding.Unanswered))
                return true;
        }

        return false;
    }

    /// <summary>The highest commit index in the current reports; 0 without any.</summary>
    public long HighestCommitted(TimeSpan now)
    {
        long highest = 0;
        foreach (EchoPeer peer in All)
        {
            if (peer.HasCurrentReport(now))
                highest = Math.Max(highest, peer.Report.Committed);
        }

        return highest;
    }

    /// <summary>A member at a new address is measured anew, because its distance may have changed.</summary>
    private EchoPeer KeepOrCreate(Member member)
    {
        EchoPeer? known = Find(member.Id);
        if (known is null || known.Member.Address != member.Address)
            return new EchoPeer(member);

        known.Member = member;
        return known;
    }
}
