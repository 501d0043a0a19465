using Raft.Core;
using Raft.Storage.Links;
using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>
/// Asks the other nodes whether their cluster still works, before an operation that would harm it or found a second
/// one. <see cref="SurveyRule"/> judges the answers. It needs no running node. An instance serves one survey.
/// </summary>
internal sealed class ClusterSurvey(RaftNodeOptions options)
{
    private const int RoundsPerElectionTimeout = 10;

    private readonly INodeTransport _transport = NodeNetwork.TransportOf(options);

    // Each member's latest answer. Silence changes nothing, so a lost request hides no cluster.
    private readonly Dictionary<string, SurveyAnswer> _answers = [];

    /// <summary>Null if it is unknown. Any cluster with this node's ClusterName then counts.</summary>
    public string? ClusterId { get; init; }

    /// <summary>This node's id, if it would vote; otherwise 0.</summary>
    public int NodeId { get; init; }

    /// <summary>The instance of this node if it runs, because it may have several addresses.</summary>
    public string? Instance { get; init; }

    /// <summary>Whether to go on asking although no member answers, since they may be starting too.</summary>
    public bool WaitsForMembers { get; init; }

    public static string Refusal(string evidence) => $"Nothing was done, because the cluster still works: {evidence}.";

    /// <summary>Asks the given members and those of the options.</summary>
    /// <returns>The evidence that the cluster works, or null.</returns>
    public async Task<string?> RunAsync(Func<ClusterConfiguration> currentMembers, CancellationToken cancellation)
    {
        TimeSpan electionTimeout = options.Raft.ElectionTimeout;
        TimeSpan duration = SurveyRule.ElectionTimeouts * electionTimeout;

        // A leader that has just lost its majority steps down within this time.
        TimeSpan leaderTenure = duration + (2 * IdleHeartbeats.IntervalOf(options));
        long began = Platform.Timestamp;
        while (true)
        {
            TimeSpan askedAt = Platform.ElapsedSince(began);
            ClusterConfiguration members = currentMembers();
            await AskAllAsync(members, cancellation).ConfigureAwait(false);
            SurveyVerdict verdict = Decide(members);
            if (verdict is SurveyVerdict.HasMajority or SurveyVerdict.NeedsThisNode)
            {
                // A program may exit at the refusal, so stay for the members that are asking the same question.
                TimeSpan remaining = duration - Platform.ElapsedSince(began);
                if (Instance is not null && remaining > TimeSpan.Zero)
                    await Platform.Delay(remaining, cancellation).ConfigureAwait(false);

                return $"a majority of its voters is up (answers came from {string.Join(", ", _answers.Keys)})";
            }

            if (verdict == SurveyVerdict.HasLeader && askedAt >= leaderTenure)
                return $"{_answers.Values.First(answer => answer.ShowsLeader).Address} is its leader";

            bool expectsAnswers = WaitsForMembers || _answers.Count > 0;
            if (!expectsAnswers || (verdict == SurveyVerdict.Lost && Platform.ElapsedSince(began) >= duration))
                return null;

            await Platform.Delay(electionTimeout / RoundsPerElectionTimeout, cancellation).ConfigureAwait(false);
        }
    }

    private SurveyVerdict Decide(ClusterConfiguration members)
    {
        // If no file names the voters, the options do.
        int configured = options.Members.Union([options.Address]).Count();
        if (members.Members.Count == 0 && _answers.Count >= Majority.Of(configured))
            return SurveyVerdict.HasMajority;

        return SurveyRule.Decide(members, _answers.Values, NodeId);
    }

    private async Task AskAllAsync(ClusterConfiguration members, CancellationToken cancellation)
    {
        string[] addresses = [.. members.Members.Select(member => member.Address).Union(options.Members)
            .Where(address => address.Length > 0 && !HostPort.AreSame(address, options.Address))];
        bool?[] answers = await Task.WhenAll(addresses.Select(address => AskAsync(address, cancellation)))
            .OnThreadPool().ConfigureAwait(false); // the replies arrive on the socket loop
        cancellation.ThrowIfCancellationRequested();
        foreach ((string address, bool? answer) in addresses.Zip(answers))
        {
            if (answer is { } leads)
                _answers[address] = new SurveyAnswer(address, leads);
        }
    }

    /// <summary>Whether the node at an address is a ready leader; null if no other member answers there.</summary>
    private async Task<bool?> AskAsync(string address, CancellationToken cancellation)
    {
        try
        {
            NodeAnswer answer = await NodeDialer.SendRequestAsync(
                options, _transport, address, NodeMembershipProtocol.StateRequest, static () => { }, cancellation)
                .ConfigureAwait(false);
            return IsOtherMember(NodeMembershipProtocol.StateOf(answer, address))
                ? NodeMembershipProtocol.IsReadyLeader(answer) : null;
        }
        catch (Exception exception) when (LinkFailures.IsExpected(exception))
        {
            return null;
        }
    }

    private bool IsOtherMember(BootstrapState state)
    {
        if (state.Phase != BootstrapState.Member || state.Instance == Instance)
            return false;

        bool areIdsKnown = ClusterId is not null && state.ClusterId.Length > 0;
        return areIdsKnown ? state.ClusterId == ClusterId : state.ClusterName == options.ClusterName;
    }
}
