using System.Collections.Immutable;

namespace Raft.Storage.Store;

/// <summary>
/// The functions whose latest first run was slow. Any other runs at once on its caller's thread, which costs nothing.
/// Thread-safe, and bounded by the program's code.
/// </summary>
internal sealed class SlowFunctions
{
    private ImmutableHashSet<Type> _closures = [];

    public bool Contains(Delegate function) =>
        Volatile.Read(ref _closures) is { IsEmpty: false } closures && closures.Contains(KeyOf(function));

    public void Update(Delegate function, bool isSlow)
    {
        if (isSlow == Contains(function))
            return;

        ImmutableInterlocked.Update(
            ref _closures, static (all, one) => one.IsSlow ? all.Add(one.Key) : all.Remove(one.Key),
            (Key: KeyOf(function), IsSlow: isSlow));
    }

    // The class of the closure stands for the function, because finding a delegate's method takes far longer.
    private static Type KeyOf(Delegate function) => function.Target?.GetType() ?? function.GetType();
}
