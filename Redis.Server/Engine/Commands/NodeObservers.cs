namespace Redis.Server.Engine.Commands;

/// <summary>
/// What a command can tell its node. No method returns anything, because a command that saw its node's subscribers,
/// client tracking or statistics would make the replicas diverge. This base class ignores everything.
/// </summary>
internal class NodeObservers
{
    /// <summary>Delivers a message to this node's subscribers.</summary>
    public virtual void Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message) { }

    /// <summary>Delivers a message, and replies with the number of receivers in the whole group.</summary>
    public virtual void PublishAndReply(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, bool isSharded) { }

    /// <summary>Replies with an error that may quote an ACL rule.</summary>
    public virtual void ReplyRuleError(string error) { }

    /// <summary>Adds an entry to the ACL log, if the client is connected to this node.</summary>
    public virtual void OnDenied(AclReason reason, AclContext where, string what) { }

    /// <summary>Called after a synchronous FLUSHDB or FLUSHALL, before its reply.</summary>
    public virtual void OnFlushed() { }

    /// <summary>Called before commands allocate, about once a megabyte, so that the node can free memory.</summary>
    public virtual void OnAllocating(long bytes) { }

    /// <summary>The same for Lua's memory, which is outside the managed heap. It must not throw.</summary>
    public virtual void OnScriptAllocating(long bytes) { }

    /// <summary>Called with new memory that a command may leave unwritten, such as the gap of SETRANGE.</summary>
    public virtual void OnZerosAllocated(Span<byte> zeros) { }

    /// <summary>Called after an entry that leaves the data above maxmemory, with keys to evict.</summary>
    public virtual void OnEvictionDue() { }

    /// <summary>
    /// Invalidates the keys that clients cache, and ends the shard subscriptions, in slots that this group gives away.
    /// </summary>
    public virtual void OnSlotsChanged(Func<int, bool> departs, Func<int, bool> isElsewhere) { }

    /// <summary>Called before a command of a script, or else of an upstream Redis.</summary>
    public virtual void OnCalling(bool isInScript) { }

    /// <summary>Called after the command that <see cref="OnCalling"/> announced.</summary>
    public virtual void OnCalled(Command command, CommandArgs args, ReadOnlySpan<byte> reply, bool isInScript) { }

    /// <summary>Counts a script's call that was rejected before execution.</summary>
    public virtual void OnCallRejected(Command? command, ReadOnlySpan<byte> error) { }

    /// <summary>Counts a blocked command that ended with an error.</summary>
    public virtual void OnBlockedCommandFailed(Command command, bool isRefused) { }
}
