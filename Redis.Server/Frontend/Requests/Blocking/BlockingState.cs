using System.Runtime.CompilerServices;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// What is needed to end one client's blocking command (such as BLPOP) or WAIT early, as CLIENT UNBLOCK does.
/// Thread-safe, unless stated otherwise.
/// </summary>
/// <remarks>
/// A blocking command is identified by its log entry, which is recorded at two stages. SetEntry records it when this
/// node, as the leader, appends a command that may block. Entry is set once the command has been applied and has
/// blocked. A "number" is the sequence number of a request on its connection.
/// </remarks>
internal sealed class BlockingState
{
    private readonly Lock _lock = new();

    // The request number and log entry of the latest write that may block.
    private (long Number, EntryPosition? Position) _proposed;
    private volatile StrongBox<EntryPosition>? _entry;

    /// <summary>The request that the last CLIENT UNBLOCK was aimed at, and how it ends. Apply thread only.</summary>
    public (long Number, UnblockReason Reason) RequestedUnblock { get; set; }

    /// <summary>
    /// Whether this node ends the client's blocking commands, so that they are sent again elsewhere. That happens when
    /// the node stops, or when the node that relays them is silent. Apply thread only.
    /// </summary>
    public bool IsWithdrawn { get; set; }

    /// <summary>Completing this ends the client's WAIT command early; null if the client is not in WAIT.</summary>
    public TaskCompletionSource<UnblockReason>? Wait { get; set; }

    /// <summary>The entry of the request that is <see cref="RequestState.Blocked"/>; null if there is none.</summary>
    public EntryPosition? Entry
    {
        get => _entry?.Value;
        set => _entry = value is { } entry ? new StrongBox<EntryPosition>(entry) : null;
    }

    /// <summary>The entry that SetEntry has recorded for this request; null if there is none.</summary>
    public EntryPosition? EntryOf(long number)
    {
        lock (_lock)
            return _proposed.Number == number ? _proposed.Position : null;
    }

    public void SetEntry(long number, EntryPosition entry)
    {
        lock (_lock)
            _proposed = (number, entry);
    }

    /// <summary>Undoes <see cref="SetEntry"/>, because that entry no longer stands for a waiting command.</summary>
    public void ForgetEntry(long number)
    {
        lock (_lock)
        {
            if (_proposed.Number == number)
                _proposed = default;
        }
    }
}
