using System.Text.Json;
using Raft.Storage;
using Raft.Storage.Serialization;

namespace Raft.Core.Tests.Harness;

/// <summary>A typed state machine whose Apply is a function.</summary>
internal sealed class TypedMachine<TState, TCommand, TResult>(
    TState initial, Func<TypedMachine<TState, TCommand, TResult>, TCommand, TResult> apply,
    IRaftSerializer? serializer = null)
    : RaftStateMachine<TState, TCommand, TResult>(
        initial, serializer ?? new JsonRaftSerializer(JsonSerializerOptions.Default))
{
    public TState Current
    {
        get => State;
        set => State = value;
    }

    /// <summary>Sets a timer that is by default due at once.</summary>
    public TResult Schedule(TCommand command, TimeSpan delay = default)
    {
        SetTimer("soon", delay, command);
        return default!;
    }

    /// <summary>Cancels that timer, and returns whether it was set.</summary>
    public bool Unschedule() => CancelTimer("soon");

    public byte[] Save()
    {
        using MemoryStream snapshot = new();
        ((IStateMachine<TResult>)this).Save(snapshot);
        return snapshot.ToArray();
    }

    protected override TResult Apply(TCommand command) => apply(this, command);
}
