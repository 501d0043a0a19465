namespace Raft.Storage;

/// <summary>The sender's side of a request to join or to remove a member, which is repeated until it is done.</summary>
internal sealed class MembershipRequest(NodeDialer dialer, MembershipQuestion question)
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    private int _unsettled;

    /// <summary>Whether a leader has appended the change, or may have because its reply was lost.</summary>
    public bool MayTakeEffect => _unsettled > 0;

    /// <summary>Asks the members in turn until the leader has removed the node.</summary>
    /// <exception cref="RaftUnavailableException">It cannot be removed.</exception>
    public async Task RemoveAsync(IReadOnlyList<string> members, CancellationToken cancellation)
    {
        while (true)
        {
            foreach (string address in members)
            {
                NodeAnswer answer = await SendAsync(address, cancellation).ConfigureAwait(false);
                if (answer.Reply == NodeReply.Done)
                    return;

                if (answer.Reply == NodeReply.Refused)
                    throw new RaftUnavailableException($"Node {question.Number} cannot be removed: {answer.Text}.");
            }

            await Task.Delay(RetryInterval, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Asks a node, and the leader if that is another one.</summary>
    public async Task<NodeAnswer> SendAsync(string address, CancellationToken cancellation)
    {
        try
        {
            NodeAnswer answer = await AskAsync(address, cancellation).ConfigureAwait(false);
            if (answer.Reply != NodeReply.Elsewhere)
                return answer;

            // A node that names a leader knows a cluster, even if that leader has lost its disk or is this very node.
            string leader = answer.Text;
            answer = await AskAsync(leader, cancellation).ConfigureAwait(false);
            return answer.Reply == NodeReply.NoCluster
                ? new NodeAnswer(NodeReply.Later, $"{leader} was the leader, and no longer belongs to a cluster")
                : answer;
        }
        catch (IOException exception)
        {
            return new NodeAnswer(NodeReply.Later, $"no answer: {exception.Message}");
        }
    }

    private async Task<NodeAnswer> AskAsync(string address, CancellationToken cancellation)
    {
        NodeAnswer answer = await dialer.AskAsync(address, question, () => _unsettled++, cancellation)
            .ConfigureAwait(false);
        if (answer.Text != MembershipDesk.ChangeStarted)
            _unsettled--;

        return answer;
    }
}
