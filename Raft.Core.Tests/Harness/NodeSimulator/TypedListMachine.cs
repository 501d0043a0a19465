using System.Text.Json;
using System.Text.Json.Serialization;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

[JsonDerivedType(typeof(Append), "append")]
[JsonDerivedType(typeof(Remind), "remind")]
internal abstract record ListCommand(long Value)
{
    internal sealed record Append(long Value, string Padding) : ListCommand(Value);

    /// <summary>The command of a timer, which must not fire before <paramref name="Due"/>.</summary>
    internal sealed record Remind(long Value, long Due) : ListCommand(Value);
}

/// <summary>The state of a <see cref="TypedListMachine"/>, in members that plain JSON would lose or reorder.</summary>
internal sealed class ListState
{
    private readonly List<long> _values = [];
    private readonly Stack<long> _reminded = [];
    private (long First, long Last) _times;

    public IReadOnlyList<long> Values() => _values;

    public IReadOnlyCollection<long> Reminded() => _reminded;

    public void Append(long value, long time)
    {
        _times = (_values.Count == 0 ? time : _times.First, time);
        _values.Add(value);
    }

    public void Remind(long value) => _reminded.Push(value);

    public string Describe() => $"{_values.Count} values, times {_times}, reminded {string.Join(' ', _reminded)}";
}

/// <summary>An <see cref="IListMachine"/> with typed commands and state. Every seventh value sets a timer.</summary>
internal sealed class TypedListMachine(int node, EntryLedger ledger)
    : RaftStateMachine<ListState, ListCommand, long>(new(), JsonSerializerOptions.Default), IListMachine
{
    private readonly List<(EntryId Id, ListCommand Command, long Result, int Restores)> _applied = [];
    private ListState? _latestState;
    private int _restores;

    public IReadOnlyList<long> Values => State.Values();

    // A restore replaces the state.
    public int Restores => _restores += Interlocked.Exchange(ref _latestState, State) == State ? 0 : 1;

    /// <summary>The number of commands that this instance has applied.</summary>
    public int AppliedCount => _applied.Count;

    public Task<long> AppendAsync(
        RaftNode<long> own, long value, int length, Guid? token, CancellationToken cancellation)
    {
        ListCommand.Append command = new(value, new string(PaddingOf(value), Math.Max(0, length - 100)));
        return token is { } given ? ProposeAsync(command, given, cancellation) : ProposeAsync(command, cancellation);
    }

    /// <summary>Checks the final state: it equals another node's, and every timer has fired once.</summary>
    public void Verify(TypedListMachine other)
    {
        Rule.Holds(State.Describe() == other.State.Describe(),
            $"n{node} ends with {State.Describe()}, and another node with {other.State.Describe()}");
        Rule.Holds(State.Reminded().Order().SequenceEqual(Values.Where(HasTimer).Order()),
            $"on n{node}, a timer has not fired exactly once");
    }

    /// <summary>Checks that a watch has seen all that was applied until a snapshot replaced the state.</summary>
    /// <param name="watched">The commands of a watch that began at the start.</param>
    /// <param name="restoresAtStart">The value of <see cref="Restores"/> at that time.</param>
    /// <param name="whileRunning">The value of <see cref="AppliedCount"/> when the node's end closed the watch.</param>
    public void VerifyWatch(List<AppliedCommand<ListCommand, long>> watched, int restoresAtStart, int whileRunning)
    {
        var expected = _applied.Take(Math.Max(whileRunning, watched.Count))
            .Where(applied => applied.Restores == restoresAtStart).Select(applied => (
                applied.Id, applied.Command, applied.Result,
                Timer: applied.Command is ListCommand.Remind ? $"{applied.Command.Value}" : null));
        Rule.Holds(watched.Select(seen => (seen.Id, seen.Command, seen.Result, seen.Timer)).SequenceEqual(expected),
            $"the watch of n{node} differs from what it has applied");
    }

    protected override long Apply(ListCommand command)
    {
        if (command is ListCommand.Remind(long value, long due))
        {
            Rule.Holds(Entry.Time >= due, $"the timer of {value} fires {due - Entry.Time} ms early");
            ledger.Apply(node, Entry, -value);
            State.Remind(value);
        }
        else
        {
            ledger.Apply(node, Entry, command.Value);
            Rule.Holds(!((ListCommand.Append)command).Padding.ContainsAnyExcept(PaddingOf(command.Value)),
                $"the command of {command.Value} has changed");
            ListMachine.ThrowIfRefused(command.Value, Values.Count);
            State.Append(command.Value, Entry.Time);
            ledger.Append(node, Entry.Id, command.Value, Values.Count);
            if (HasTimer(command.Value))
            {
                long delay = command.Value % 5 * 200;
                SetTimer(
                    $"{command.Value}", TimeSpan.FromMilliseconds(delay),
                    new ListCommand.Remind(command.Value, Entry.Time + delay));
            }
        }

        _applied.Add((Entry.Id, command, Values.Count, Restores));
        return Values.Count;
    }

    protected override bool IsRefusal(Exception exception) => exception is ArgumentException;

    private static char PaddingOf(long value) => (char)('a' + (value % 26));

    private static bool HasTimer(long value) => value % 7 == 0;
}
