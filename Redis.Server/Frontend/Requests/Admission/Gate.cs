using System.Diagnostics.CodeAnalysis;
using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Checks every request of one connection on arrival, in the order of Redis's processCommand: command, arity, login,
/// permissions, memory, the state of the connection. For a refused request, this class stages the error reply.
/// Network thread only.
/// </summary>
internal sealed class Gate(PipelineContext node, ClientConnection client, RequestPipeline pipeline)
{
    public static readonly byte[] OutOfMemory =
        "-OOM command not allowed when used memory > 'maxmemory'.\r\n"u8.ToArray();

    private static readonly byte[] NoAuth =
        Encoding.ASCII.GetBytes($"-{ProxyProtocol.NoAuth} Authentication required.\r\n");
    private static readonly byte[] ReadOnly = [(byte)'-', .. Errors.ReadOnly, .. "\r\n"u8];
    private static readonly byte[] NotInTransaction = [(byte)'-', .. Errors.NotInTransaction, .. "\r\n"u8];

    // Redis treats a monitor as a replica.
    private static readonly byte[] NotForMonitors = "-ERR Replica can't interact with the keyspace\r\n"u8.ToArray();

    private readonly AccessCheck _access = new(node.Users.Log, client);
    private readonly RequestClassifier _classifier = new(node, client, pipeline);

    // The user's rights if AllowsFastPath was true, and otherwise null. Valid only while _hasCachedChecks is set.
    private AclRights? _fastPathRights;
    private bool _hasCachedChecks;

    // Whether the fast path takes tokens; null until one has needed the check. Valid like _fastPathRights.
    private bool? _takesTokens;

    private enum Verdict { Refused, WaitsAtBarrier, Admitted, SharesReadIndex }

    // Makes a request wait until this node has applied the leader's read index, so that its checks see current state.
    public RequestBarrier Barrier { get; } = new(node.Options, node.Group, node.ReadBarrier);

    // Makes CLIENT UNBLOCK wait for the earlier requests of the client that it names.
    public UnblockBarrier UnblockBarrier { get; } = new(node.Options, node.Group);

    public LoginGuard LoginGuard => field ??= new(node, client, Barrier);

    public WaitRules Waits => new(node, client, pipeline, this);

    private BarrierRules BarrierRules => new(node, client, Barrier, this);

    public bool IsLoggedIn => !client.Info.Logins.Refuses(LoginUse.Request);

    // This node's memory does not matter for a request that goes to another shard group.
    private bool IsOutOfMemoryHere => node.Capacity.IsOutOfMemoryFor(client.Requests) && !pipeline.IsRoutedToOtherGroup;

    /// <summary>
    /// Whether the state of the connection or the node may refuse a data command. If false, both the fast path and
    /// RefusalOf skip their rules for data commands, so each such rule needs its condition here.
    /// </summary>
    private bool MayRefuseDataCommands => client.Transaction.IsOpen || client.ReceivesPushes
        || node.Capacity.IsOutOfMemory || node.Engine.IsReadOnly || node.Engine.BusyError is not null
        || node.Capacity.Replicas.IsMissed;

    /// <summary>
    /// Whether this node is loading data and tells clients so with LOADING. At startup it does so at once. A node that
    /// has started and then loads a snapshot first makes requests wait, as in an election (ElectionPause), so this is
    /// false until that pause ends.
    /// </summary>
    private bool IsLoading =>
        node.Group.Is(NodeCondition.Loading) && !(node.Status.HasStarted && node.Group.Is(NodeCondition.Paused));

    /// <summary>Whether only permissions can keep a plain command from being staged as it is.</summary>
    private bool AllowsFastPath => IsLoggedIn && !client.Info.User.IsDeleted && client.Lifecycle.MayBeginRequest
        && !MayRefuseDataCommands && !_classifier.ChangesPlainCommands && !LoginGuard.IsActive;

