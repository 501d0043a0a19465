using System.Runtime.CompilerServices;

namespace Redis.Server.Frontend.Requests;

/// <summary>Where one client waits, and what ends its wait early. Thread-safe, unless stated otherwise.</summary>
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

    /// <summary>The entry of a write that may block; null if it is not known.</summary>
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

    /// <summary>Undoes <see cref="SetEntry"/>, because the write is proposed again or was refused.</summary>
    public void ForgetEntry(long number)
    {
        lock (_lock)
        {
            if (_proposed.Number == number)
                _proposed = default;
        }
    }
}
