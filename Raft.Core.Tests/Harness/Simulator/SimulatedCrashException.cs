namespace Raft.Core.Tests.Harness;

/// <summary>Simulates a crash during an input, at one of the server's calls to disk or network.</summary>
internal sealed class SimulatedCrashException() : Exception("the process dies here");
