namespace Redis.Server.Frontend;

/// <summary>
/// Answers the AUTH with which another node opens its connection, on the network thread. Unlike a client's login, it
/// must not wait for the apply loop, a pause or a read barrier, because each of these may be waiting for the new link.
/// </summary>
internal static class PeerLogin
{
    /// <summary>
    /// Logs a connection in if its first request is a valid login of a node. Otherwise does nothing and returns false.
    /// </summary>
    /// <param name="client">The new connection.</param>
    /// <param name="command">The command of its first request.</param>
    /// <param name="args">That request.</param>
    /// <param name="following">The input after that request.</param>
    public static bool TryAnswer(
        ClientConnection client, Command? command, CommandArgs args, ReadOnlySpan<byte> following)
    {
        ServerOptions options = client.Services.Options;
        if (command is not { Name: "auth" } || args.Count != 3 || client.Session.ModulePort is not null
            || !args[1].SequenceEqual(ByteText.Encode(options.Raft.ClusterUser)))
        {
            return false;
        }

        // While a password is being changed, a node may send another one than this node would. That is accepted only
        // before a handshake, which ends the connection's life as a client. A client therefore cannot use this path to
        // log in at a lagging node with a revoked password.
        bool isOwnPassword = options.PeerCredentials is { } own
            && AclPassword.AreEqual(args[2], ByteText.Encode(own.Password));
        if (!(isOwnPassword || IsPermittedHandshake(client, args[1], following))
            || !ConnectionCommands.TryLogIn(client, args[1], args[2]))
        {
            return false;
        }

        client.Session.LastCommand = command.FullName;
        Record(client, command, args.Frame.ToArray());
        client.AnswerAtOnce("+OK\r\n"u8);
        return true;
    }

    private static bool IsPermittedHandshake(ClientConnection client, ReadOnlySpan<byte> user, ReadOnlySpan<byte> input)
    {
        RequestParser parser = new() { IsAuthenticated = false };
        if (parser.Parse(input, out int length) != ParseStatus.Complete || parser.Count == 0)
            return false;

        CommandArgs args = parser.Args(parser.Frame(input, length));
        Command peer = ConnectionCommands.Peer;
        return client.Commands.Lookup(args) == peer && peer.Accepts(args.Count)
            && client.Services.Users.Find(user)?.Rights.Check(peer, args).IsDenied == false;
    }

    /// <summary>Clients may share the nodes' credentials, so statistics and MONITOR still see the login.</summary>
    private static void Record(ClientConnection client, Command command, byte[] frame)
    {
        ClientServices services = client.Services;

        // The work is only queued, since signalling could run the apply loop on this thread. Raft's next step signals.
        services.Host.ApplyLoop.Add(Work.Run(() =>
        {
            services.LocalParser.Parse(frame, out _);
            services.Meter.RecordExecuted(
                command, services.LocalParser.Args(frame), services.Meter.Start(), false, client.Requests);
        }));
    }
}
