using System.Diagnostics.CodeAnalysis;

namespace Raft.Core;

/// <summary>Assertions that stay enabled in Release builds, so that a bug stops the server before it spreads.</summary>
internal static class Check
{
    public static void That([DoesNotReturnIf(false)] bool holds, string rule)
    {
        if (!holds)
            Fail(rule);
    }

    [DoesNotReturn]
    private static void Fail(string rule) => throw new RaftInvariantException(rule);
}

/// <summary>
/// An invariant of the algorithm, or the contract with the host, was violated. Unless the server has only refused the
/// arguments of a call, it rejects all further input: stop the process and restart from what is on disk.
/// </summary>
/// <param name="message">The invariant that was violated.</param>
public sealed class RaftInvariantException(string message) : Exception(message);