    /// <summary>Whether the client has to log in before it may run the command.</summary>
    public bool NeedsAuth(Command command) => !IsLoggedIn && !command.Has(CommandFlags.NoAuth);

    /// <summary>
    /// Called before each batch. The requests of one batch all arrived before the fast path made its checks, so they
    /// can share the result.
    /// </summary>
    public void ForgetCachedChecks() => _hasCachedChecks = false;

    /// <summary>
    /// The fast path for plain commands: data commands such as GET and SET that need no special handling. The checks
    /// that do not depend on the command are made once for consecutive plain commands. Returns false, and does nothing,
    /// if the request needs the full checks.
    /// </summary>
    public bool TryStagePlain(in UnwrappedRequest request)
    {
        Affinity.Require(ThreadRole.Network);
        Command? command = request.Command;
        if (request.HasRaftPrefix || !PassesFastChecks(command, request.Args))
            return false;
        if (request.HasToken)
            return TryStagePlainWithToken(command, request);

        client.Info.LastCommand = command.FullName;
        RequestKind kind = command.EntersLog ? RequestKind.Write : RequestKind.Read;
        ClientRequest staged = pipeline.Stage(kind, command, request.Frame);
        staged.KeepArguments(request.Args);

        // Some commands, such as pops, need more care than an error reply if the node cannot commit.
        OutagePolicy policy = OutageRules.PolicyOf(command, request.Args);
        if (policy != OutagePolicy.Plain)
            staged.Classify(policy);

        return true;
    }

    /// <summary>A proxy gives every write a token, so "RAFT.ONCE token SET key value" takes the fast path too.</summary>
    private bool TryStagePlainWithToken(Command command, in UnwrappedRequest request)
    {
        if (!command.IsWrite || OnceRules.Refusal(client, request) is not null)
            return false;

        // In these cases, the request needs further headers, or must not run.
        _takesTokens ??= !node.Capacity.RefusesBeforeLog && !pipeline.MayPrecedeFreeze;
        if (_takesTokens == false || client.IsAsking)
            return false;

        client.Info.LastCommand = command.FullName;
        ClientRequest staged = pipeline.Stage(RequestKind.Write, command, request.Frame);
        staged.HasToken = true;
        staged.Headers.ReplyVersion = client.Requests.ProtocolVersion;
        return true;
    }

    private bool PassesFastChecks([NotNullWhen(true)] Command? command, in CommandArgs args)
    {
        if (command is null || !command.IsPlain || !command.Accepts(args.Count))
            return false;

        if (!_hasCachedChecks)
        {
            // A Sentinel's PUBLISH must reach Check, which reads it.
            _fastPathRights = AllowsFastPath && client.Info.Sentinel is null ? client.Info.User.Rights : null;
            _takesTokens = null;
            _hasCachedChecks = true;
        }

        return _fastPathRights is { } rights && (rights.IsUnrestricted || !rights.Check(command, args).IsDenied);
    }

    /// <summary>Stages a request or the error reply that refuses it, or else returns why it must wait.</summary>
    public WaitReason Stage(in UnwrappedRequest request)
    {
        Affinity.Require(ThreadRole.Network);
        ForgetCachedChecks();

        // A leading RAFT is checked like a command, so that ACL rules can forbid it.
        bool beginsWithRaft = request is { HasRaftPrefix: true, Outermost.Name: UnwrappedRequest.RaftPrefix };
        Verdict verdict = beginsWithRaft ? Check(request.Outermost, request.Sent, hasToken: false) : Verdict.Admitted;
        if (verdict == Verdict.Admitted && request.HasToken)
            verdict = CheckToken(request);
        if (verdict == Verdict.Admitted && !request.IsOnlyToken)
            verdict = Check(request.Command, request.Args, _classifier.KeepsToken(request));

        if (verdict is Verdict.Admitted or Verdict.SharesReadIndex)
            Dispatch(request.Command!, request);
        if (verdict == Verdict.SharesReadIndex)
            pipeline.RequestReadIndex();

        return verdict == Verdict.WaitsAtBarrier ? WaitReason.Barrier : WaitReason.None;
    }

