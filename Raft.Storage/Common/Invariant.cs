using System.Diagnostics.CodeAnalysis;
using Raft.Core;

namespace Raft.Storage;

/// <summary>Assertions that run in every build, so that a bug stops the node before it damages data.</summary>
internal static class Invariant
{
    public static void Check([DoesNotReturnIf(false)] bool holds, string rule)
    {
        if (!holds)
            Fail(rule);
    }

    [DoesNotReturn]
    public static void Fail(string rule) => throw new RaftInvariantException(rule);
}
