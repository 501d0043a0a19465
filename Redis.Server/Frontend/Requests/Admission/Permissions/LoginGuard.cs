using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Keeps one connection's revoked password from reaching data while its login is unconfirmed. That is a login that has
/// passed no barrier, because the node had no leader, or because it has the nodes' credentials. Network thread only.
/// </summary>
/// <remarks>
/// <code>
/// request                       protection                                      if no barrier can pass
/// a read or a write             its header names the password, and it is        like any other request
///                               checked at its position in the log
/// the same, before version 11,  waits for a barrier                             refused when OutageRules would
/// or with a proposed password
/// a weaker read                 the first in a term waits for a barrier         served
/// SCRIPT KILL and the like      as a read                                       served
/// MONITOR, SYNC and the like    waits for a barrier (see LoginProofs)           refused
/// CONFIG GET of a password      waits for a barrier                             served without the password
/// CONFIG SET and other repairs  none if the login matches the configuration,    refused
///                               and otherwise waits for a barrier
/// CLIENT TRACKING               waits for a barrier                             served
/// a subscription                is checked at its position in the log           like any other subscription
/// </code>
/// </remarks>
internal sealed class LoginGuard(PipelineContext node, ClientConnection client, RequestBarrier barrier)
{
    // After any other error, a Redis replica would give up its position, and ask for all data.
    private static readonly byte[] NoMasterLink = Refusal.Final($"NOMASTERLINK {Refusal.UnconfirmedLoginText}").Reply;

    // The login as long as it is unconfirmed.
    private ClientLogin? _login;

    // Which barriers this login has already waited for.
    private long _termOfWeakRead;
    private bool _hasWaitedForLeader;

    // The tick count at which a request of this login began to wait through an outage.
    private long? _waitingSince;

    // A restarted leader accepts requests before it has applied its log. They have no header until it knows its
    // group version.
    private bool _lacksHeaders;

    private enum Wait { None, Barrier, WeakRead, Leader, Outage }

    /// <summary>Whether any request of this batch may have to wait.</summary>
    public bool IsActive => _login is not null || _lacksHeaders;

    /// <summary>The hash that the headers of this batch must have; empty for none.</summary>
    public string PasswordForHeader { get; private set; } = "";

    private bool IsUnchecked => _login is { IsUnconfirmed: true } && PasswordForHeader.Length == 0;

    private bool MayReadStale => node.Group.IsFollower
        ? client.Requests.AllowsFollowerReads && node.Options.Raft.FollowerReads == FollowerReads.Stale
        : node.Options.Raft.QuorumReads == QuorumReads.No;

    public void OnBatchStarting(long bytesParsed)
    {
        ConnectionLogins logins = client.Info.Logins;
        if (!logins.TryBeginBatch(bytesParsed, barrier.PassedBytes))
            client.End(ConnectionState.Killed);

        ClientLogin login = logins.Current;
        if (!ReferenceEquals(login, _login))
        {
            _termOfWeakRead = 0;
            _hasWaitedForLeader = false;
            _waitingSince = null;
        }

        int version = node.Group.AppliedVersion;
        _login = logins.VerdictFor(LoginUse.Request) == LoginVerdict.NeedsCheck ? login : null;
        _lacksHeaders = version < GroupVersion.OrderedRights && node.Logins.MayLackUsers;
        bool isCheckedInLog = _login is not null && version >= GroupVersion.CurrentPasswords
            && !(version >= GroupVersion.StoredUsers && IsOnlyProposed(login));
        PasswordForHeader = isCheckedInLog ? login.Password : "";
    }

    /// <summary>
    /// Has the login verified. That barrier precedes a write, so that a client which changes its own password stays
    /// logged in. Otherwise it is deferred, because the client's first read would wait for its round trip.
    /// </summary>
    public void OnBatchStaged(bool hasWrite)
    {
        client.Requests.IsLoginUnchecked = IsUnchecked && BatchReachesData();
        if (_login is null)
            return;

        bool mayDelayRead = node.Control.HasPeers && !node.Group.Is(NodeCondition.NoLeader);
        if (hasWrite || !mayDelayRead)
            node.Logins.Verifier.Verify(client);
        else
            node.Logins.Verifier.VerifyAtNextTick();
    }

    /// <summary>Returns whether an allowed request waits for the connection's barrier, and records it.</summary>
    public bool TryBeginWait(Command command, CommandArgs args)
    {
        Wait wait = WaitOf(command, args);
        if (wait == Wait.WeakRead)
            _termOfWeakRead = node.Group.State.Term;
        if (wait == Wait.Outage)
            _waitingSince ??= Platform.TickCount;

        if (wait is Wait.Leader or Wait.Outage)
        {
            _hasWaitedForLeader = true;
            barrier.SurvivesElection = wait == Wait.Outage || !node.Group.Is(NodeCondition.NotForwarding);
        }

        return wait != Wait.None;
    }

