using System.Runtime.CompilerServices;

namespace Raft.Storage.LowLevel;

/// <summary>The work that a thread is doing at the moment.</summary>
internal enum ThreadRole
{
    /// <summary>It holds the consensus lock. This is the only role that combines with another.</summary>
    Consensus = 0,

    /// <summary>It runs the <see cref="ApplyLoop"/>.</summary>
    Apply = 1,

    /// <summary>It runs a tick of the replica's clock.</summary>
    Clock = 2,

    /// <summary>It handles a client's input. The program enters this role itself.</summary>
    Network = 3,
}

/// <summary>
/// Checks rules such as "only on the apply loop", if the environment variable RAFT_CHECK_THREADS is 1. Otherwise the
/// JIT compiler removes the calls.
/// </summary>
/// <remarks>
/// A thread's identity would prove nothing: a network thread may run the apply loop inline, and a simulator runs
/// everything on one thread. So a role belongs to a scope, and hides the role of the enclosing scope.
/// </remarks>
internal static class Affinity
{
    internal const string Variable = "RAFT_CHECK_THREADS";

    private static readonly bool IsChecked = Environment.GetEnvironmentVariable(Variable) == "1";

    [ThreadStatic]
    private static int _roles; // one bit for each ThreadRole

    /// <summary>Gives this thread a role until the result is disposed.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Scope Enter(ThreadRole role)
    {
        if (!IsChecked)
            return default;

        int outer = _roles;
        // Consensus is added to the outer roles. Any other role replaces the outer roles, but keeps an outer Consensus.
        int kept = role == ThreadRole.Consensus ? outer : outer & Bit(ThreadRole.Consensus);
        _roles = Bit(role) | kept;
        return new Scope(outer);
    }

    /// <summary>Throws a <see cref="Core.RaftInvariantException"/> unless this thread has the role.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Require(ThreadRole role, [CallerMemberName] string caller = "")
    {
        if (IsChecked && (_roles & Bit(role)) == 0)
            Fail(caller, "must", role);
    }

    /// <summary>Throws a <see cref="Core.RaftInvariantException"/> if this thread has the role.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Forbid(ThreadRole role, [CallerMemberName] string caller = "")
    {
        if (IsChecked && (_roles & Bit(role)) != 0)
            Fail(caller, "must not", role);
    }

    private static int Bit(ThreadRole role) => 1 << (int)role;

    private static void Fail(string caller, string verb, ThreadRole role) =>
        Invariant.Fail($"{caller} {verb} run in the thread role {role}");

    /// <summary>The duration of a role. It cannot span an await.</summary>
    public readonly ref struct Scope
    {
        private readonly int _outer;

        internal Scope(int outer) => _outer = outer;

        /// <summary>Restores the previous role.</summary>
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public void Dispose()
        {
            if (IsChecked)
                _roles = _outer;
        }
    }
}
