using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Logs in another node, which connects to the client port, and sends AUTH followed by the handshake RAFT.PEER.
/// </summary>
/// <remarks>
/// A peer normally sends this node's own password, the one with which this node logs in at others (PeerCredentials).
/// While the password is being changed, it may send another, which is checked against the ACL users. If these are
/// replicated and this node lags, it may accept a password that the cluster has already revoked. It cannot catch up
/// first, because that may need this very link. VerifyLoginAsync therefore checks such a login again later.
/// </remarks>
internal sealed class PeerAuthenticator(ServerOptions options, IReadBarrier readBarrier, ServerApplyLoop applyLoop,
    NodeStatus nodeStatus, UserDirectory users, Authenticator logins, CommandMeter meter)
{
    /// <summary>
    /// Logs a connection in if its first request is a valid login of a node. Otherwise does nothing and returns false.
    /// </summary>
    /// <param name="client">The new connection.</param>
    /// <param name="command">The command of its first request.</param>
    /// <param name="args">That request.</param>
    /// <param name="following">The input after that request.</param>
    /// <remarks>
    /// Answers the AUTH with which another node opens its connection, on the network thread. Unlike a client's login,
    /// it must not wait for the apply loop, a pause or a read barrier, because each of these may be waiting for the new
    /// link.
    /// </remarks>
    public bool TryAnswerLogin(
        ClientConnection client, Command? command, CommandArgs args, ReadOnlySpan<byte> following)
    {
        if (command == PeerHandshake.Row)
            return TryRefuseMemberWithoutLogin(client, args);

        // A node sends "AUTH user password" to a regular port. ModulePort is an extra one, such as Sentinel's.
        bool isAuthWithUser = command is LocalCommand { Role: LocalRole.Auth } && args.Count == 3;
        if (!isAuthWithUser || client.Info.ModulePort is not null)
            return false;

        ReadOnlySpan<byte> userName = args[1];
        ReadOnlySpan<byte> password = args[2];
        if (!userName.SequenceEqual(ByteText.Encode(options.Raft.ClusterUser)))
            return false;

        // The other members accept this node's edited password only once the group has it. Until then it uses theirs.
        if (!IsOwnPassword(password) && HasEditedRequirePass() && IsPasswordOfGroup(ByteText.Decode(password)))
            options.BorrowedPassword = ByteText.Decode(password);

        // Any password but this node's own may have been revoked. It is therefore tried here only if RAFT.PEER follows,
        // after which the connection cannot act as a client. Otherwise the AUTH takes the path of a client's login.
        bool mayLogInHere = IsOwnPassword(password) || IsPermittedHandshake(client, userName, following);
        bool isAlike = IsOwnPassword(password) && HasEditedRequirePass() && IsHandshakeOfMember(client, following);
        if (isAlike && users.HasRetiredRequirePass && TryRefuseUntilAnotherIsFound(client))
            return true;

        if (isAlike)
            logins.LogInMember(client, userName, password);
        else if (!mayLogInHere || !logins.TryLogIn(client, userName, password))
            return false;

        client.Info.LastCommand = command!.FullName;
        RecordLogin(client, command, args.Frame.ToArray());
        client.AnswerAtOnce("+OK\r\n"u8);
        return true;
    }

    /// <summary>
    /// The login that VerifyLoginAsync must check again; null if users are not replicated, or if the peer gave no
    /// password or this node's own.
    /// </summary>
    public ClientLogin? UnverifiedLoginOf(ClientConnection client)
    {
        if (!users.AreReplicated(nodeStatus) || client.Info.Logins.Current is not { Password.Length: > 0 } login)
            return null;
        return IsHashOfOwnPassword(login.Password) ? null : login;
    }

    /// <summary>
    /// Checks a login again once this node has caught up, and closes the connection if the password was revoked.
    /// Gives up when the connection has ended, which completes <paramref name="receiving"/>.
    /// </summary>
    public async Task VerifyLoginAsync(ClientLogin login, Transport transport, Task receiving)
    {
        while (!receiving.IsCompleted)
        {
            // A read barrier passes once this node has applied all that was committed before it began.
            Completion<bool> caughtUp = new();
            bool hasBegun = nodeStatus.State == NodeState.Up
                && readBarrier.TryBegin(hasPassed => caughtUp.SetResult(hasPassed));
            if (hasBegun && await caughtUp.Task.ConfigureAwait(false))
            {
                if (!login.IsStillValid)
                    transport.Close();

                return;
            }

            await Platform.Delay(options.Raft.ElectionTimeout).ConfigureAwait(false);
        }
    }

    private bool TryRefuseMemberWithoutLogin(ClientConnection client, CommandArgs handshake)
    {
        if (!users.MayLosePassword || options.PeerCredentials is not null || !OpensLinkOfMember(handshake))
            return false;
        if (TryRefuseUntilAnotherIsFound(client))
            return true;

        logins.LogInMember(client, "default"u8, password: []);
        return false;
    }

    /// <summary>
    /// Only the log can remove the password or bring a retired one back, so members whose files agree on that must link
    /// up first. A node allows it only after it has found another such member, or one lost or old file would let a
    /// stranger pose as its leader.
    /// </summary>
    private bool TryRefuseUntilAnotherIsFound(ClientConnection client)
    {
        if (Platform.TickCount < options.AdmitsAlikePeersUntil)
            return false;

        client.AnswerAtOnce(ByteText.Encode($"-{PeerHandshake.LacksPasswordToo}\r\n"));
        return true;
    }

    private bool IsPasswordOfGroup(string password) =>
        users.DefaultOfGroup is { } rights && users.AllowsPeerLogin(rights, password);

    private bool IsOwnPassword(ReadOnlySpan<byte> password) =>
        options.PeerCredentials is { } own && AclPassword.AreEqual(password, ByteText.Encode(own.Password));

    private bool IsHashOfOwnPassword(string hash) =>
        options.PeerCredentials is { } own && hash == AclPassword.Hash(ByteText.Encode(own.Password));

    /// <summary>
    /// Whether the nodes log in with requirepass, and the group's default user refuses this node's. An edit changes
    /// that user only through the log, so the members that have the new password must be able to link up without it.
    /// </summary>
    private bool HasEditedRequirePass() =>
        (users.PeerPasswordHash(options.Raft).Length > 0 || (users.IsGoverned && options.PeerCredentials is null))
        && users.DefaultOfGroup is { } rights && !users.AllowsPeerLogin(rights, options.Security.RequirePass);

    /// <summary>Whether the input opens a link for Raft. A relay would get to the data, so it does not count.</summary>
    private bool IsHandshakeOfMember(ClientConnection client, ReadOnlySpan<byte> input) =>
        TryParseHandshake(client, input, out CommandArgs args) && OpensLinkOfMember(args);

    private bool OpensLinkOfMember(CommandArgs args) =>
        users.Known.Announced.Members.Length > 1 && PeerHandshake.Row.Accepts(args.Count)
        && (args.Count == PeerAcceptor.PurposePosition
            || AclText.Decode(args[PeerAcceptor.PurposePosition]) == PeerHandshake.LaneWord);

    /// <summary>Whether the input begins with a complete RAFT.PEER request that this user may run.</summary>
    private bool IsPermittedHandshake(ClientConnection client, ReadOnlySpan<byte> user, ReadOnlySpan<byte> input) =>
        TryParseHandshake(client, input, out CommandArgs args)
        && users.Find(user) is { } found && !found.Rights.Check(PeerHandshake.Row, args).IsDenied;

    private static bool TryParseHandshake(ClientConnection client, ReadOnlySpan<byte> input, out CommandArgs args)
    {
        args = default;
        RequestParser parser = new() { IsAuthenticated = false };
        if (parser.Parse(input, out int length) != ParseStatus.Complete || parser.Count == 0)
            return false;

        args = parser.Args(parser.Frame(input, length));
        return client.Commands.Lookup(args) == PeerHandshake.Row && PeerHandshake.Row.Accepts(args.Count);
    }

    /// <summary>
    /// Records the login for statistics and MONITOR, because a client may use the nodes' credentials too.
    /// </summary>
    private void RecordLogin(ClientConnection client, Command command, byte[] frame)
    {
        // Queue the work without signalling the apply loop, which could then run on this network thread. Raft's next
        // step signals the loop.
        applyLoop.Add(Work.Run(() =>
        {
            RequestParser parser = new();
            parser.Parse(frame, out _);
            meter.RecordExecuted(command, parser.Args(frame), meter.Start(), failed: false, client.Requests);
        }));
    }
}
