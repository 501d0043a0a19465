namespace Redis.Server.Engine.Scripting;

/// <summary>
/// The services that a long-running script needs from its node. Every replica runs the script, so whatever could differ
/// between nodes is decided by the leader and distributed through the log. Called on the apply thread.
/// </summary>
internal interface IScriptHost
{
    /// <summary>busy-reply-threshold in milliseconds.</summary>
    long BusyThreshold { get; }

    /// <summary>A monotonic clock. It only decides when other clients get BUSY, never what a script does.</summary>
    long Milliseconds { get; }

    /// <summary>Whether this node is the leader. Only the leader can kill a replicated script.</summary>
    bool IsLeader { get; }

    /// <summary>
    /// Called when a script pauses. The leader decides whether the script may continue. Blocks until that decision is
    /// committed to the log.
    /// </summary>
    /// <param name="entry">The index of the log entry that runs the script.</param>
    /// <param name="number">The sequence number of this decision within the entry.</param>
    ScriptVerdict WaitForVerdict(long entry, int number);

    /// <summary>
    /// Called when a script runs a command whose reply differs between nodes. Blocks until the log supplies the
    /// leader's reply, so that the script sees the same reply on every replica.
    /// </summary>
    /// <param name="entry">The index of the log entry that runs the script.</param>
    /// <param name="number">The sequence number of this decision within the entry.</param>
    /// <param name="localReply">This node's reply, which is proposed if the node is the leader.</param>
    /// <returns>
    /// The leader's reply, or null if this node abandons the script, as when it installs a snapshot instead.
    /// </returns>
    byte[]? WaitForLeaderReply(long entry, int number, byte[] localReply);

    /// <summary>
    /// Serves other clients while the script runs. <paramref name="isFirst"/> is true on the first call for a script.
    /// </summary>
    void ServeOtherClients(bool isFirst);

    /// <summary>Returns the name and arguments of the command that started the script.</summary>
    IReadOnlyList<byte[]> GetCommandArguments();
}