    /// <summary>Whether Stage would make a local command wait for a barrier.</summary>
    public bool NeedsBarrier(Command command, CommandArgs args) =>
        command.Accepts(args.Count) && BarrierRules.MustWait(command, args, CheckAccess(command, args, out _));

    private Verdict CheckToken(in UnwrappedRequest request)
    {
        client.Info.LastCommand = OnceCommand.Row.FullName;
        if (OnceRules.Refusal(client, request) is not { } refusal)
            return Verdict.Admitted;

        pipeline.Transactions.Refuse(OnceCommand.Row, refusal);
        return Verdict.Refused;
    }

    private Verdict Check(Command? command, CommandArgs args, bool hasToken)
    {
        SentinelClient.Observe(client.Info, command, args);
        if (command is null || !command.Accepts(args.Count))
        {
            RefuseUnknownOrMalformed(command, args);
            return Verdict.Refused;
        }

        client.Info.LastCommand = command.FullName;
        AccessVerdict access = CheckAccess(command, args, out AclDenial denial);
        bool waitsForLogin = access == AccessVerdict.Allowed && LoginGuard.TryBeginWait(command, args);
        bool needsReadIndex = waitsForLogin || BarrierRules.MustWait(command, args, access);
        if (needsReadIndex && !MayWaitInFlight(command, args, access))
            return Verdict.WaitsAtBarrier;

        if (access != AccessVerdict.Allowed)
        {
            RefuseAccess(command, args, needsAuth: access == AccessVerdict.NeedsAuth, denial);
            return Verdict.Refused;
        }

        if (TryWaitForUnblockTarget(command, args))
            return Verdict.WaitsAtBarrier;

        hasToken |= client.Transaction.HasIdempotencyToken;
        byte[]? error = RefusalOf(command, args, hasToken) ?? LoginGuard.RefusalOf(command, args)
            ?? node.Hooks.CheckRequest?.Invoke(client, command, args)
            ?? node.Hooks.Router?.RefusalOf(client, command, args, hasToken);
        if (error is null)
            return needsReadIndex ? Verdict.SharesReadIndex : Verdict.Admitted;

        Refuse(command, error);
        return Verdict.Refused;
    }

    private void RefuseUnknownOrMalformed(Command? command, CommandArgs args)
    {
        // These words come from an HTTP request, which a web page can make a browser send here. As in Redis, close the
        // connection before the request's body can run as commands.
        if (args.Is(0, "post"u8) || args.Is(0, "host:"u8))
        {
            node.Logins.RefusalLog.LogHttpRequest(client.Info.Address);
            client.End(ConnectionState.Killed);
            return;
        }

        using RespWriter refusal = new();
        client.Commands.Resolve(args, refusal); // writes the error for an unknown command or a wrong arity
        pipeline.Transactions.Refuse(command, refusal.Written.ToArray());
    }

    private void RefuseAccess(Command command, CommandArgs args, bool needsAuth, AclDenial denial)
    {
        if (command == PeerHandshake.Row)
            LogRefusedPeer(needsAuth);

        // A Sentinel logs in once for each connection, ignores the reply, and keeps any connection that answers.
        bool mustLogInAgain = client.Info.HasEarlyLogin || (needsAuth && client.Info.Sentinel is not null);
        if (mustLogInAgain && !node.Logins.MayLackUsers)
        {
            client.End(ConnectionState.Closing);
            return;
        }

        byte[] error = needsAuth ? NoAuth : _access.Deny(denial, command, args);
        bool mayBeGrantedInLog = !needsAuth && command is not LocalCommand && client.Info.PeerUser is null
            && node.Logins.MayLackUsers;
        Refuse(command, mayBeGrantedInLog ? Refusal.LogNotReplayed.Reply : error);
    }

