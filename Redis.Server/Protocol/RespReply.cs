using System.Text;

namespace Redis.Server.Protocol;

/// <summary>A reply that a <see cref="RespClient"/> has received.</summary>
/// <param name="Text">The text of a string, number or error; empty for null and for arrays.</param>
/// <param name="Items">The elements of an array, set or map.</param>
/// <param name="IsError">Whether it is an error reply.</param>
internal sealed record RespReply(string Text, IReadOnlyList<RespReply> Items, bool IsError)
{
    /// <summary>The kind of refusal that the error is; null for any other reply.</summary>
    public Refusal? Refusal => IsError ? Refusal.Parse(Encoding.UTF8.GetBytes($"-{Text}\r\n")) : null;

    /// <summary>The address in a MOVED error; null for any other reply.</summary>
    public string? MovedTo => Refusal is { } refusal && refusal.Is(Refusal.Moved) ? refusal.Address : null;

    /// <summary>
    /// Whether this is an error from a node that is not the leader, or is not ready yet. The request had no effect and
    /// can be retried elsewhere.
    /// </summary>
    public bool IsFromNonLeader => Refusal?.Has(RefusalTraits.NotLeader) == true;

    /// <summary>Whether the outcome of the request is unknown.</summary>
    public bool IsOutcomeUnknown => Refusal == Refusal.InDoubt;

    public override string ToString() => Items.Count > 0 ? string.Join(' ', Items) : Text;
}
