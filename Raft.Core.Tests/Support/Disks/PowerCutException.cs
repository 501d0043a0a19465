namespace Raft.Core.Tests.Harness;

/// <summary>
/// Simulates a power cut. Not an <see cref="IOException"/>, so that code under test does not catch it.
/// </summary>
internal sealed class PowerCutException() : Exception("The power was cut.");
