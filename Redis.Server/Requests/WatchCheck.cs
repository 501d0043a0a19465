using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Decides about the transactions with WATCH that <see cref="ReplicatedWatches"/> does not: those that only read, those
/// that are passed on to another group, and those of a group that still has members of release 0.2.0. In such a group
/// the leader decides before it proposes, and counts any entry that might change a watched key as a change.
/// </summary>
internal sealed class WatchCheck(Application application, CommandTable table)
{
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _keys = [];

    /// <summary>
    /// Of a transaction that writes, right before it is proposed. What the entries before it will do that are not
    /// applied yet is not known: the keys they name decide. Under the consensus lock, on the leader.
    /// </summary>
    // The order counts: what is applied after this index is looked at in the log, what was before has left its mark.
    public bool IsClean(WatchSet watches, RaftServer server, RaftLog log) =>
        IsUntouched(watches, application.AppliedIndex, application.Movers > 0, log)
            && !watches.AbortsExec && watches.EarliestExpiry >= server.NextEntryTime;

    /// <summary>The same of what another node's client watches.</summary>
    public bool IsClean(WatchCondition condition, RaftServer server, RaftLog log) =>
        condition.Applied >= log.Base.Index && condition.Watches.EarliestExpiry >= server.NextEntryTime
            && IsUntouched(condition.Watches, condition.Applied, condition.Moves || application.Movers > 0, log);

    /// <summary>
    /// What a leader needs to know to decide for a client of this node; null: something has changed.
    /// </summary>
    public WatchCondition? ConditionOf(WatchSet watches)
    {
        WatchCondition condition = new(application.AppliedIndex, application.Movers > 0, watches);
        return watches.AbortsExec ? null : condition;
    }

    /// <param name="watches">The keys.</param>
    /// <param name="applied">What was applied when they were as they had been.</param>
    /// <param name="moves">Whether commands wait that will change keys which no entry names.</param>
    /// <param name="log">The entries since.</param>
    private bool IsUntouched(WatchSet watches, long applied, bool moves, RaftLog log)
    {
        long index = applied + 1;
        while (index <= log.Last.Index)
        {
            foreach (ref readonly LogEntry entry in log.Slice(index, int.MaxValue, long.MaxValue).Span)
            {
                if (entry.Type == EntryType.Application && (moves || MayChange(watches, entry.Payload.Span)))
                    return false;

                index++;
            }
        }

        return true;
    }

    private bool MayChange(WatchSet watches, ReadOnlySpan<byte> payload)
    {
        payload = NamedPayload.Names.Unwrap(payload);
        Envelope envelope = new(payload);
        int database = envelope.Database;
        payload = envelope.Request;
        switch (payload[0])
        {
            case EntryPayload.Tick or EntryPayload.Unblock or EntryPayload.ScriptAnswer or EntryPayload.RunOver:
                return false; // expiry is judged by the time of the transaction's own entry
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

    private bool MayCommandChange(WatchSet watches, ReadOnlySpan<byte> frames, ref int database, out int length)
    {
        _parser.Parse(frames, out length);
        CommandArgs args = _parser.Args(frames[..length]);
        Command? command = table.Named(args);
        if (OnceCommand.Carries(command, args))
        {
            args = OnceCommand.Proper(command, args);
            command = table.Named(args);
        }

        if (command?.Has(CommandTraits.Selects) == true)
            database = Numbers.TryParseInteger(args[1], out long number) ? (int)number : database;

        if (command is null || !command.EntersLog)
            return false;

        _keys.Clear();
        if (command.Has(CommandTraits.EmptiesAll))
            return watches.Databases.Any(static keys => keys.SawAny);

        if (command.Has(CommandTraits.EmptiesDatabase))
            return watches.In(database) is { SawAny: true };

        if (command.ReachesOtherDatabaseIf?.Invoke(args) == true)
            return true;

        if ((command.Categories & AclCategories.Scripting) != 0 || !KeyFinder.TryFind(command, args, _keys))
            return true; // a script may change keys it does not name

        if (watches.In(database) is not { } watched)
            return false;

        foreach (KeyPosition key in _keys)
        {
            if ((key.Flags & KeyFlags.ReadOnly) == 0 && watched.Keys.Contains(args[key.Position]))
                return true;
        }

        return false;
    }
}
