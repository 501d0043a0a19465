using System.Text;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// MULTI, EXEC, DISCARD, WATCH and UNWATCH. They take effect as soon as they are parsed, because they decide what the
/// requests pipelined after them mean.
/// </summary>
internal sealed class TransactionControl(PipelineContext node, ClientConnection client, RequestPipeline pipeline)
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale |
        CommandFlags.AllowBusy | CommandFlags.NoBarrier;

    private static readonly byte[] Ok = "+OK\r\n"u8.ToArray();
    private static readonly byte[] EmptyArray = "*0\r\n"u8.ToArray();
    private static readonly byte[] Nested = "-ERR MULTI calls can not be nested\r\n"u8.ToArray();
    private static readonly byte[] WatchInside = "-ERR WATCH inside MULTI is not allowed\r\n"u8.ToArray();
    private static readonly byte[] ExecWithoutMulti = "-ERR EXEC without MULTI\r\n"u8.ToArray();
    private static readonly byte[] DiscardWithoutMulti = "-ERR DISCARD without MULTI\r\n"u8.ToArray();
    private static readonly byte[] CrossSlotError = Encoding.ASCII.GetBytes($"-{ProxyProtocol.CrossSlot}\r\n");
    private static readonly byte[] Aborted =
        Encoding.ASCII.GetBytes($"-{ProxyProtocol.Aborted}Transaction discarded because of previous errors.\r\n");

    private static readonly Command Multi = new("multi", 1, Flags | CommandFlags.Fast, AclCategories.Transaction,
        handler: null);
    private static readonly Command Exec = new("exec", -1,
        CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.SkipSlowlog
            | CommandFlags.NoMandatoryKeys,
        AclCategories.Transaction, handler: null, Keys.Unknown(KeyFlags.ReadOnly | KeyFlags.Access))
    { Traits = CommandTraits.EndsTransaction, ExtraKeyFinder = ExecConditions.TryFindKeys };
    private static readonly Command Discard = new("discard", 1, Flags | CommandFlags.Fast, AclCategories.Transaction,
        handler: null);

    // Inside MULTI, UNWATCH is queued like any other command and then does nothing, because EXEC has ended WATCH.
    private static readonly LocalCommand<object> Unwatch = new("unwatch", 1, Flags | CommandFlags.Fast,
        AclCategories.Transaction, _ => (_, _, reply) => reply.Ok())
    { AllowsPipelining = true };

    private TransactionWindow? _window;

    public static IReadOnlyList<Command> Rows { get; } = [Multi, Exec, Discard, Unwatch];

    public static bool IsExec(Command command) => command == Exec;

    /// <summary>Whether <see cref="Stage"/> handles the command.</summary>
    public static bool IsControl(Command command, TransactionQueue queue) =>
        command == Multi || command == Exec || command == Discard || command.Has(CommandTraits.Watches)
            || (command == Unwatch && !queue.IsOpen);

    public void OnDrained() => _window?.OnDrained();

    public void Stage(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        TransactionQueue queue = client.Transaction;
        if (ErrorIfMisplaced(command, queue.IsOpen) is { } error)
        {
            pipeline.Stage(RequestKind.Reply, command, error).IsFailedCall = true;
        }
        else if (command == Multi)
        {
            pipeline.Stage(RequestKind.Reply, Multi, Ok);
            queue.Open();
        }
        else if (command == Exec)
        {
            StageExec(queue, args, conditions: args.Count > 1 ? frame : default);
        }
        else if (command == Discard)
        {
            pipeline.StageEndOfWatch(RequestKind.Reply, Discard, Ok);
            CloseTransaction();
        }
        else if (command == Unwatch)
        {
            pipeline.StageEndOfWatch(RequestKind.Reply, Unwatch, Ok);
        }
        else
        {
            pipeline.StageWatch(command, frame);
        }
    }

    /// <summary>
    /// Stages an error reply. An open transaction is marked so that its EXEC fails. If the refused command is EXEC
    /// itself, the transaction ends.
    /// </summary>
    public void Refuse(Command? command, byte[] reply, Refusal? kind = null)
    {
        if (command is not null && IsExec(command))
        {
            RefuseExec(reply);
            return;
        }

        if (client.Transaction.IsOpen)
            client.Transaction.HasQueueError = true;

        pipeline.Stage(RequestKind.Reply, command, reply).Refusal = kind;
    }

    /// <summary>
    /// Ends the transaction because EXEC itself was refused, and wraps that error reply in EXECABORT.
    /// </summary>
    private void RefuseExec(ReadOnlySpan<byte> error)
    {
        // Strip the leading '-' and the trailing CR LF.
        string reason = Encoding.Latin1.GetString(error[1..^2]);
        if (reason.StartsWith("ERR ", StringComparison.Ordinal))
            reason = reason[4..];
        pipeline.StageEndOfWatch(RequestKind.Reply, Exec,
            Encoding.Latin1.GetBytes($"-{ProxyProtocol.ExecRefused}{reason}\r\n"));
        CloseTransaction();
    }

    /// <summary>
    /// The error of a command that is out of place, and so changes nothing; otherwise null. IsCrossShard means that
    /// this WATCH or EXEC goes to another shard group than the keys that are already watched.
    /// </summary>
    private byte[]? ErrorIfMisplaced(Command command, bool isInMulti) => (command.Name, isInMulti) switch
    {
        ("multi", true) => Nested,
        ("exec", false) => ExecWithoutMulti,
        ("discard", false) => DiscardWithoutMulti,
        ("watch", true) => WatchInside,
        ("watch", false) when pipeline.IsCrossShard => CrossSlotError,
        _ => null,
    };

    /// <summary>
    /// Closes the transaction. This also clears a preceding ASKING, whether or not the transaction ran.
    /// </summary>
    private void CloseTransaction()
    {
        client.IsAsking = false;
        client.Transaction.Close();
    }

    /// <summary>Stages the queued commands as one payload, or the reply that aborts them.</summary>
    /// <param name="queue">The transaction.</param>
    /// <param name="args">The EXEC request.</param>
    /// <param name="conditions">The frame of an EXEC with conditions such as IFEQ; otherwise empty.</param>
    private void StageExec(TransactionQueue queue, CommandArgs args, ReadOnlyMemory<byte> conditions)
    {
        if (queue.HasQueueError)
        {
            pipeline.StageEndOfWatch(RequestKind.Reply, Exec, Aborted).IsFailedCall = true;
        }
        else if (!conditions.IsEmpty && !AreConditionsWellFormed(args))
        {
            RefuseExec([(byte)'-', .. Errors.Syntax, .. "\r\n"u8]);
        }
        else if (OnceRules.RefusalOfExec(client) is { } refusal)
        {
            // All nodes store the reply for an idempotency token, but a queued command's reply would differ between
            // them.
            RefuseExec(refusal);
        }
        else if (pipeline.IsCrossShard)
        {
            pipeline.StageEndOfWatch(RequestKind.Reply, Exec, CrossSlotError).IsFailedCall = true;
        }
        else if (queue.Frames.Count == 0 && client.Requests.Watches is null && conditions.IsEmpty)
        {
            pipeline.Stage(RequestKind.Reply, Exec, EmptyArray);
        }
        else
        {
            StageQueuedCommands(queue, conditions);
        }

        CloseTransaction();
    }

    // Finding the keys of the conditions checks their syntax. The keys themselves are discarded.
    private static bool AreConditionsWellFormed(CommandArgs args) => ExecConditions.TryFindKeys(args, []);

    private void StageQueuedCommands(TransactionQueue queue, ReadOnlyMemory<byte> conditions)
    {
        // A queued CLIENT UNBLOCK may have to become an internal command, which all nodes apply.
        UnblockEntry.RewriteQueued(node.Clients, node.Group, node.Engine.Table, queue);
        byte[] payload = TransactionPayload.Build(
            [.. queue.Frames.Select(queued => RedactForLog(queued.Command, queued.Frame))], conditions.Span);
        HeaderRules headerRules = pipeline.NextHeaderRules;
        RequestKind kind = queue.HasWrite ? RequestKind.Write : RequestKind.Read;
        ClientRequest exec = pipeline.StageEndOfWatch(kind, command: null, payload);
        headerRules.Fill(ref exec.Headers, queue);
        queue.LastExec = (exec.Number, queue.Frames.Count, queue.Bytes);

        // Local commands, such as AUTH, run on this node alone, from their unredacted frames.
        exec.OriginalCommands = queue.HasLocal ? [.. queue.Frames] : null;

        // The token travels in the payload. The request keeps its own flag, because the transaction is closed before
        // the request is answered.
        exec.HasToken = queue.HasIdempotencyToken;

        // In an outage, EXEC is treated like the queued command that is most costly to abandon (Policy).
        exec.Classify(queue.Policy, getsNoError: true); // an outage closes the connection instead

        _window ??= new TransactionWindow(client.Requests);
        _window.Add(exec);
        if (queue.NeedsDrain || _window.IsFull)
            pipeline.DrainAfterThis();
        else if (exec is { Kind: RequestKind.Write, Watches: not null })
            pipeline.HoldBackWrites(); // its entry may leave it undecided (ReplicatedWatches)
    }

    /// <summary>
    /// Returns a queued command as it is written to the log. Passwords in local commands are redacted; the unredacted
    /// commands stay on this node in <see cref="ClientRequest.OriginalCommands"/>.
    /// </summary>
    private byte[] RedactForLog(Command command, byte[] frame) =>
        command is LocalCommand ? new SecretArguments(client.Options.Table).Redact(command, frame) : frame;
}
