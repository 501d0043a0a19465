namespace Redis.Server.Protocol;

/// <summary>A reply that a <see cref="RespClient"/> has received.</summary>
/// <param name="Text">The text of a string, number or error; empty for null and for arrays.</param>
/// <param name="Items">The elements of an array, set or map.</param>
/// <param name="IsError">Whether it is an error reply.</param>
internal sealed record RespReply(string Text, IReadOnlyList<RespReply> Items, bool IsError)
{
    /// <summary>The address in a MOVED error; null for any other reply.</summary>
    public string? MovedTo =>
        IsError && Text.StartsWith("MOVED ", StringComparison.Ordinal) ? Text.Split(' ')[^1] : null;

    /// <summary>
    /// Whether this is an error from a node that is not the leader, or is not ready yet. The request had no effect and
    /// can be retried elsewhere.
    /// </summary>
    public bool IsFromNonLeader => IsError && (Text == "ERR not leader"
        || Text.Split(' ')[0] is "MOVED" or "CLUSTERDOWN" or "TRYAGAIN" or "LOADING" or "NOTLEADER");

    /// <summary>Whether the outcome of the request is unknown.</summary>
    public bool IsOutcomeUnknown => IsError && Text.StartsWith("TIMEOUT", StringComparison.Ordinal);

    public override string ToString() => Items.Count > 0 ? string.Join(' ', Items) : Text;
}
