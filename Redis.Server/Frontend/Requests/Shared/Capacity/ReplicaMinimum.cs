using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Enforces min-replicas-to-write. The other members count as replicas, and so do this node's plain replicas. As in
/// Redis, a write is judged on arrival, and does not wait for them. Thread-safe, but not under the consensus lock.
/// </summary>
internal sealed class ReplicaMinimum(ServerOptions options, Func<IGroupView> group, ModuleHooks hooks)
{
    private const int RecountMilliseconds = 50;

    public static readonly byte[] Error = [(byte)'-', .. Errors.NoReplicas, .. "\r\n"u8];

    private Count? _last;

    public bool IsMissed => options.Data.MinReplicas is > 0 and int minimum && CountReplicas() < minimum;

    private int CountReplicas()
    {
        long now = Platform.TickCount;
        if (_last is { } last && now - last.At < RecountMilliseconds)
            return last.Replicas;

        IGroupView view = group();
        GroupMembers members = view.Members;
        int followers = members.LeaderFirst.Count(
            member => member.Id != members.Self && view.IsConnected(member.Id) && !view.IsSilent(member.Id));
        int plain = hooks.ExternalReplication?.Replicas.Count(
            replica => replica.State == "online" && replica.Lag <= options.Data.MaxReplicaLagSeconds) ?? 0;

        // No write commits without a majority, so such a minimum makes it wait through an election as usual.
        int replicas = Math.Max(followers, view.VoterCount / 2) + plain;
        _last = new Count(now, replicas);
        return replicas;
    }

    private sealed record Count(long At, int Replicas);
}
