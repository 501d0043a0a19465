using System.Net;
using System.Net.Sockets;
using Raft.Storage.Links;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>
/// A Redis, a Sentinel or a node. Each request has a connection of its own, because servers restart during a
/// migration, and Sentinels close the connections of those that they reconfigure.
/// </summary>
internal sealed record RemoteServer(string Address, NodeAccess Access)
{
    // An unknown command's error repeats the arguments, which may be passwords.
    private const string EchoOfArguments = ", with args beginning with";

    /// <summary>Sends a request to a server, or to the cluster's leader.</summary>
    public delegate RespReply Caller(params IReadOnlyList<string> words);

    /// <summary>The limit for connecting, and for each reply.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>What to tell the user if the login is refused.</summary>
    public string LoginAdvice { get; init; } = "";

    /// <summary>What to tell the user if the server closes the connection without a reply.</summary>
    public string TlsAdvice { get; init; } = "";

    /// <summary>The message of a failure, without the arguments of a refused command.</summary>
    public static string Describe(Exception failure) =>
        NodeRefusalException.Explain(failure).Split(EchoOfArguments)[0];

    /// <summary>The forms IP:port of an address; empty if its name is unknown.</summary>
    public static string[] Resolve(string address)
    {
        (string host, int port) = HostPort.Parse(address);
        try
        {
            IPAddress[] found = IPAddress.TryParse(host, out IPAddress? literal) ? [literal]
                : Platform.Wait(NameCache.Shared.ResolveAsync(host, CancellationToken.None));
            return [.. found.OrderBy(ip => ip.AddressFamily).Select(ip => $"{ip}:{port}")];
        }
        catch (Exception exception) when (exception is SocketException or ArgumentException)
        {
            return [];
        }
    }

    /// <summary>Whether two addresses are the same, by their text or by their IP addresses.</summary>
    public static bool AreSame(string one, string other) =>
        HostPort.AreSame(one, other) || Resolve(one).Intersect(Resolve(other)).Any();

    /// <summary>An address as the two arguments of REPLICAOF.</summary>
    public static string[] Words(string address)
    {
        (string host, int port) = HostPort.Parse(address);
        return [host, $"{port}"];
    }

    /// <summary>Another server with the same login.</summary>
    public RemoteServer At(string address) => this with { Address = address };

    /// <summary>Returns the reply, which may be an error. The request must be idempotent.</summary>
    /// <exception cref="IOException">The server does not answer, or refuses the login.</exception>
    public RespReply Call(params IReadOnlyList<string> words) => CallAll([words])[0];

    /// <summary>Sends several requests at once, and returns their replies.</summary>
    public IReadOnlyList<RespReply> CallAll(IReadOnlyList<IReadOnlyList<string>> requests)
    {
        for (int attempt = 1; ; attempt++)
        {
            long start = Platform.Timestamp;
            try
            {
                return Send(requests);
            }
            catch (NodeRefusalException refusal) when (refusal.IsDenial && LoginAdvice.Length > 0)
            {
                throw new IOException($"{refusal.Message.TrimEnd('.')}. {LoginAdvice}", refusal);
            }
            catch (IOException exception) when (exception is not NodeRefusalException)
            {
                // Only a quick failure is retried, which may be a Sentinel's CLIENT KILL.
                bool isQuick = Platform.ElapsedSince(start) < Timeout / 2;
                if (attempt == 1 && isQuick)
                    continue;

                // Only a failure to connect names the server.
                if (exception.Message.Contains(Address, StringComparison.Ordinal))
                    throw;

                string advice = isQuick && TlsAdvice.Length > 0 ? $". {TlsAdvice}" : "";
                throw new IOException($"{Address}: {exception.Message.TrimEnd('.')}{advice}", exception);
            }
        }
    }

    /// <summary>Runs requests between MULTI and EXEC, and throws if any of them fails.</summary>
    public void Transact(params IReadOnlyList<string[]> requests)
    {
        IReadOnlyList<RespReply> replies = CallAll([["MULTI"], .. requests, ["EXEC"]]);
        if (replies.Concat(replies[^1].Items).FirstOrDefault(reply => reply.IsError) is { } refusal)
            throw new IOException($"{Address} answers: {refusal.Text}");
    }

    /// <summary>The first request that the server lacks or denies, or null. They are queued, and never run.</summary>
    public string? FindRefused(params IEnumerable<string> requests)
    {
        if (CallAll([["MULTI"], ["EXEC"]]).Any(reply => reply.IsError))
            return "MULTI and EXEC";

        // A server above its maxmemory queues nothing, but checks that last.
        return requests.FirstOrDefault(line => CallAll([["MULTI"], line.Split(' ')])[^1] is { IsError: true } reply
            && !reply.Text.StartsWith("OOM", StringComparison.Ordinal));
    }

    /// <summary>Like <see cref="Call"/>, but throws if the reply is an error.</summary>
    public RespReply Require(params IReadOnlyList<string> words)
    {
        RespReply reply = Call(words);
        return reply.IsError ? throw new IOException($"{Address} refuses {words[0]}: {reply.Text}") : reply;
    }

    public RaftInfo Info(string section) => new(Require("INFO", section).Text);

    /// <summary>The value of an option; null if the server lacks it, or refuses CONFIG GET.</summary>
    public string? Option(string name) => Call("CONFIG", "GET", name).Items is [_, var value] ? value.Text : null;

    public void SetOption(string name, string value) => Require("CONFIG", "SET", name, value);

    /// <summary>Why a replica's login is refused, or null. Unlike a tool, a replica ignores no error of AUTH.</summary>
    public string? RefusalOf(ReplicaLogin login)
    {
        (string host, int port) = HostPort.Parse(Address);
        using RespClient client = (Access with { Password = "" }).Connect(host, port, Timeout);
        string[] user = login.User.Length > 0 ? [login.User] : [];
        if (login.Password.Length > 0 && client.Call(["AUTH", .. user, login.Password]) is { IsError: true } refusal)
            return refusal.Text.Split(EchoOfArguments)[0];

        return client.Call("PING") is { IsError: true } denial ? denial.Text : null;
    }

    public override string ToString() => Address;

    private RespReply[] Send(IReadOnlyList<IReadOnlyList<string>> requests)
    {
        (string host, int port) = HostPort.Parse(Address);
        using RespClient client = Access.Connect(host, port, Timeout);

        // The name tells the tool's connections from those of applications in CLIENT LIST.
        client.Call("CLIENT", "SETNAME", ReportedRole.ToolName);

        // The first call sends all requests, and each call reads one reply.
        byte[] all = [.. requests.SelectMany(request => RespClient.Request(request))];
        RespReply[] replies = [.. requests.Select((_, i) => client.Call(all.AsMemory(0, i == 0 ? all.Length : 0)))];
        if (replies is [{ IsError: true } first, ..] && first.Text.StartsWith("NOAUTH", StringComparison.Ordinal))
            throw new NodeRefusalException(Address, first.Text);

        return replies;
    }
}
