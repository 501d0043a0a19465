using System.Text;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// The checks that every request passes before it is taken: whether the command exists, its arity, the client's rights,
/// memory, an open transaction. Network thread only; the order is that of Redis's processCommand.
/// </summary>
internal sealed class Gate(ClientServices services, ClientConnection client)
{
    /// <summary>RAFT command …</summary>
    public const string Explicit = "raft";

    private static readonly byte[] Queued = "+QUEUED\r\n"u8.ToArray();
    private static readonly byte[] NoAuth = "-NOAUTH Authentication required.\r\n"u8.ToArray();
    public static readonly byte[] OutOfMemory =
        "-OOM command not allowed when used memory > 'maxmemory'.\r\n"u8.ToArray();
    private static readonly byte[] ReadOnly = [(byte)'-', .. Errors.ReadOnly, .. "\r\n"u8];
    // Redis treats a monitor as a replica
    private static readonly byte[] MonitorMayNot = "-ERR Replica can't interact with the keyspace\r\n"u8.ToArray();
    private static readonly byte[] NotInTransaction = [(byte)'-', .. Errors.NotInTransaction, .. "\r\n"u8];

    private readonly AccessCheck _access = new(services.AclLog, client);
    private bool _hasToken;

    // While ACL SETUSER or DELUSER is staged with a token: it enters the log as another command.
    private byte[]? _tokenOfUserChange;

    /// <summary>Holds back requests that must be decided by the current users.</summary>
    public UserBarrier Barrier { get; } = new(services);

    /// <summary>Whether a request can only be a read, which may follow an FCALL that may turn out to write.</summary>
    public bool IsRead(CommandArgs args) => !client.Transaction.IsOpen && client.Commands.Named(args) is { } command
        && command.Accepts(args.Count)
        && (command is ScriptCommand script ? script.IsRead(services.Scripts, args)
            : command.Has(CommandFlags.ReadOnly) && !command.EntersLog && !command.MayWait(args));

    /// <summary>Stages the request, or the reply that refuses it.</summary>
    public void Stage(CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        if (client.Commands.Named(args) is { } command && command.Accepts(args.Count))
        {
            Stage(command, args, frame);
        }
        else if (CrossProtocolScripting.Is(args))
        {
            services.CrossProtocol.Note(client.Session.Address);
            client.Abandon();
        }
        else
        {
            using RespWriter refusal = new();
            client.Commands.Resolve(args, refusal);
            Refuse(client.Commands.Named(args), refusal.Written.ToArray());
        }
    }

    private void Stage(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        client.Session.LastCommand = command.FullName;
        bool needsAuth = NeedsAuth(command);
        bool isDenied = !needsAuth && _access.IsDenied(command, args);
        bool needsCurrentState = (NeedsCurrentUsers(command, args, needsAuth, isDenied) && services.SharesUsers)
            || (!needsAuth && MayLackMemory(command));
        if (needsCurrentState && Barrier.TryRequest())
            return;

        if (needsAuth)
        {
            NoteIfPeer(command);
            Refuse(command, NoAuth);
        }
        else if (isDenied && _access.Refusal(command, args) is { } denial)
        {
            NoteIfPeer(command);
            Refuse(command, denial);
        }
        else if (command == OnceCommand.Row)
        {
            StageOnce(command, args, frame);
        }
        else if (RefusalOf(command) is { } refused)
        {
            Refuse(command, refused);
        }
        else if (services.Hooks.CheckRequest?.Invoke(client, command, args) is { } noOrder)
        {
            Refuse(command, noOrder);
        }
        else if (command.Name == PeerHandshake.CommandName)
        {
            StagePeer(args);
        }
        else if (command is LocalCommand { AtOnce: { } answer } && client.IsIdle)
        {
            client.AnswerAtOnce(answer(services));
        }
        else if (command.Name == Explicit)
        {
            StageInside(args, SkipExplicit(args, 1));
        }
        else if (TransactionControl.IsControl(command, client.Transaction))
        {
            _access.RecheckQueued();
            client.Requests.WritesLowerCase = args[0] is [>= (byte)'a', ..];
            TransactionControl.Stage(client, command, args, InOwnName(command, args, frame));
        }
        else
        {
            StageData(command, args, frame);
        }
    }

