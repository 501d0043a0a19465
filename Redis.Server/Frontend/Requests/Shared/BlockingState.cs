using System.Runtime.CompilerServices;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// What is needed to end one client's blocking command (such as BLPOP) or WAIT early, as CLIENT UNBLOCK does.
/// Thread-safe, unless stated otherwise.
/// </summary>
/// <remarks>
/// A blocking command is identified by its log entry, which is recorded at two stages. The proposed entry lets CLIENT
/// UNBLOCK find a command that is not applied yet. The blocked entry is set once the command has been applied and has
/// blocked.
/// </remarks>
internal sealed class BlockingState
{
    private readonly Lock _lock = new();

    // The request number and log entry of the latest write that may block.
    private (long Number, EntryPosition? Position) _proposed;
    private volatile StrongBox<EntryPosition>? _blockedEntry;

    /// <summary>The request that the last CLIENT UNBLOCK was aimed at, and how it ends. Apply thread only.</summary>
    public (long Number, UnblockReason Reason) RequestedUnblock { get; set; }

    /// <summary>
    /// Whether this node ends the client's blocking commands, so that they are sent again elsewhere. That happens when
    /// the node stops, or when the node that relays them is silent. Apply thread only.
    /// </summary>
    public bool IsWithdrawn { get; set; }

    /// <summary>Completing this ends the client's WAIT command early; null if the client is not in WAIT.</summary>
    public TaskCompletionSource<UnblockReason>? Wait { get; set; }

    /// <summary>The entry of the command that is blocked and not yet served; null if there is none.</summary>
    public EntryPosition? BlockedEntry
    {
        get => _blockedEntry?.Value;
        set => _blockedEntry = value is { } entry ? new StrongBox<EntryPosition>(entry) : null;
    }

    /// <summary>For CLIENT UNBLOCK: this request's proposed entry; null if there is none.</summary>
    public EntryPosition? ProposedEntryOf(long number)
    {
        lock (_lock)
            return _proposed.Number == number ? _proposed.Position : null;
    }

    /// <summary>Called when this node, as the leader, appends a command that may block.</summary>
    public void RecordProposed(long number, EntryPosition entry)
    {
        lock (_lock)
            _proposed = (number, entry);
    }

    /// <summary>Keeps CLIENT UNBLOCK from using an entry that has ceased to stand for the request.</summary>
    public void ForgetProposed(long number)
    {
        lock (_lock)
        {
            if (_proposed.Number == number)
                _proposed = default;
        }
    }
}