    private bool MayWaitInFlight(Command command, CommandArgs args, AccessVerdict access) =>
        access == AccessVerdict.Allowed && AllowsFastPath && !pipeline.IsRoutedToOtherGroup
        && pipeline.Rules.MayShareReadIndex(command, args, hasLaterInput: pipeline.BytesReceived > Barrier.RequestEnd);

    private AccessVerdict CheckAccess(Command command, CommandArgs args, out AclDenial denial)
    {
        denial = default;
        if (client.Info.ModulePort?.IsPublic(command.FullName) == true)
            return AccessVerdict.Allowed;

        if (NeedsAuth(command))
            return AccessVerdict.NeedsAuth;

        // The handshake is exempt, because the node needs that link to catch up.
        bool isAdministrative = command.Has(CommandFlags.Admin) && command != PeerHandshake.Row;
        if (isAdministrative && client.Info.Logins.MayEvadeRequirePass(node.Group.HasPassedBarrier))
            return AccessVerdict.NeedsAuth;

        denial = client.Info.CheckRights(command, args);
        return denial.IsDenied ? AccessVerdict.Denied : AccessVerdict.Allowed;
    }

    /// <summary>Stages an error reply. Inside MULTI, it also makes the transaction fail.</summary>
    private void Refuse(Command command, byte[] error) =>
        pipeline.Transactions.Refuse(command, error, error == node.Engine.BusyError ? Refusal.Busy : null);

    /// <summary>Stops CLIENT UNBLOCK at a barrier if its target has sent a command that may yet block.</summary>
    private bool TryWaitForUnblockTarget(Command command, CommandArgs args)
    {
        if (TargetOfUnblock(command, args) is not { } target || !UnblockBarrier.IsDue(target, Barrier.RequestEnd))
            return false;

        // The request's position in the input is recorded, so that it does not wait a second time.
        UnblockBarrier.SetTarget(target, Barrier.RequestEnd);
        return true;
    }

    /// <summary>The other client of this node that the request would unblock, if any.</summary>
    private ClientConnection? TargetOfUnblock(Command command, CommandArgs args)
    {
        // The index of the argument with the client's id; 0 if the command unblocks nobody.
        int at = (command as LocalCommand)?.AwaitedClientAt?.Invoke(args) ?? 0;
        if (at <= 0 || at >= args.Count || !Numbers.TryParseInteger(args[at], out long id))
            return null;
        return id == client.Info.Id ? null : node.Clients.Find(id);
    }

    /// <summary>
    /// Whether the request could fail because this node exceeds maxmemory. This node may refuse such a request on
    /// arrival. A script is instead added to the Raft log with an out-of-memory flag, and may fail when it is applied.
    /// </summary>
    public bool MayLackMemory(Command command) =>
        (MayAddData(command) || MayWriteInScript(command)) && IsOutOfMemoryHere;

    private bool MayWriteInScript(Command command) =>
        (command is ScriptCommand && command.MayWrite)
        || (TransactionControl.IsExec(command) && client.Transaction.HasScript);

