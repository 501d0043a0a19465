namespace Redis.Server.Scripting;

/// <summary>What a script that runs long asks of its node. Application's turn.</summary>
internal interface IScriptHost
{
    /// <summary>busy-reply-threshold in milliseconds.</summary>
    long BusyThreshold { get; }

    /// <summary>Whether this node leads: it alone can have a replicated script killed.</summary>
    bool Leads { get; }

    /// <summary>Whether the script may go on; answers when that is decided.</summary>
    /// <param name="entry">The entry that it is in.</param>
    /// <param name="number">Counts its questions.</param>
    ScriptVerdict AskVerdict(long entry, int number);

    /// <summary>
    /// What all nodes take for the answer to a question about the node: the leader's. Null: the script does not count.
    /// </summary>
    /// <param name="entry">The entry that it is in.</param>
    /// <param name="number">Counts its questions.</param>
    /// <param name="own">What this node says.</param>
    byte[]? AskReply(long entry, int number, byte[] own);

    /// <summary>Answers others; told whether this is the first time for this script.</summary>
    void ServeOthers(bool isFirst);

    /// <summary>The words of the command that runs the script.</summary>
    IReadOnlyList<byte[]> CommandWords();
}