    /// <summary>Whether the decision about a request is final, and a change of users could reverse it.</summary>
    private bool NeedsCurrentUsers(Command command, CommandArgs args, bool needsAuth, bool isDenied) =>
        needsAuth || isDenied
            ? command != ConnectionCommands.Peer
                && (isDenied || services.Users.Shared.TryFind(UserDirectory.DefaultName, out _))
            : command is LocalCommand local && Barrier.IsDecidedLocally(local, args, client.Session);

    /// <summary>Whether this node's memory would refuse the request, now or by what its entry says.</summary>
    private bool MayLackMemory(Command command) =>
        (TakesMemory(command) || (command is ScriptCommand && command.MayWrite)
            || (TransactionControl.IsExec(command) && client.Transaction.HasScript))
        && services.IsOutOfMemory && !client.IsElsewhere;

    /// <summary>Why the command cannot run here or now, whatever the client's rights; null if it can.</summary>
    private byte[]? RefusalOf(Command command) =>
        client.Transaction.IsOpen
            && (command.Has(CommandFlags.NoMulti) || command is LocalCommand { IsBarredFromMulti: true })
            ? NotInTransaction
        : command is LocalCommand local && local.Refusal(client) is { } refusal
            ? Encoding.ASCII.GetBytes($"-{refusal}\r\n")
        : TakesMemory(command) && services.IsOutOfMemory && !client.IsElsewhere && !HasToken
            ? MemoryRefusal.Of(services.Databases)
        : services.Context.Replacement.IsReadOnly && ChangesKeys(command) && !HasToken && KnowsReadOnly ? ReadOnly
        : client.IsInSubscribedMode && command is not LocalCommand { IsAllowedToSubscribers: true }
            ? Encoding.ASCII.GetBytes(
            $"-ERR Can't execute '{command.FullName}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n")
        : client.Local.IsMonitor && IsAboutData(command) ? MonitorMayNot
        : services.Scripts.Watch.BusyError is { } busy && !command.Has(CommandFlags.AllowBusy) ? busy
        : null;

    /// <summary>What may have run before is refused for the state of the cluster only when it is applied.</summary>
    private bool HasToken => _hasToken || client.Transaction.HasToken;

    /// <summary>
    /// A node that is behind may be in the middle of a restore that is long over, so it leaves a write to the log. That
    /// cannot refuse a transaction as a whole: for those it is enough to have caught up since the start.
    /// </summary>
    private bool KnowsReadOnly =>
        client.Transaction.IsOpen ? !services.Host.Pause.IsCatchingUp : services.Host.Consensus.IsCurrent;

    private void StageData(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        bool setsUser = command == AclCommands.SetUser && services.SharesUsers && !services.UserEntries.IsInVain(args);
        bool changesUsers = setsUser || (command == AclCommands.DelUser && services.SharesUsers);
        if (changesUsers && services.HasPeers
            && services.UserEntries.CutsNodesOff(args, services.Options) is { } reason)
        {
            Refuse(command, AclText.Bytes($"-{reason}\r\n"));
            return;
        }

        if (changesUsers)
        {
            client.Session.HiddenRules = setsUser ? UserEntries.HiddenRules(args) : [];
            (command, frame) = services.UserEntries.Rewrite(args, services.Host.GroupVersion);
            if (_tokenOfUserChange is { } token)
                frame = OnceRules.WithToken(client, token, frame);
        }
        else if (command == ClientCommands.Unblock && !client.Transaction.IsOpen
            && UnblockEntry.Rewrite(services, args) is { } unblock)
        {
            (command, frame) = (UnblockEntry.Row, unblock);
        }
        else
        {
            frame = InOwnName(command, args, frame);
        }

        if (client.Transaction.IsOpen && command is not LocalCommand { IsNeverQueued: true })
        {
            Enqueue(command, frame);
        }
        else
        {
            StageAlone(command, args, command.AsksForRights ? AccessCheck.OnBehalf(client, frame) : frame);
            if (changesUsers)
                client.WaitForTurn();
        }
    }

