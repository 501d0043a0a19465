namespace Raft.Core.Simple;

/// <summary>A request's outcome and, unless it has succeeded, the reason for the host's log.</summary>
internal readonly record struct Verdict(RequestOutcome Outcome, string? Reason)
{
    public static Verdict Succeeded => new(RequestOutcome.Succeeded, Reason: null);

    public static Verdict NotLeader => new(RequestOutcome.NotLeader, "This node is not the leader.");

    public static Verdict Deposed => Unknown("This node lost its leadership before the request had ended.");

    public static Verdict Rejected(string reason) => new(RequestOutcome.Rejected, reason);

    public static Verdict TryAgain(string reason) => new(RequestOutcome.TryAgain, reason);

    public static Verdict Unknown(string reason) => new(RequestOutcome.Unknown, reason);

    /// <summary>The verdict on a command that was not appended to the log.</summary>
    public static Verdict Of(ProposeResult refusal) => refusal switch
    {
        ProposeResult.NotLeader => NotLeader,
        ProposeResult.TooLarge => Rejected("The command is larger than RaftOptions.MaxEntryBytes."),
        ProposeResult.NoRoom => Rejected("The log is full. Every host must implement ISimpleRaftSnapshotHost."),
        ProposeResult.Overloaded => TryAgain("More than RaftOptions.MaxUncommittedBytes wait to be committed."),
        _ => TryAgain("This node is handing its leadership over."),
    };
}
