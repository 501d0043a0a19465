using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// WAIT and WAITAOF. A write is acknowledged once a majority has it on disk. These commands wait until more replicas
/// have everything that had been applied at the time of the call. They count the replicas that INFO replication lists:
/// the other Raft members, including learners, and external replicas (Redis servers that replicate from this node).
/// </summary>
/// <remarks>
/// No node is known to have a write whose outcome is unknown, and waiting cannot change that. So until the client's
/// next acknowledged write, both commands count no copies, and reply at once.
/// </remarks>
internal sealed class WaitCommands(IGroupView group, ServerApplyLoop applyLoop, ModuleHooks hooks)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<WaitCommands>("wait", 3, CommandFlags.Blocking, AclCategories.Connection, self => self.Wait)
        {
            Role = LocalRole.Wait,
            AllowsPipeliningIf = self => self.IsMetByCommit,
            InTransaction = self => self.WaitInTransaction,
            InScriptsSince = GroupVersion.BlockingInScripts,
        },
        new LocalCommand<WaitCommands>("waitaof", 4, CommandFlags.Blocking, AclCategories.Connection, self => self.Wait)
        {
            Role = LocalRole.Wait,
            AllowsPipeliningIf = self => self.IsMetByCommit,
            InTransaction = self => self.WaitInTransaction,
            InScriptsSince = GroupVersion.BlockingInScripts,
        },
    ];

    /// <summary>
    /// How many other members have every committed entry: one fewer than a majority, which may include this node.
    /// </summary>
    /// <remarks>
    /// It is rounded down, because an entry may have been committed by a configuration with one voter fewer. Of four
    /// voters, two may have committed it before the fourth was added.
    /// </remarks>
    private int ProvenReplicas => (group.VoterCount - 1) / 2;

    /// <summary>
    /// CLIENT UNBLOCK: ends a client's WAIT. Returns false if the client has no WAIT. Apply thread only.
    /// </summary>
    public static bool End(RequestQueue client, UnblockReason reason)
    {
        Affinity.Require(ThreadRole.Apply);

        // The WAIT may still be queued behind earlier writes. Create its unblock signal now, so that the WAIT ends as
        // soon as it starts.
        if (client.Blocking.Wait is null
            && client.Newest is { State: RequestState.Ready, IsFollowedByDrain: true, Command: { } command }
            && Rows.Contains(command))
        {
            client.Blocking.Wait = new TaskCompletionSource<UnblockReason>();
        }

        return client.Blocking.Wait?.TrySetResult(reason) == true;
    }

    /// <summary>
    /// Whether the commit of the earlier writes satisfies a call. It never proves the local copy of WAITAOF, because
    /// the other voters may commit an entry first.
    /// </summary>
    private bool IsMetByCommit(CommandArgs args)
    {
        bool wantsLocalCopy = args.Count == 4 && !args.Is(1, "0"u8); // WAITAOF numlocal numreplicas timeout
        return !wantsLocalCopy && Numbers.TryParseInteger(args[^2], out long replicas) && replicas <= ProvenReplicas;
    }

    /// <summary>
    /// Handles both commands. End may already have created the client's unblock signal (Blocking.Wait), so every way of
    /// finishing a call that may wait clears it.
    /// </summary>
    private LocalResult Wait(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!client.Requests.Head!.IsFollowedByDrain)
        {
            AnswerMetByCommit(client, args, reply);
            return LocalResult.Replied;
        }

        if (TryAccept(client, args, reply, out WaitCondition wanted))
            return Begin(client, wanted, reply);

        client.Requests.Blocking.Wait = null;
        return LocalResult.Replied;
    }

    /// <summary>Answers a call that IsMetByCommit has selected. Writes may follow it, so it cannot wait.</summary>
    private void AnswerMetByCommit(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryAccept(client, args, reply, out WaitCondition wanted))
            return;

        // If a voter has been removed since the call arrived, ProvenReplicas is lower, but the call's proof stands.
        int provenOnArrival = (int)Math.Clamp(wanted.Arguments.Replicas, 0, group.VoterCount / 2);
        Copies copies = CountCopies(wanted);
        wanted.Reply(reply, copies with { Others = Math.Max(copies.Others, provenOnArrival) });
    }

    /// <summary>Inside MULTI the command replies immediately.</summary>
    private void WaitInTransaction(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (TryAccept(client, args, reply, out WaitCondition wanted))
            wanted.Reply(reply, CountCopies(wanted));
    }

    private LocalResult Begin(ClientConnection client, WaitCondition wanted, RespWriter reply)
    {
        Copies copies = CountCopies(wanted);
        if (wanted.IsMetBy(copies))
        {
            client.Requests.Blocking.Wait = null;
            wanted.Reply(reply, copies);
            return LocalResult.Replied;
        }

        hooks.ExternalReplication?.RequestAcknowledgements();
        TaskCompletionSource<UnblockReason> unblocked = client.Requests.Blocking.Wait ??= new();
        client.Counted.SetWaiting(true);
        _ = WaitAsync(client, wanted, unblocked);
        return LocalResult.Deferred;
    }

    private async Task WaitAsync(ClientConnection client, WaitCondition wanted,
        TaskCompletionSource<UnblockReason> unblocked)
    {
        Copies copies;
        do
        {
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            copies = CountCopies(wanted);
        }
        while (!wanted.IsMetOrTimedOut(copies) && !client.Lifecycle.IsGone && !unblocked.Task.IsCompleted);
        client.Requests.Blocking.Wait = null;
        client.Counted.SetWaiting(false);
        // TrySetCanceled fails if CLIENT UNBLOCK has already ended the wait. If that CLIENT UNBLOCK had the ERROR
        // option, the WAIT replies with an error.
        bool wasUnblocked = !unblocked.TrySetCanceled();
        bool fails = wasUnblocked && await unblocked.Task.ConfigureAwait(false) == UnblockReason.Error;
        bool hasClientLeft = !wanted.IsMetOrTimedOut(copies) && !wasUnblocked;
        client.Complete(reply =>
        {
            // As in Redis, a client that leaves while it waits gets no reply, and its later requests do not run.
            if (hasClientLeft)
                client.Lifecycle.CloseIfGone();
            else if (fails)
                reply.Error(ProxyProtocol.Unblocked);
            else
                wanted.Reply(reply, copies);
        });
    }

    private Copies CountCopies(WaitCondition wanted)
    {
        (bool isLocal, int others) = group.CountCopies(wanted.Index);
        int external = hooks.ExternalReplication?.CountAcknowledged(wanted.Offset, wanted.Arguments.IsAof) ?? 0;
        return new Copies(isLocal, Math.Max(others, ProvenReplicas) + external);
    }

    /// <summary>Returns false if it has replied, with an error or because a write is in doubt.</summary>
    private bool TryAccept(ClientConnection client, CommandArgs args, RespWriter reply, out WaitCondition wanted)
    {
        wanted = default;
        if (group.RefusalFor(Need.LeaderOrForwarding) is { } refusal)
        {
            reply.Raw(refusal);
            return false;
        }

        long now = Platform.UnixMilliseconds;
        if (!WaitArguments.TryParse(args, now, reply, out WaitArguments arguments))
            return false;

        if (client.Requests.HasWriteInDoubt)
        {
            arguments.Reply(reply, isLocal: false, 0);
            return false;
        }

        // A timeout of 0 waits for ever. Any other is capped, so that the sum does not overflow.
        long deadline = arguments.Timeout == 0 ? long.MaxValue
            : Platform.TickCount + Math.Min(arguments.Timeout, long.MaxValue / 2);
        long offset = hooks.ExternalReplication?.Offsets?.Last ?? 0;
        wanted = new WaitCondition(arguments, deadline, applyLoop.AppliedIndex, offset);
        return true;
    }

    /// <summary>Whether this node has the awaited entry on disk, and how many replicas have it.</summary>
    private readonly record struct Copies(bool IsLocal, int Others);

    /// <summary>
    /// The condition to wait for. A Raft member counts once it has the log entry at Index on disk. An external replica
    /// counts once it has acknowledged the replication offset Offset.
    /// </summary>
    private readonly record struct WaitCondition(WaitArguments Arguments, long Deadline, long Index, long Offset)
    {
        public bool IsMetBy(Copies copies) =>
            copies.Others >= Arguments.Replicas && (Arguments.Local == 0 || copies.IsLocal);

        public bool IsMetOrTimedOut(Copies copies) => IsMetBy(copies) || Platform.TickCount >= Deadline;

        public void Reply(RespWriter reply, Copies copies) =>
            Arguments.Reply(reply, copies.IsLocal, copies.Others);
    }
}