    /// <summary>The log has the original names of commands, whatever rename-command calls them here.</summary>
    private ReadOnlyMemory<byte> InOwnName(Command command, CommandArgs args, ReadOnlyMemory<byte> frame) =>
        _hasToken ? frame
        : services.Commands.HasRenamed && !args.Is(0, command.OwnName)
            ? FrameRewriting.Build([command.OwnName], args, 1) : frame;

    /// <summary>
    /// Whether the request must wait for the end of CLIENT PAUSE or for a leader. One that would be refused anyway does
    /// not wait; one that is only queued waits for CLIENT PAUSE, as in Redis.
    /// </summary>
    public bool IsHeldBack(CommandArgs args)
    {
        args = args.From(SkipExplicit(args, 0));
        Command? command = client.Commands.Named(args);
        // A connection of another node must not wait for a leader: without it there may never be one.
        if (command is null || !command.Accepts(args.Count) || command == ConnectionCommands.Peer
            || command is LocalCommand { AtOnce: not null } || NeedsAuth(command))
        {
            return false;
        }

        if (services.Host.Pause.IsOn && NeedsLeader(command, args.Count > 1))
            return true;

        return services.Pause.Kind switch
        {
            PauseKind.All => true,
            PauseKind.Write => TransactionControl.IsExec(command)
                ? client.Transaction.WaitsInPause : MayWrite(command, args),
            _ => false,
        };
    }

    private bool ChangesKeys(Command command) =>
        TransactionControl.IsExec(command) ? client.Transaction.ChangesKeys : command.ChangesKeys;

    /// <summary>Whether the request cannot be answered without a leader.</summary>
    private bool NeedsLeader(Command command, bool hasArguments) =>
        services.Host.Admission.State is NodeState.Up or NodeState.Loading && !client.IsElsewhere
        && (client.Transaction.IsOpen
            ? TransactionControl.IsExec(command) && (client.Transaction.IsAboutData || hasArguments)
            : command is LocalCommand ? !services.Host.AnswersClients && WaitCommands.Rows.Contains(command)
            : command.EntersLog || !client.Requests.TakesFollowerReads);

    private bool IsAboutData(Command command) => TransactionControl.IsExec(command)
        ? client.Transaction.IsAboutData
        : command.IsAboutData;

    private bool MayWrite(Command command, CommandArgs args) =>
        command.MayWrite && !(command is ScriptCommand script && script.WritesNothing(services.Scripts, args));

    private bool NeedsAuth(Command command) =>
        !client.Session.IsAuthenticated && !command.Has(CommandFlags.NoAuth) && !services.Users.LetsAnyoneIn;

    private bool IsIgnored(Command command) => services.Options.Raft.IgnoredCommands is { Count: > 0 } ignored
        && ignored.Contains(command.FullName.Split('|')[0]);

    private void StageAlone(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        if (_hasToken)
            frame = OnceRules.WithLimits(services, command, frame);

        if (command is LocalCommand local)
        {
            if (local.Ahead?.Invoke(client, args) is { } refusal)
            {
                Refuse(command, refusal);
                return;
            }

            client.Stage(RequestKind.Local, command, frame);
            if (!local.IsTransparent)
                client.WaitForTurn();
        }
        else if (IsIgnored(command))
        {
            client.Stage(RequestKind.Local, command, frame);
            client.WaitForTurn();
        }
        else if (command is ScriptCommand script)
        {
            bool isRead = script.IsRead(services.Scripts, args);
            client.Stage(
                isRead ? RequestKind.Read : RequestKind.Write, command, LimitsPayload.Wrap(services.ScriptLimits, frame));
            if (isRead && script.IsReadByState)
                client.HoldBackWrites();
        }
        else if (command.MayWait(args))
        {
            client.StageWaiting(command, frame);
        }
        else
        {
            client.Stage(command.EntersLog ? RequestKind.Write : RequestKind.Read, command, frame);
            if (command.IsForAllGroups)
                client.WaitForTurn();
        }
    }

    /// <summary>
    /// Whether the command is refused while memory is over maxmemory: when it may add data, or is EXEC and something
    /// queued may.
    /// </summary>
    private bool TakesMemory(Command command) =>
        command.Has(CommandFlags.DenyOom) || (TransactionControl.IsExec(command) && client.Transaction.TakesMemory);

