using Raft.Core;

namespace Raft.Storage;

/// <summary>A command that a <see cref="RaftStateMachine{TState, TCommand, TResult}"/> has applied.</summary>
/// <typeparam name="TCommand">The type of the commands.</typeparam>
/// <typeparam name="TResult">The type of the results.</typeparam>
public sealed class AppliedCommand<TCommand, TResult>
{
    internal AppliedCommand(TCommand command, TResult result, EntryId id, long time, string? timer)
    {
        Command = command;
        Result = result;
        Id = id;
        Time = time;
        Timer = timer;
    }

    /// <summary>A copy of the command.</summary>
    public TCommand Command { get; }

    /// <summary>The result. Later commands do not change it.</summary>
    public TResult Result { get; }

    /// <summary>The term and index of the command's entry; the same on all nodes.</summary>
    public EntryId Id { get; }

    /// <summary>The time of the command's entry, in milliseconds since the Unix epoch.</summary>
    public long Time { get; }

    /// <summary>The name of the timer that has fired the command; null if the command was proposed.</summary>
    public string? Timer { get; }
}
