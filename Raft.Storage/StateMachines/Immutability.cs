using Microsoft.Extensions.Logging;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Compares what a state machine declares in IsStateImmutable with what its types and commands show, and tells the
/// program once if they disagree. Used on the apply loop.
/// </summary>
internal sealed class Immutability(StateTypes types, Type owner, Func<ILogger> logger)
{
    // Copying this much takes several milliseconds, during which the node applies nothing.
    private const int LargeCopyBytes = 256 * 1024;

    private readonly Lazy<string?> _mutableMember =
        new(() => MutableMembers.Find(types.Stored, types.Copier.Root.Type));
    private long _largeCopies;
    private bool _hasAdvised;

    /// <summary>Whether the state's types allow for reading it on another thread while commands are applied.</summary>
    public bool IsPlausible => _mutableMember.Value is null;

    /// <summary>Whether a command has assigned another object to State, as it must if that is immutable.</summary>
    public bool HasReplacedState { get; set; }

    /// <summary>Called when a node starts with a state machine that declares its state to be immutable.</summary>
    public void WarnIfImplausible()
    {
        if (_mutableMember.Value is { } member)
        {
            logger().LogWarning(
                "{Member}, although {StateMachine} sets IsStateImmutable. The node therefore answers nothing while it "
                + "writes a snapshot. Use init-only members and immutable collections, or remove IsStateImmutable if "
                + "Apply changes the state in place", member, owner.DisplayName());
        }
    }

    /// <summary>Called when a read has copied a part of a state that is not declared to be immutable.</summary>
    public void OnCopied(int bytes)
    {
        if (bytes < LargeCopyBytes || _hasAdvised)
            return;

        _largeCopies++;
        _hasAdvised = _largeCopies > 1 && (HasReplacedState || IsPlausible);
        if (_hasAdvised)
        {
            logger().LogWarning(
                "Reads keep copying large parts of the state, most recently {Kilobytes} KiB. If Apply only replaces "
                + "State, and never changes an object in it, override IsStateImmutable in {StateMachine} with true. "
                + "Otherwise let the reads return less", bytes / 1024, owner.DisplayName());
        }
    }
}
