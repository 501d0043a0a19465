namespace Redis.Server.Engine.Commands;

/// <summary>
/// The callbacks by which a command notifies the node that it runs on. No method returns anything, because a command
/// that saw its node's subscribers, client tracking or statistics would make the replicas diverge.
/// </summary>
internal class NodeObservers
{
    public virtual void Publish(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message) { }

    /// <summary>Called in place of messages that another shard group has published, but no longer has.</summary>
    public virtual void OnMessagesMissed() { }

    /// <summary>Delivers a message, and replies with the number of receivers in the whole group.</summary>
    public virtual void PublishAndReply(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message, bool isSharded) { }

    /// <summary>
    /// Replies with an error about an ACL rule. Passwords are hashed before a rule enters the log, so only the client's
    /// node can quote the rule as it was typed.
    /// </summary>
    public virtual void ReplyRuleError(string error) { }

    /// <summary>Adds an entry to the ACL log, if the client is connected to this node.</summary>
    public virtual void OnDenied(AclReason reason, AclContext where, string what) { }

    /// <summary>
    /// Called after a synchronous FLUSHDB or FLUSHALL, so that a tracking client gets its invalidations before the
    /// reply.
    /// </summary>
    public virtual void OnFlushed() { }

    /// <summary>Called before commands allocate, about once a megabyte, so that the node can free memory.</summary>
    public virtual void OnAllocating(long bytes) { }

    /// <summary>
    /// Like <c>OnAllocating</c>, for Lua's memory, which is outside the managed heap. It must not throw.
    /// </summary>
    public virtual void OnScriptAllocating(long bytes) { }

    /// <summary>
    /// Called with new memory that a command may leave unwritten, such as the gap of SETRANGE. The node may touch those
    /// pages, so that they count towards the process's resident size at once.
    /// </summary>
    public virtual void OnZerosAllocated(Span<byte> zeros) { }

    /// <summary>Called after an entry if the data exceeds maxmemory and some keys can be evicted.</summary>
    public virtual void OnEvictionDue() { }

    /// <summary>
    /// Called when hash slots move between shard groups. Both predicates take a slot. If any slot has just left this
    /// group or begins to leave it (<c>departs</c>), client-side caches are invalidated. Shard subscriptions end in the
    /// slots that this group does not serve (<c>isElsewhere</c>).
    /// </summary>
    public virtual void OnSlotsChanged(Func<int, bool> departs, Func<int, bool> isElsewhere) { }

    /// <summary>
    /// Starts timing a command that a script calls or, if <c>isInScript</c> is false, that an upstream Redis has sent.
    /// </summary>
    public virtual void OnCalling(bool isInScript) { }

    /// <summary>
    /// Reports the command that <c>OnCalling</c> announced to statistics, MONITOR and client tracking.
    /// </summary>
    public virtual void OnCalled(Command command, CommandArgs args, ReadOnlySpan<byte> reply, bool isInScript) { }

    /// <summary>Counts a script's call that was rejected before execution.</summary>
    public virtual void OnCallRejected(Command? command, ReadOnlySpan<byte> error) { }

    /// <summary>
    /// Counts a blocked command that ended with an error. <c>isRefused</c> means that it was not allowed to run, as
    /// when its user has lost the permission. A command that is refused for lack of memory is counted in that way too.
    /// </summary>
    public virtual void OnBlockedCommandFailed(Command command, bool isRefused) { }

    /// <summary>
    /// Reports a bug that has become an error reply. Name the command unless it is the one that the request runs.
    /// </summary>
    public virtual void OnInternalError(Exception exception, string? command = null) { }
}
