namespace Raft.Core.Tests.Harness;

/// <summary>A safety invariant was violated.</summary>
internal sealed class SafetyViolationException(string rule) : Exception(rule);