    /// <summary>Why the command cannot run here or now, whatever the client's rights; null if it can.</summary>
    /// <param name="command">The command.</param>
    /// <param name="args">The request.</param>
    /// <param name="hasIdempotencyToken">
    /// Whether the request has an idempotency token. Such a request may have run before and must then get its stored
    /// reply, so OOM and READONLY are decided only when its entry is applied.
    /// </param>
    private byte[]? RefusalOf(Command command, CommandArgs args, bool hasIdempotencyToken)
    {
        if (command is not LocalCommand && !MayRefuseDataCommands)
            return null;

        if (client.Transaction.IsOpen
            && (command.Has(CommandFlags.NoMulti) || command is LocalCommand { IsForbiddenInMulti: true }))
        {
            return NotInTransaction;
        }

        // Health checks rely on PING failing during a load. A module's port, such as Sentinel's, has no data to load.
        if (command is LocalCommand { Role: LocalRole.Ping } && IsLoading && client.Info.ModulePort is null)
            return Refusal.Loading.Reply;

        if (node.Handlers.Find(command)?.Refusal?.Invoke(client) is { } refusal)
            return Encoding.ASCII.GetBytes($"-{refusal}\r\n");

        // A proxy queues a transaction that has run in the mode RAFT.ASOF, and its token comes last.
        hasIdempotencyToken |= client.AsOf is not null && client.Transaction.IsOpen;
        if (MayAddData(command) && IsOutOfMemoryHere && !hasIdempotencyToken && !TryAdmitResumption(command, args))
            return node.Engine.BuildOutOfMemoryError();

        if (!hasIdempotencyToken && WouldGetReadOnly(command))
            return ReadOnly;

        if (!hasIdempotencyToken && LacksReplicas(command))
            return ReplicaMinimum.Error;

        if (client.IsInSubscribedMode && command is not LocalCommand { IsAllowedToSubscribers: true })
        {
            return Encoding.ASCII.GetBytes(
                $"-ERR Can't execute '{command.FullName}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n");
        }

        if (client.IsMonitor && AccessesData(command))
            return NotForMonitors;

        // The last check is BUSY, which has an exemption. While the node cannot commit (an outage), a long script
        // stalls, because it needs the leader's permission to continue. BUSY would then be an error caused by the
        // outage, so the requests that such an error would harm are accepted instead.
        bool isPatient = client.Transaction.IsOpen || OutageRules.IsPatient(OutageRules.PolicyOf(command, args));
        if (isPatient && node.Group.Is(NodeCondition.CannotCommit))
            return null;

        bool mayRun = command.Has(CommandFlags.AllowBusy) || command.RunsWhileBusyIf?.Invoke(args) == true;
        return mayRun ? null : node.Engine.BusyError;
    }

    public bool WouldGetReadOnly(Command command) =>
        node.Engine.IsReadOnly && ChangesKeys(command) && MayReplyReadOnly;

    /// <summary>
    /// Whether this node may reply READONLY itself. The cluster is read-only during a restore, or while it follows
    /// another Redis. A lagging node may still be replaying a restore that ended long ago, so normally only an
    /// up-to-date leader refuses a write. Other nodes pass the write on, to be checked when its entry is applied. For a
    /// transaction, that check comes too late to refuse all of its commands together. So inside MULTI, any node that
    /// has caught up refuses the write itself.
    /// </summary>
    private bool MayReplyReadOnly =>
        client.Transaction.IsOpen ? !node.Submitter.ElectionPause.IsCatchingUp : node.Group.IsUpToDateLeader;

    // A transaction is judged at EXEC, when its shard group is known.
    private bool LacksReplicas(Command command) => node.Capacity.Replicas.IsMissed && ChangesKeys(command)
        && !pipeline.IsRoutedToOtherGroup && (!client.Transaction.IsOpen || TransactionControl.IsExec(command));

    private bool MayAddData(Command command) =>
        command.Has(CommandFlags.DenyOom) || (TransactionControl.IsExec(command) && client.Transaction.MayAddData);

    /// <summary>
    /// A subscription that a proxy moves here replaces one at another node, so it is made above maxmemory too. But any
    /// client can claim that, so all such subscriptions share a bound.
    /// </summary>
    private bool TryAdmitResumption(Command command, CommandArgs args)
    {
        if (!command.ChangesSubscriptions || !client.IsResuming)
            return false;

        long bytes = 0;
        for (int i = 1; i < args.Count; i++)
            bytes += Subscriptions.BytesOf(args[i]);

        return node.Clients.TryCountResumed(client, bytes, node.Options.Heap.Bytes / HeapBudget.ClientBuffersDivisor);
    }

