namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Decides which requests of one connection may be in flight together. Many callers may share the connection, so a
/// request waits for an earlier one's reply only if that reply can change its meaning. Network thread only.
/// </summary>
/// <remarks>
/// A committed entry cannot wait, so no write may follow a request whose reply can come after that entry. A read can,
/// because it runs only when all earlier requests are answered.
/// <code>
/// unanswered request                          what waits                 because it may
/// a local command without AllowsPipelining    everything                 change the client, or defer its reply
/// a WAIT that a commit does not satisfy       everything                 defer its reply
/// a change of users                           everything                 change permissions
/// a change of metadata, with several groups   everything                 wait for the other groups
/// SCRIPT FLUSH                                everything                 make an EVAL that reads need an entry
/// a transaction with one of these or SELECT   everything                 do the same
/// a blocking command                          everything                 block
/// a change of subscriptions                   all but more of them       begin or end the subscribed mode
/// WATCH                                       its EXEC                   fail, or add keys to that entry
/// an EXEC that writes and has watched keys    writes                     need a second entry
/// an FCALL that starts as a read              writes                     turn out to write
/// </code>
/// The <see cref="IConnectionRoute"/> adds the waits for requests that another shard group may answer.
/// </remarks>
internal readonly struct PipeliningRules(PipelineContext node, ClientConnection client)
{
    /// <summary>Whether requests may be staged after a call that does not block, before it is answered.</summary>
    public bool AllowsPipelining(Command command, CommandArgs args) => command switch
    {
        LocalCommand { Role: LocalRole.SlotQuery } => node.Hooks.Router is not { MayDeferSlotQueries: true },
        LocalCommand local => local.AllowsPipelining || node.Handlers.AllowsPipelining(command, args),
        { IsForAllGroups: true } => !command.Has(CommandFlags.Admin) && node.Hooks.Topology is null,
        _ => !command.Has(CommandTraits.FlushesScripts),
    };

    /// <summary>
    /// The same for the EXEC of a transaction with this command. There, SELECT cannot take effect on arrival, because
    /// the transaction may abort, and WAIT never waits.
    /// </summary>
    public bool AllowsPipeliningInTransaction(Command command, CommandArgs args) =>
        command is LocalCommand { Role: LocalRole.Wait }
        || (AllowsPipelining(command, args) && !command.RunsOnReceipt && !command.Has(CommandFlags.Admin));

    /// <summary>
    /// Whether a local command that needs a barrier may wait for its batch's read index, and so hold up no later
    /// request. That wait outlasts an election, so it is only for a command that follows a read or a write anyway, and
    /// for a TIME that begins a pipeline, because applications send it among their writes.
    /// </summary>
    public bool MayShareReadIndex(Command command, CommandArgs args, bool hasLaterInput)
    {
        if (command is not LocalCommand local || !AllowsPipelining(command, args))
            return false;
        if (!client.Info.Logins.IsLoggedIn)
            return false;

        // Only a barrier ends the replay early, and fetches other nodes' invalidations.
        if (node.Group.IsReplayingLog || client.FetchInvalidationsAsync is not null)
            return false;

        if (local.Role == LocalRole.Time && hasLaterInput)
            return true;

        return client.Requests.HasReadOrWrite(client.Requests.LastAnswered + 1, client.Requests.LastStaged);
    }

    /// <summary>Whether a request needs no log entry, so that it may be staged while writes are held back.</summary>
    public bool IsKnownNotToWrite(Command? command, CommandArgs args)
    {
        if (command is null || !command.Accepts(args.Count))
            return true; // it gets an error

        TransactionQueue queue = client.Transaction;
        if (command.Has(CommandTraits.EndsTransaction))
            return !queue.HasWrite && !queue.NeedsDrain;
        if (command is LocalCommand)
            return AllowsPipelining(command, args);
        if (queue.IsOpen)
            return true; // it is only queued
        if (command is ScriptCommand script)
            return node.Engine.IsRead(script, args);
        return !command.EntersLog && !command.MayWait(args);
    }
}
