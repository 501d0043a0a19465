using Raft.Core;
using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>Finds a refused command that has changed a mutable state, which a node cannot undo.</summary>
internal static class RefusalCheck
{
    /// <summary>Applies an entry that the nodes have refused, and describes its effect; null if it has none.</summary>
    public static string? FindEffect<TResult>(IStateMachine<TResult> machine, in LogEntry entry)
    {
        UInt128? before = DigestOf(machine);
        try
        {
            machine.Apply(entry);
            return null; // another build accepts the entry, which the comparison of the final states judges
        }
        catch (Exception exception) when (machine.IsRefusal(exception))
        {
            bool hasChangedTimers = machine is INodeBound<TResult> { HasChangedTimers: true };
            string? changed = DigestOf(machine) != before ? "the state" : hasChangedTimers ? "a timer" : null;
            return changed is null ? null
                : $"the command of entry {entry.Index} was refused (\"{exception.Message}\"), but has changed "
                    + $"{changed}. Validate a command before you change anything, or make the state immutable";
        }
    }

    // The timers are left out, because one that has fired is gone even if its command is refused.
    private static UInt128? DigestOf<TResult>(IStateMachine<TResult> machine)
    {
        Action<Stream>? write =
            machine is INodeBound<TResult> typed ? typed.CaptureDigestWithoutTimers() : machine.CaptureDigest();
        return write is null ? null : StateMachineDigests<TResult>.Hash(write);
    }
}