    private bool ChangesKeys(Command command) =>
        TransactionControl.IsExec(command) ? client.Transaction.ChangesKeys : command.ChangesKeys;

    private bool AccessesData(Command command) =>
        TransactionControl.IsExec(command) ? client.Transaction.AccessesData : command.AccessesData;

    private void Dispatch(Command command, in UnwrappedRequest request)
    {
        if (request.IsOnlyToken)
            client.Transaction.Token = request.Token.ToArray();
        if (command == ReleaseCommand.Row)
            node.Hooks.Router?.ReleaseElsewhere(client, request.Args);

        if (command == PeerHandshake.Row)
        {
            StagePeer(request.Args);
        }
        else if (node.Handlers.Find(command)?.InlineReply is { } answer && client.IsIdle)
        {
            // An idle client awaits no earlier reply or push message, so this reply can bypass the apply loop.
            client.AnswerAtOnce(answer(client));
        }
        else if (TransactionControl.IsControl(command, client.Transaction))
        {
            StageTransactionControl(command, request.Args, request.ToFrame(node.Commands.HasRenamed));
        }
        else if (command == FenceRules.Row)
        {
            StageFence(request.Args);
        }
        else
        {
            _classifier.Stage(request);
        }
    }

    private void StageFence(CommandArgs args)
    {
        (Command? fence, byte[] bytes) = FenceRules.Rewrite(client, node.Hooks.Topology, args);
        if (fence is null)
        {
            Refuse(FenceRules.Row, bytes);
            return;
        }

        CommandArgs innerArgs = RequestParser.ArgsOf(bytes).From(OnceCommand.PrefixArgumentCount);
        _classifier.StageWithHeaders(fence, innerArgs, bytes, hasToken: true);
    }

    private void StageTransactionControl(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        // This is MULTI, EXEC, DISCARD, WATCH or UNWATCH. If the user's rights have changed since MULTI, the queued
        // commands that are now denied are first replaced by their errors.
        _access.RecheckQueued();

        // MONITOR shows MULTI and EXEC in the client's spelling, which is judged by the first letter.
        client.Requests.SentLowerCaseMultiExec = args[0] is [>= (byte)'a', ..];
        pipeline.Transactions.Stage(command, args, frame);
    }

    /// <summary>Handles the handshake with which another node turns this connection into a Raft peer link.</summary>
    private void StagePeer(CommandArgs args)
    {
        if (node.Peers.TryAccept(args, client, out InboundPeer? handshake, out string? refusal))
        {
            AnswerPeer($"+OK {handshake.Version}\r\n");
            pipeline.Peer = handshake;
        }
        else
        {
            // A refusal is routine if this node has not started yet, or the peer was looking for another member.
            if (!node.Peers.IsRoutine(refusal))
            {
                string announcedAddress = AclText.Decode(args[5]);
                node.Logins.RefusalLog.LogHandshake(client.Info.Address, refusal, node: announcedAddress);
            }

            AnswerPeer($"-ERR {refusal}\r\n");
            client.End(ConnectionState.Closing);
        }
    }

    /// <summary>
    /// Answers a handshake. If possible, the reply bypasses the apply loop, which may be waiting for an entry that
    /// needs this link.
    /// </summary>
    private void AnswerPeer(string reply)
    {
        byte[] bytes = Encoding.Latin1.GetBytes(reply);
        if (client.IsIdle)
            client.AnswerAtOnce(bytes);
        else
            pipeline.Stage(RequestKind.Reply, null, bytes);
    }

    private void LogRefusedPeer(bool needsAuth) =>
        node.Logins.RefusalLog.LogHandshake(client.Info.Address, needsAuth
            ? "it did not log in, or not with this node's password: raft.cluster-user and raft.cluster-password have to be the same on all nodes"
            : $"its user '{client.Info.User.Name}' may not run {PeerHandshake.CommandName}: see raft.cluster-user");
}