    /// <summary>
    /// RAFT.ONCE token command …: goes the way of the command inside, but as it came. What only concerns this node or
    /// this connection may be repeated without it.
    /// </summary>
    private void StageOnce(Command once, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        int first = SkipExplicit(args, OnceCommand.HeadWords);
        Command? inside = OnceCommand.Carries(once, args) ? client.Commands.Named(args.From(first)) : null;
        if (OnceRules.Refusal(client, args, inside) is { } refusal)
        {
            Refuse(once, refusal);
        }
        else if (!OnceCommand.Carries(once, args))
        {
            client.Transaction.Token = args[1].ToArray();
            StageData(once, args, frame);
        }
        else if (first > OnceCommand.HeadWords)
        {
            StageFrame(FrameRewriting.Build([args[0].ToArray(), args[1].ToArray()], args, first));
        }
        else if (inside is null or LocalCommand || !inside.Accepts(args.Count - first) || IsIgnored(inside))
        {
            _tokenOfUserChange = inside == AclCommands.SetUser || inside == AclCommands.DelUser ? args[1].ToArray() : null;
            StageInside(args, first);
            _tokenOfUserChange = null;
        }
        else
        {
            _hasToken = true;
            Stage(inside, args.From(OnceCommand.HeadWords), OnceRules.InLog(client, args, inside, frame));
            _hasToken = false;
        }
    }

    /// <summary>
    /// The command behind others, as if it came alone. RAFT command …: it goes through the log anyway.
    /// </summary>
    private void StageInside(CommandArgs args, int first) => StageFrame(FrameRewriting.Of(args.From(first)));

    /// <summary>Where the command begins after any number of RAFT prefixes, so that it is copied only once.</summary>
    private int SkipExplicit(CommandArgs args, int first)
    {
        while (first + 1 < args.Count && client.Commands.Find(args[first]) is { Name: Explicit })
            first++;

        return first;
    }

    private void StageFrame(byte[] frame)
    {
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        parser.Parse(frame, out _);
        Stage(parser.Args(frame), frame);
    }

    private void Enqueue(Command command, ReadOnlyMemory<byte> frame)
    {
        if (services.HasQueuedTooMuch(command, HasToken))
        {
            Refuse(command, MemoryRefusal.Of(services.Databases));
            return;
        }

        if (frame.Length + client.Transaction.Bytes > services.Options.ClientQueryBufferLimit)
        {
            client.EndForInput();
            return;
        }

        if (!client.Transaction.IsBroken)
            client.Transaction.Add(command, frame.Span, client.Session.User.Rights); // otherwise EXEC fails

        client.Stage(RequestKind.Reply, null, Queued);
    }

    private void StagePeer(CommandArgs args)
    {
        if (PeerIntroduction.TryAccept(args, client, out PeerIntroduction? introduction, out string refusal))
        {
            client.Stage(RequestKind.Reply, null, Encoding.ASCII.GetBytes($"+OK {introduction.Version}\r\n"));
            client.BecomePeer(introduction);
        }
        else
        {
            if (services.Host.Consensus.IsStarted)
            {
                // other refusals are temporary
                services.Refusals.Note(client.Session.Address, refusal, node: AclText.Of(args[5]));
            }

            client.StageClose(Encoding.Latin1.GetBytes($"-ERR {refusal}\r\n"));
        }
    }

    private void NoteIfPeer(Command command)
    {
        if (command.Name == PeerHandshake.CommandName)
        {
            services.Refusals.Note(client.Session.Address, NeedsAuth(command)
                ? "it did not log in, or not with this node's password: raft.cluster-user and raft.cluster-password have to be the same on all nodes"
                : $"its user '{client.Session.User.Name}' may not run {PeerHandshake.CommandName}: see raft.cluster-user");
        }
    }

    private void Refuse(Command? command, byte[] reply)
    {
        if (command is not null && TransactionControl.IsExec(command))
        {
            TransactionControl.RefuseExec(client, reply);
            return;
        }

        if (client.Transaction.IsOpen)
            client.Transaction.IsBroken = true;

        client.Stage(RequestKind.Reply, command, reply);
    }
}
