namespace Raft.Storage.Limping;

internal enum LimpCause
{
    /// <summary>Its process runs, but its messages are late.</summary>
    Network,

    /// <summary>Its process is throttled or paused.</summary>
    Processor,

    /// <summary>It runs, but does not answer this member.</summary>
    Link,
}

/// <summary>A member that limps, as this member sees it.</summary>
internal readonly record struct LimpingMember(int NodeId, LimpCause Cause)
{
    /// <summary>A sentence for operators, without its full stop.</summary>
    /// <param name="observer">The id of this member.</param>
    public string Describe(int observer) => Cause switch
    {
        LimpCause.Link => FormattableString.Invariant(
            $"node {NodeId} runs but does not answer node {observer}: the link between them is broken"),
        LimpCause.Processor => FormattableString.Invariant(
            $"node {NodeId} answers later than the others: its processor is slow, or its process pauses"),
        _ => FormattableString.Invariant(
            $"node {NodeId} answers later than the others: its network is slow, or loses packets"),
    };
}
