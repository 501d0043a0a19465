using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// WAIT and WAITAOF. A write is acknowledged once a majority has it on disk. These commands wait until more replicas
/// have everything that had been applied at the time of the call. They count the replicas that INFO replication lists:
/// the other Raft members, including learners, and external replicas (Redis servers that replicate from this node).
/// </summary>
internal static class WaitCommands
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("wait", 3, CommandFlags.Blocking, AclCategories.Connection, Wait)
        {
            InTransaction = WaitInTransaction,
            InScriptsSince = GroupVersion.Streams,
        },
        new LocalCommand("waitaof", 4, CommandFlags.Blocking, AclCategories.Connection, Wait)
        {
            InTransaction = WaitInTransaction,
            InScriptsSince = GroupVersion.Streams,
        },
    ];

    /// <summary>
    /// CLIENT UNBLOCK: ends a client's WAIT. Returns false if the client has no WAIT. Apply thread only.
    /// </summary>
    public static bool End(RequestStream client, UnblockReason reason)
    {
        // The WAIT may still be queued behind earlier writes. Create its unblock signal now, so that the WAIT ends as
        // soon as it starts.
        if (client.Wait is null
            && client.Newest is { State: RequestState.Ready, Command: { } command }
            && Rows.Contains(command))
        {
            client.Wait = new TaskCompletionSource<UnblockReason>();
        }

        return client.Wait?.TrySetResult(reason) == true;
    }

    /// <summary>Returns true if the reply has been written, or false if it follows asynchronously.</summary>
    private static bool Wait(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (TryParse(client, args, reply, out WaitCondition wanted))
            return Begin(client, wanted, reply);

        client.Requests.Wait = null;
        return true;
    }

    /// <summary>Inside MULTI the command replies immediately.</summary>
    private static bool WaitInTransaction(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (TryParse(client, args, reply, out WaitCondition wanted))
            wanted.Reply(reply, Count(client, wanted));

        return true;
    }

    private static bool Begin(ClientConnection client, WaitCondition wanted, RespWriter reply)
    {
        (bool IsLocal, int Others) has = Count(client, wanted);
        if (wanted.IsMetBy(has))
        {
            client.Requests.Wait = null;
            wanted.Reply(reply, has);
            return true;
        }

        client.Services.ExternalReplication?.RequestAcknowledgements();
        _ = WaitAsync(client, wanted, client.Requests.Wait ??= new TaskCompletionSource<UnblockReason>());
        return false;
    }

    private static async Task WaitAsync(ClientConnection client, WaitCondition wanted,
        TaskCompletionSource<UnblockReason> unblocked)
    {
        (bool IsLocal, int Others) has;
        do
        {
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            has = Count(client, wanted);
        }
        while (!wanted.IsMetBy(has) && Platform.TickCount < wanted.Deadline && !client.Requests.HasInputEnded
            && !unblocked.Task.IsCompleted);
        client.Requests.Wait = null;
        // TrySetCanceled fails if CLIENT UNBLOCK has already ended the wait. If that CLIENT UNBLOCK had the ERROR
        // option, the WAIT replies with an error.
        bool fails = !unblocked.TrySetCanceled() && await unblocked.Task.ConfigureAwait(false) == UnblockReason.Error;
        client.Services.Host.ApplyLoop.Complete(client.Requests, reply =>
        {
            if (fails)
                reply.Error(Errors.Unblocked);
            else
                wanted.Reply(reply, has);
        });
    }

    /// <summary>Whether this node has the awaited entry on disk, and how many replicas have it.</summary>
    private static (bool IsLocal, int Others) Count(ClientConnection client, WaitCondition wanted)
    {
        (bool isLocal, int others) = client.Services.Host.Consensus.CountCopies(wanted.Index);
        int external =
            client.Services.ExternalReplication?.CountAcknowledged(wanted.Offset, wanted.Arguments.IsAof) ?? 0;
        return (isLocal, others + external);
    }

    private static bool TryParse(ClientConnection client, CommandArgs args, RespWriter reply, out WaitCondition wanted)
    {
        IServerHost host = client.Services.Host;
        wanted = default;
        if (!host.ForwardsRequests && host.Consensus.RefusalUnlessLeader() is { } refusal)
        {
            reply.Raw(refusal);
            return false;
        }

        long now = Platform.UtcNow.ToUnixTimeMilliseconds();
        if (!WaitArguments.TryParse(args, now, reply, out WaitArguments arguments))
            return false;

        long deadline = arguments.Timeout == 0 ? long.MaxValue
            : Platform.TickCount + Math.Min(arguments.Timeout, long.MaxValue / 2);
        long offset = client.Services.ExternalReplication?.Offsets?.Last ?? 0;
        wanted = new WaitCondition(arguments, deadline, host.ApplyLoop.AppliedIndex, offset);
        return true;
    }

    /// <summary>
    /// The condition to wait for. A Raft member counts once it has the log entry at Index on disk. An external replica
    /// counts once it has acknowledged the replication offset Offset.
    /// </summary>
    private readonly record struct WaitCondition(WaitArguments Arguments, long Deadline, long Index, long Offset)
    {
        public bool IsMetBy((bool IsLocal, int Others) has) =>
            has.Others >= Arguments.Replicas && (Arguments.Local == 0 || has.IsLocal);

        public void Reply(RespWriter reply, (bool IsLocal, int Others) has) =>
            Arguments.Reply(reply, has.IsLocal, has.Others);
    }
}
