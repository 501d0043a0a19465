using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>
/// A separate connection to the leader that carries one large proposal at a time. On the main connection, such a
/// proposal would delay this member's acknowledgements. Used under the consensus lock.
/// </summary>
internal sealed class LargeProposalLane
{
    private IFrameLane? _connection;
    private IPeerLink? _link; // the peer to which the connection leads

    /// <summary>Whether a proposal is in flight. No other may be sent meanwhile, because it could overtake.</summary>
    public bool IsBusy { get; private set; }

    public bool MayHaveLostProposal => IsBusy && _connection!.HasEnded;

    /// <summary>Connects to a peer if necessary. Returns false if the caller must use the main connection.</summary>
    public bool TryOpen(IPeerLink link)
    {
        if (_connection is { HasEnded: false } && _link == link)
            return true;

        // If the peer never accepted the last connection, this proposal takes the main one. The next tries again.
        bool wasRefused = _link == link && _connection is { WasAccepted: false };
        Close(); // the old connection may lead to a former leader
        _connection = wasRefused ? null : link.OpenLane();
        _link = link;
        return _connection is not null;
    }

    /// <summary>Sends a proposal after <see cref="TryOpen"/> has succeeded.</summary>
    public void Send(in ForwardingFrameInfo head, in ForwardedEntry entry)
    {
        _connection!.Send(ForwardingCodec.HeadOf(head, entry), entry.Payload, tail: []);
        IsBusy = true;
    }

    /// <summary>Called once the proposal has its outcome, was abandoned, or must be sent again.</summary>
    public void MarkIdle() => IsBusy = false;

    public void Close() => _connection?.Dispose();
}
