using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>
/// Decides whether a transaction with WATCH must abort, in a Raft group that still has members of release 0.2.0. Those
/// members cannot decide this when they apply the entry (<see cref="ReplicatedWatches"/>), so the leader decides before
/// it appends the entry. The leader cannot know what earlier, unapplied entries will do. It therefore aborts the
/// transaction if any of them might change a watched key. Called under the consensus lock.
/// </summary>
internal sealed class LegacyWatchCheck(ServerApplyLoop applyLoop, CommandTable table)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _keys = [];

    /// <summary>Whether the keys that a client of the leader watches are certainly unchanged.</summary>
    /// <remarks>
    /// The applied index is read before the watch set, so that no change is missed: every change up to that index has
    /// already marked the watch set, and later changes are found in the log.
    /// </remarks>
    public bool AreUnchanged(WatchSet watches, RaftServer server, RaftLog log) =>
        IsUntouched(watches, applyLoop.AppliedIndex, applyLoop.BlockedMoveCount > 0, log)
            && !watches.AbortsExec && watches.EarliestExpiry >= server.NextEntryTime;

    /// <summary>Whether the keys that a client of a follower watches are certainly unchanged.</summary>
    public bool AreUnchanged(WatchCondition condition, RaftServer server, RaftLog log) =>
        condition.AppliedIndex >= log.Base.Index && condition.Watches.EarliestExpiry >= server.NextEntryTime
            && IsUntouched(
                condition.Watches, condition.AppliedIndex,
                condition.HasBlockedMoves || applyLoop.BlockedMoveCount > 0, log);

    /// <summary>
    /// What a follower forwards with the transaction for the leader to check: the watched keys, and the index up to
    /// which they are unchanged. Null if a watched key has changed already.
    /// </summary>
    public WatchCondition? ConditionOf(WatchSet watches)
    {
        Affinity.Require(ThreadRole.Consensus);
        WatchCondition condition = new(applyLoop.AppliedIndex, applyLoop.BlockedMoveCount > 0, watches);
        return watches.AbortsExec ? null : condition;
    }

    /// <summary>Returns true if the entries after an index certainly leave the watched keys unchanged.</summary>
    /// <param name="watches">The watched keys.</param>
    /// <param name="applied">The index up to which the watched keys are known to be unchanged.</param>
    /// <param name="hasBlockedMoves">
    /// Whether a blocked command has a destination key, as BLMOVE does. Any entry could wake that command, which would
    /// then write a key that does not appear in the entry.
    /// </param>
    /// <param name="log">The leader's log.</param>
    private bool IsUntouched(WatchSet watches, long applied, bool hasBlockedMoves, RaftLog log)
    {
        long index = applied + 1;
        while (index <= log.Last.Index)
        {
            ReadOnlySpan<LogEntry> entries = log.SliceIfIntact(index, int.MaxValue, long.MaxValue).Span;
            if (entries.IsEmpty)
                return false; // a damaged entry may have changed any key

            foreach (ref readonly LogEntry entry in entries)
            {
                if (entry.Type == EntryType.Application
                    && (hasBlockedMoves || MayChange(watches, entry.Payload.Span)))
                {
                    return false;
                }

                index++;
            }
        }

        return true;
    }

    private bool MayChange(WatchSet watches, ReadOnlySpan<byte> payload)
    {
        payload = ProposalIdPayload.Header.Unwrap(payload);
        Envelope envelope = new(payload);
        int? database = envelope.Database;
        payload = envelope.Request;
        switch (payload[0])
        {
            case EntryPayload.Tick or EntryPayload.Unblock or EntryPayload.ScriptAnswer or EntryPayload.SessionEnded:
                return false; // these can at most expire keys, which AreUnchanged checks through EarliestExpiry
            case EntryPayload.Command:
                return MayCommandChange(watches, payload, ref database, out _);
            case EntryPayload.Transaction:
                ReadOnlySpan<byte> frames = payload[TransactionPayload.Read(payload).FramesAt..];
                while (!frames.IsEmpty)
                {
                    if (MayCommandChange(watches, frames, ref database, out int length))
                        return true;

                    frames = frames[length..];
                }

                return false;
            default:
                return true;
        }
    }

    private bool MayCommandChange(WatchSet watches, ReadOnlySpan<byte> frames, ref int? database, out int length)
    {
        _parser.Parse(frames, out length);
        CommandArgs args = _parser.Args(frames[..length]);
        Command? command = table.Lookup(args);

        // Look at the command inside "RAFT.ONCE token command ...".
        if (OnceCommand.WrapsCommand(command, args))
        {
            args = OnceCommand.Unwrap(command, args);
            command = table.Lookup(args);
        }

        // SELECT may fail, so later commands can run in any database.
        if (command?.Has(CommandTraits.SelectsDatabase) == true)
            database = null;

        if (command is null || !command.EntersLog)
            return false;

        _keys.Clear();
        if (command.Has(CommandTraits.EmptiesAll) || (command.Has(CommandTraits.EmptiesDatabase) && database is null))
            return watches.Databases.Any(static keys => keys.AnyExisted);

        if (command.Has(CommandTraits.EmptiesDatabase))
            return watches.GetKeys(database!.Value) is { AnyExisted: true };

        if (command.ReachesOtherDatabaseIf?.Invoke(args) == true)
            return true;

        if ((command.Categories & AclCategories.Scripting) != 0 || !KeyFinder.TryFind(command, args, _keys))
            return true; // a script may change keys it does not name

        foreach (WatchedKeys watched in watches.Databases)
        {
            if ((database is not { } number || watched == watches.GetKeys(number)) && WritesAny(watched, args))
                return true;
        }

        return false;
    }

    private bool WritesAny(WatchedKeys watched, CommandArgs args)
    {
        foreach (KeyPosition key in _keys)
        {
            if ((key.Flags & KeyFlags.ReadOnly) == 0 && watched.Keys.Contains(args[key.Position]))
                return true;
        }

        return false;
    }
}
