using System.Runtime.InteropServices;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// On the leader: keeps a follower's slow disk from delaying that follower's clients. Raft normally holds back a small
/// batch until the follower has synced and acknowledged the earlier ones, which saves messages. But the other voters
/// may have committed the next entries already, and the follower could apply them without its disk. So this class times
/// one AppendEntries at a time, and lets Raft send committed entries to a slow follower without waiting. Used under the
/// consensus lock.
/// </summary>
internal sealed class FollowerSyncTimes(TimeProvider time)
{
    // The most bytes that are sent ahead of a follower's syncs. It holds them in memory until they are written.
    private const long MaxUnsyncedBytes = 16 << 20;

    private static readonly TimeSpan SlowSync = TimeSpan.FromMilliseconds(20);

    private readonly Dictionary<int, Follower> _followers = [];

    public void ForgetRemoved(ClusterConfiguration members) => _followers.ForgetRemoved(members);

    /// <summary>Starts timing a request with entries, unless an earlier one is still being timed.</summary>
    public void OnSent(int to, in AppendRequest request)
    {
        if (request.Entries.IsEmpty)
            return;

        ref Follower follower = ref CollectionsMarshal.GetValueRefOrAddDefault(_followers, to, out _);
        if (follower.Term != request.Term)
            follower = new Follower { Term = request.Term };

        follower.SentThrough = request.Previous.Index + request.Entries.Length;
        if (!follower.IsBeingTimed)
            StartTiming(ref follower);
    }

    public void OnReply(RaftServer server, int from, in AppendReply reply)
    {
        ref Follower follower = ref CollectionsMarshal.GetValueRefOrAddDefault(_followers, from, out _);
        if (reply.Term != follower.Term)
            return;

        // The follower's disk may hang on an untimed request. No further entries are sent then, so OnSent would never
        // start timing. A reply that shows no progress therefore starts it too.
        bool isStuck = reply.Success && reply.Match == follower.Match && reply.Match < follower.SentThrough;
        follower.Match = reply.Match;
        if (follower.IsBeingTimed)
            CheckTimedRequest(server, from, reply, ref follower);
        else if (isStuck && !follower.IsSlow)
            StartTiming(ref follower);
    }

    private void CheckTimedRequest(RaftServer server, int from, in AppendReply reply, ref Follower follower)
    {
        bool isAnswered = !reply.Success || reply.Match >= follower.TimedIndex;
        if (isAnswered)
            follower.TimedIndex = 0;

        if (time.GetElapsedTime(follower.TimedSince) > SlowSync)
            SetSlow(server, from, ref follower, isSlow: true);
        else if (isAnswered)
            SetSlow(server, from, ref follower, isSlow: false);
    }

    private static void SetSlow(RaftServer server, int id, ref Follower follower, bool isSlow)
    {
        if (isSlow == follower.IsSlow)
            return;

        follower.IsSlow = isSlow;
        long limit = Math.Min(MaxUnsyncedBytes, LogBacklog.LimitOf(server.Options));
        server.SetMaxUnsyncedBytes(id, isSlow ? limit : 0);
    }

    private void StartTiming(ref Follower follower)
    {
        follower.TimedIndex = follower.SentThrough;
        follower.TimedSince = time.GetTimestamp();
    }

    private struct Follower
    {
        public long Term;
        public long SentThrough;
        public long Match;
        public long TimedIndex; // 0 while no request is timed
        public long TimedSince;
        public bool IsSlow;

        public readonly bool IsBeingTimed => TimedIndex != 0;
    }
}
