using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Passes a committed entry to the state machine, unless it is no command, is skipped, or has been applied already.
/// Then answers the waiter. Runs on the apply loop.
/// </summary>
/// <param name="loop">Keeps the applied index, and the application version by whose rules entries are applied.</param>
/// <param name="machine">The program's state machine.</param>
/// <param name="durable">Null unless the state machine keeps its state in a database of its own.</param>
/// <param name="results">The results by idempotency token, so that a retry gets the first result.</param>
/// <param name="watchers">The subscribers to applied entries.</param>
/// <param name="observer">Sees each command that the state machine has got, and whether it was refused.</param>
/// <param name="logger">Reports skipped entries.</param>
internal sealed class EntryApplier<TResult>(
    StateMachineLoop<TResult> loop, IStateMachine<TResult> machine, DurableState<TResult>? durable,
    TokenResults<TResult> results, Watchers<TResult> watchers, Action<LogEntry, bool>? observer, ILogger logger)
{
    // Null unless the machine is typed, so that the library serializes its commands and state.
    private readonly INodeBound<TResult>? _typed = machine as INodeBound<TResult>;

    /// <summary>Throws if a replay refuses other entries than the first run did. Null with a database.</summary>
    public RefusalRecord? Refusals { get; set; }

    public void Apply(in LogEntry entry, Request<TResult>? waiter)
    {
        bool isInDatabase = durable?.Holds(entry.Id) == true;
        if (entry.Type == EntryType.Application && TokenEntry.VersionOf(entry.Payload.Span) is { } version)
        {
            // This entry is the library's, not a command. Raise ignores it unless it exceeds the active application
            // version, so it is harmless if the database already holds the entry.
            loop.Version.Raise(version, entry.Id);
            loop.MarkApplied(entry);
        }
        else if (isInDatabase)
        {
            if (entry.Type == EntryType.Application && !loop.IsSkippedByOperator(entry.Index))
                durable!.RestoreResult(entry, results);

            loop.MarkApplied(entry);
        }
        else if (entry.Type != EntryType.Application)
        {
            loop.MarkApplied(entry);
        }
        else if (loop.IsSkippedByOperator(entry.Index))
        {
            Skip(entry, waiter);
        }
        else
        {
            ApplyCommand(entry, waiter);
        }
    }

    private void Skip(in LogEntry entry, Request<TResult>? waiter)
    {
        logger.LogWarning("Entry {Entry} is skipped", entry.Id);
        _typed?.OnSkipped(entry);
        Refusals?.OnSkipped(entry.Index);
        loop.MarkApplied(entry);
        waiter?.AnswerUnknown();
    }

    private void ApplyCommand(in LogEntry entry, Request<TResult>? waiter)
    {
        loop.Version.EnsureNotRetired(entry.Index); // throws if this build has dropped the active version's code
        try
        {
            ApplyOnce(entry, waiter);
        }
        catch (LostResultException exception)
        {
            // The entry is a retry whose first result is not available. Only its caller fails.
            loop.MarkApplied(entry);
            waiter?.Fail(exception);
        }
        catch (Exception exception)
        {
            throw new RaftEntryFailedException(entry.Index, exception);
        }
    }

    /// <summary>
    /// Passes an entry to the state machine. If the state machine throws an exception that it declares to be a refusal
    /// of the command, only the request fails. Any other exception stops the node.
    /// </summary>
    private void ApplyOnce(in LogEntry entry, Request<TResult>? waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        TResult? result;
        bool hasToken = TokenEntry.TryRead(entry.Payload, out Guid token, out ReadOnlyMemory<byte> payload);
        if (hasToken && results.Find(token, entry.Time) is { } first)
        {
            bool isOther = waiter is not null && first.Command.DiffersFrom(results.FingerprintOf(payload));
            AnswerRetry(entry, first, waiter, isOther ? first.ToExceptionForOther(token) : null);
            return;
        }

        Fingerprint command = hasToken ? results.FingerprintOf(payload) : default;
        LogEntry unwrapped = entry with { Payload = payload };
        try
        {
            result = machine.Apply(unwrapped);
        }
        catch (Exception exception) when (machine.IsRefusal(exception))
        {
            observer?.Invoke(unwrapped, true);
            Refusals?.OnRefused(entry.Index, exception, loop.MaySaveRefusals);
            if (hasToken)
            {
                bool isRemembered = TokenEntry.RemembersRefusal(entry.Payload.Span);
                Remember(entry, token, command, isRemembered ? TokenOutcome.Of(exception) : null);
            }

            loop.MarkApplied(entry);
            waiter?.Fail(exception);
            return;
        }

        observer?.Invoke(unwrapped, false);
        Refusals?.OnAccepted(entry.Index);
        if (hasToken)
            Remember(entry, token, command, results.Encode(result));

        loop.MarkApplied(entry);
        if (watchers.Count > 0)
            watchers.Publish(unwrapped, Detach(result), _typed?.Fired); // the timer that the entry has fired, if any

        waiter?.Complete(Detach(result));
    }

    // misuse is the caller's answer if the entry has another command than the first one with its token.
    private void AnswerRetry(in LogEntry entry, TokenOutcome first, Request<TResult>? waiter, Exception? misuse)
    {
        if (first.IsRefusal)
        {
            // If an operator later skips the first attempt, the retry reaches Apply, and must still be refused.
            Exception refusal = first.ToException();
            Refusals?.OnRefused(entry.Index, refusal, loop.MaySaveRefusals);
            loop.MarkApplied(entry);
            waiter?.Fail(misuse ?? refusal);
            return;
        }

        if (misuse is not null)
        {
            loop.MarkApplied(entry);
            waiter?.Fail(misuse);
            return;
        }

        TResult? result = results.Decode(first);
        loop.MarkApplied(entry);
        waiter?.Complete(result!);
    }

    /// <summary>Stores what a retry gets. Null makes the retry a new attempt.</summary>
    private void Remember(in LogEntry entry, Guid token, Fingerprint command, TokenOutcome? outcome)
    {
        if (outcome is { } known)
            results.Add(token, entry.Time, known with { Command = command });

        durable?.AddResult(entry.Index, outcome);
    }

    // Returns the result in a form that shares nothing mutable with a typed state.
    private TResult Detach(TResult result) => _typed is null ? result : _typed.Detach(result);
}
