using Raft.Core;

namespace Raft.Storage;

/// <summary>An entry that a node has applied.</summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
/// <param name="Entry">The payload, with its index, term and time.</param>
/// <param name="Result">The state machine's result.</param>
public readonly record struct AppliedEntry<TResult>(LogEntry Entry, TResult Result);