    /// <summary>The error for a local command if no barrier has confirmed the login that it needs, or null.</summary>
    public byte[]? RefusalOf(Command command, CommandArgs args)
    {
        if (MissingProof(command, args) is LoginProof.None or LoginProof.ConfirmationForSecrets)
            return null;
        if (node.Group.IsReplayingLog)
            return Refusal.LogNotReplayed.Reply;

        return command.Name == "psync" ? NoMasterLink : Refusal.UnconfirmedLogin.Reply;
    }

    /// <summary>Whether only this node accepts the password, so that no entry may check it.</summary>
    private bool IsOnlyProposed(ClientLogin login) => login.IsStillValid
        && node.Users.Replicated.Find(login.User.Name) is { } stored && stored.Rights?.Accepts(login.Password) != true;

    private LoginProof MissingProof(Command command, CommandArgs args)
    {
        if (command is not LocalCommand local)
            return LoginProof.None;

        // The nodes' options are no better than a configured password: they too may have been replaced.
        ConnectionLogins logins = client.Info.Logins;
        bool isOnlyPeer = client.Info.User == client.Info.PeerUser;
        bool isInDoubt = isOnlyPeer ? barrier.PassedBytes < 0 : logins.IsInDoubt;
        if (!isInDoubt || !node.Users.AreReplicated(node.Status))
            return LoginProof.None;

        LoginProof needed = LoginProofs.NeededFor(local, args, node.Options.Table);
        return needed == LoginProof.Configuration && logins.Current.IsConfigured ? LoginProof.None : needed;
    }

    private Wait WaitOf(Command command, CommandArgs args)
    {
        if (MissingProof(command, args) != LoginProof.None && barrier.IsDue)
            return Wait.Barrier;
        if (!IsActive)
            return Wait.None;
        if (client.Transaction.IsOpen && !TransactionControl.IsExec(command))
            return Wait.None;
        if (node.Group.Is(RequestBarrier.Obstacles))
            return WaitsForStalledScript(command, args) ? Wait.Outage : Wait.None;

        if (command is LocalCommand { Role: not (LocalRole.SetUser or LocalRole.DeleteUser or LocalRole.Unblock) } own)
            return barrier.IsDue && _login is not null && ReachesData(own, args) ? Wait.Barrier : Wait.None;
        if (barrier.IsDue && _lacksHeaders && !node.Group.IsFollower)
            return Wait.Barrier;

        // A node that cannot catch up serves these reads anyway, so it must not delay each of them.
        if (_login is not null && MayReadStale && IsRead(command, args))
            return _termOfWeakRead != node.Group.State.Term && barrier.IsDue ? Wait.WeakRead : Wait.None;

        if (!IsUnchecked)
            return Wait.None;
        if (OutlastsTimeout(command, args) && MayWaitThroughOutage())
            return Wait.Outage;

        // The login's own barrier may cover the request, but an election may have made that one fail.
        return barrier.CanPass && (!_hasWaitedForLeader || barrier.IsDue) ? Wait.Leader : Wait.None;
    }

    /// <summary>A script that an outage has stalled may end with the outage, and the barrier can then pass.</summary>
    private bool WaitsForStalledScript(Command command, CommandArgs args) =>
        IsUnchecked && !node.Group.Is(NodeCondition.NotUp) && node.Group.Is(NodeCondition.CannotCommit)
        && (command is not LocalCommand || TransactionControl.IsExec(command))
        && OutlastsTimeout(command, args) && MayWaitThroughOutage();

    private static bool OutlastsTimeout(Command command, CommandArgs args) => TransactionControl.IsExec(command)
        || command is ScriptCommand || OutageRules.IsPatient(OutageRules.PolicyOf(command, args));

    /// <summary>A refusal would close the connection, so the barrier is repeated until the outage expires.</summary>
    private bool MayWaitThroughOutage()
    {
        TimeSpan waited = TimeSpan.FromMilliseconds((Platform.TickCount - _waitingSince) ?? 0);
        return waited < OutageRules.TimeoutsUntilExpiry * node.Options.Raft.ForwardingTimeout
            && OutageRules.MayRepeatRead(client.Requests, node.Group);
    }

    private bool IsRead(Command command, CommandArgs args) => command switch
    {
        LocalCommand => false,
        ScriptCommand script => node.Engine.IsRead(script, args),
        _ => TransactionControl.IsExec(command) ? !client.Transaction.HasWrite : !command.EntersLog,
    };

    /// <summary>No barrier passes during a long script, so the commands that may run then are exempt.</summary>
    private bool BatchReachesData()
    {
        RequestQueue requests = client.Requests;
        for (long number = requests.LastPublished + 1; number <= requests.LastStaged; number++)
        {
            ClientRequest request = requests[number];
            bool isExempt = request.Command?.Has(CommandFlags.AllowBusy) == true;
            if (request.Kind == RequestKind.Write || (request.Kind == RequestKind.Read && !isExempt))
                return true;
        }

        return false;
    }

    /// <summary>Other local commands stay prompt, because nodes and operators repair the cluster with them.</summary>
    private static bool ReachesData(LocalCommand command, CommandArgs args)
    {
        bool showsData = command.Role == LocalRole.Observe
            || (command.WaitsAtFollowers && command.NeedsAllWrites(args));
        return command.IsWrite || (showsData && command.Has(CommandFlags.Admin));
    }
}
