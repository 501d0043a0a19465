using System.Globalization;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// RAFT.CLUSTER JOIN: asks the given members, and those they point to, in turn for a place in their cluster, until one
/// gives it, none of them can, or raft.join-timeout is over.
/// </summary>
internal sealed class Joining(
    Consensus consensus, Admission admission, NodeIdentity self, NodeClient nodeClient, NodeStates states,
    ServerOptions options, ILogger logger)
{
    private const string Failure = "failed to connect to cluster for join operation, please check logs";

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan LookOut = TimeSpan.FromMilliseconds(5);

    private readonly HashSet<string> _said = [];

    /// <summary>What a member's answer promises.</summary>
    private enum Prospect
    {
        /// <summary>A place in the cluster.</summary>
        Place,

        /// <summary>Nothing yet: asked again it may say something else.</summary>
        Later,

        /// <summary>Another member, who is to be asked instead.</summary>
        Elsewhere,

        /// <summary>Not from this one, however often it is asked.</summary>
        Nobody,

        /// <summary>No member will take this node as it is.</summary>
        Never,
    }

    /// <summary>Null once this node is a member; otherwise why not.</summary>
    /// <param name="addresses">Of members, as far as the operator knows.</param>
    /// <param name="cancellation">Nobody waits any more. Who was just asked has a moment left to answer.</param>
    public async Task<string?> RunAsync(IReadOnlyList<string> addresses, CancellationToken cancellation = default)
    {
        NodeState before = admission.State;
        admission.State = NodeState.Joining;
        using CancellationTokenSource limit = Platform.NewTimeout(options.Raft.JoinTimeout);
        using CancellationTokenRegistration leaving =
            cancellation.Register(() => Platform.CancelAfter(limit, options.Raft.ResponseTimeout));
        JoinAnswer answer = JoinAnswer.None;
        do
        {
            JoinAnswer latest = await AskAllAsync(addresses, limit.Token, cancellation).ConfigureAwait(false);

            // What the end of the time cut off says less than what was answered before.
            bool isCutOff = latest.Prospect == Prospect.Later && limit.IsCancellationRequested;
            answer = isCutOff && answer != JoinAnswer.None ? answer : latest;
            if (answer.Prospect == Prospect.Place)
            {
                _said.Clear();
                states.BecomeMember(answer.ClusterId, answer.NodeId);
                logger.LogInformation(
                    "Joined cluster {ClusterId} as node {NodeId} through {Address}",
                    answer.ClusterId,
                    answer.NodeId,
                    answer.From);
                await HearAsync(limit.Token).ConfigureAwait(false);
                return null;
            }
        }
        while (answer.Prospect == Prospect.Later
            && await MayGoOnAsync(limit.Token, cancellation).ConfigureAwait(false));

        admission.State = before;
        return $"{Failure}: {answer.From}: {answer.Refusal}{AdviceOn(answer.Refusal)}";
    }

    /// <summary>
    /// Waits until the leader is in touch. A node that moved before that could tell nobody where it is, and the members
    /// would look for it in vain.
    /// </summary>
    private async Task HearAsync(CancellationToken limit)
    {
        while (!consensus.Read((server, _) => server.Leader != 0, false))
        {
            if (limit.IsCancellationRequested)
            {
                logger.LogWarning("No leader has been in touch yet. Until then, leave this node at its address");
                return;
            }

            await Platform.Delay(LookOut, CancellationToken.None).ConfigureAwait(false);
        }
    }

    private static async Task<bool> MayGoOnAsync(CancellationToken limit, CancellationToken leaving)
    {
        await Platform.Delay(Pause, CancellationToken.None).ConfigureAwait(false);
        return !limit.IsCancellationRequested && !leaving.IsCancellationRequested;
    }

    /// <summary>A node that lost its disk has forgotten what it promised: its id stays with the promises.</summary>
    private static string AdviceOn(string refusal) => refusal.Contains("already been used", StringComparison.Ordinal)
        ? ". A node that was removed or lost its data joins under a new id: CONFIG SET raft.id 0 and JOIN again for the next free one; then RAFT.NODE REMOVE the old id"
        : "";

    /// <summary>One round: the answer that settles it, or the last one that leaves hope, or the last one.</summary>
    private async Task<JoinAnswer> AskAllAsync(
        IReadOnlyList<string> addresses, CancellationToken limit, CancellationToken leaving)
    {
        LinkedList<string> candidates = new(addresses);
        HashSet<string> asked = new(StringComparer.OrdinalIgnoreCase);
        JoinAnswer result = JoinAnswer.None;
        while (candidates.First is { } next && !limit.IsCancellationRequested && !leaving.IsCancellationRequested)
        {
            candidates.RemoveFirst();
            if (!asked.Add(next.Value))
                continue; // members may name each other while none of them leads

            JoinAnswer answer = await AskAsync(next.Value, limit).ConfigureAwait(false);
            if (answer.Prospect == Prospect.Place)
                return answer;

            if (_said.Add($"{answer.From} {answer.Refusal}")) // each reason is logged once
                logger.LogInformation("Could not join through {Address}: {Reason}", answer.From, answer.Refusal);

            if (answer.Prospect == Prospect.Never)
                return answer;

            if (answer.Redirect is { } redirect)
                candidates.AddFirst(redirect);

            result = result.Prospect == Prospect.Later && answer.Prospect != Prospect.Later ? result : answer;
        }

        // Two members that name each other will soon agree.
        return result.Prospect == Prospect.Elsewhere ? result with { Prospect = Prospect.Later } : result;
    }

    private async Task<JoinAnswer> AskAsync(string address, CancellationToken cancellation)
    {
        // The leader looks for this node at its address, and has the change committed.
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Platform.CancelAfter(limit, options.Raft.ProxyResponseTimeout);
        string id = options.Raft.Id.ToString(CultureInfo.InvariantCulture);
        try
        {
            string[] request = ["RAFT.NODE", "ADD", id, options.AdvertisedAddress, self.Instance];
            string name = options.Raft.ClusterName;
            RespReply reply = await nodeClient.AskAsync(
                address, name.Length > 0 ? [.. request, name] : request, limit.Token).ConfigureAwait(false);
            if (reply.IsError && reply.ToString().StartsWith("ERR wrong number of arguments", StringComparison.Ordinal))
            {
                // Releases before 0.3.0 have no cluster names.
                if (ClusterName.Objection("", name) is { } objection)
                    return JoinAnswer.Without(address, Prospect.Nobody, objection);

                // A leader of version 0.1.0 does not check the address.
                reply = await nodeClient.AskAsync(address, request[..^1], limit.Token).ConfigureAwait(false);
            }

            return JoinAnswer.Of(address, reply);
        }
        catch (IOException exception)
        {
            return IsOfNames(exception)
                ? JoinAnswer.Without(address, Prospect.Nobody, $"the name cannot be resolved ({exception.Message})")
                : JoinAnswer.Without(address, Prospect.Later, exception.Message);
        }
    }

    /// <summary>Whether a name was not found, as opposed to a machine or a port.</summary>
    private static bool IsOfNames(IOException exception) =>
        exception.InnerException is SocketException { SocketErrorCode: var code }
        && code is SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain or SocketError.NoRecovery;

    /// <summary>What a member said: a place, another address to ask, or why not.</summary>
    private sealed record JoinAnswer(
        string From, Prospect Prospect, int NodeId, string ClusterId, string? Redirect, string Refusal)
    {
        public static JoinAnswer None { get; } = Without("", Prospect.Nobody, "no address answered");

        public static JoinAnswer Without(string from, Prospect prospect, string reason) =>
            new(from, prospect, 0, "", null, reason);

        public static JoinAnswer Of(string from, RespReply reply)
        {
            if (reply.Items is [var id, var clusterId])
            {
                int nodeId = int.Parse(id.Text, CultureInfo.InvariantCulture);
                return new JoinAnswer(from, Prospect.Place, nodeId, clusterId.Text, null, "");
            }

            string text = reply.ToString();
            if (reply.MovedTo is { } leader)
                return new JoinAnswer(from, Prospect.Elsewhere, 0, "", leader, text);

            if (text.StartsWith($"ERR {ClusterName.Mismatch}", StringComparison.Ordinal))
                return Without(from, Prospect.Nobody, text);

            bool isFinal = text.StartsWith("ERR node id", StringComparison.Ordinal)
                || text.StartsWith("ERR invalid", StringComparison.Ordinal)
                || text.StartsWith("ERR address", StringComparison.Ordinal);
            return LoginRefusal.Is(text) ? Without(from, Prospect.Nobody, LoginRefusal.Explain(text))
                : Without(from, isFinal ? Prospect.Never : Prospect.Later, text);
        }
    }
}
