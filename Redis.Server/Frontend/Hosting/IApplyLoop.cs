using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>
/// The serial executor that applies committed entries and runs reads. Only code that runs on it may touch the
/// replicated state or write replies. "Apply thread" means whichever thread is running the loop: its dedicated thread,
/// or a network thread that found the loop idle.
/// </summary>
internal interface IApplyLoop
{
    /// <summary>Index of the last applied entry. Thread-safe.</summary>
    long AppliedIndex { get; }

    /// <summary>The id of the last applied entry. Apply thread only.</summary>
    EntryId LastApplied { get; }

    /// <summary>Whether a snapshot is replacing the state. Reads must not run meanwhile. Apply thread only.</summary>
    bool IsStateIncomplete { get; }

    /// <summary>The timestamp of the last applied entry. Thread-safe.</summary>
    long ClusterTime { get; }

    /// <summary>The number of this node's clients that wait in a blocking command. Apply thread only.</summary>
    int BlockedClients { get; }

    /// <summary>The blocked commands of this node's clients. Apply thread only.</summary>
    BlockedRequests Blocked { get; }

    /// <summary>The claims and reports of subscribers since a snapshot last began. Apply thread only.</summary>
    long BookkeepingEntries { get; }

    /// <summary>How often work was moved from a network thread to the loop's dedicated thread. Thread-safe.</summary>
    long HandOverCount { get; }

    /// <summary>Queues work, which runs after the next <see cref="Signal"/>.</summary>
    void Add(in Work work);

    /// <summary>Runs queued work, on the calling thread if the loop is idle.</summary>
    void Signal();

    /// <summary>Runs an action on the apply thread.</summary>
    void Post(Action action);

    /// <summary>
    /// Finishes a request whose handler deferred its reply: runs <paramref name="write"/> on the apply thread.
    /// <paramref name="stream"/> is the client's queue of unanswered requests.
    /// </summary>
    void Complete(RequestStream stream, Action<RespWriter> write);

    /// <summary>Like <see cref="Complete"/>, but at once. Apply thread only, and never within a command.</summary>
    void CompleteNow(RequestStream stream, Action<RespWriter> write);

    /// <summary>
    /// Sends a push message to a client. If a request of that client is running, the message follows its reply, or
    /// precedes it if <paramref name="isAhead"/> is set. Apply thread only.
    /// </summary>
    void Push(RequestStream stream, ReadOnlySpan<byte> message, bool isAhead);

    /// <summary>Ends a client's blocking command; false if it has none. Apply thread only.</summary>
    bool Unblock(RequestStream stream, UnblockReason reason);

    /// <summary>Stops watching a client's keys. Apply thread only.</summary>
    void Unwatch(WatchSet watches);

    /// <summary>Runs a data command on this node only, bypassing the log. Apply thread only.</summary>
    void RunLocally(Command command, CommandArgs args, int database);
}
