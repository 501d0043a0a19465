namespace Raft.Core.Tests.Harness;

/// <summary>A safety invariant was violated.</summary>
internal sealed class SafetyViolationException(string rule) : Exception(rule)
{
    /// <summary>The name of the checker's method that noticed it.</summary>
    public string Check { get; init; } = "";
}
