using System.Net.Security;

namespace Redis.Server.Tools.Subcommands;

/// <summary>A node has replied with an error.</summary>
internal sealed class NodeRefusalException(string address, string answer) : IOException($"{address} answers: {answer}")
{
    /// <summary>The error's first sentence.</summary>
    public string Answer { get; } = answer.Split(". ")[0].TrimEnd('.');

    /// <summary>Whether authentication or authorization failed, so that a retry is pointless.</summary>
    public bool IsDenial => LoginRefusal.IsLoginError(Answer);

    /// <summary>The message of any failure, for a tool's user. That of a refused login says how to log in.</summary>
    public static string Explain(Exception failure) => failure is NodeRefusalException { IsDenial: true }
        ? $"{failure.Message.TrimEnd('.')}. For a password set REDISCLI_AUTH, or add --user and --password"
        : failure.Message;
}

/// <summary>Another server, such as a Redis, has replied.</summary>
internal sealed class NotANodeException(string address)
    : IOException($"{address} answers, but is not a node of Redis on Raft");

/// <summary>The credentials and TLS settings with which a tool connects to nodes.</summary>
/// <param name="User">The user; empty for the default user.</param>
/// <param name="Password">The password; empty to skip AUTH.</param>
/// <param name="Tls">Creates the TLS options for a host; null for plain TCP.</param>
internal sealed record NodeAccess(string User, string Password, Func<string, SslClientAuthenticationOptions>? Tls)
{
    // The reply to AUTH from a node that has no password. Like redis-cli, a tool ignores this error, because the
    // password in REDISCLI_AUTH may be meant for other nodes.
    private const string NoPasswordSet = "ERR AUTH <password> called without any password";

    /// <summary>No authentication and no TLS.</summary>
    public static NodeAccess Plain { get; } = new("", "", null);

    /// <summary>These settings as command-line arguments, to pass to another subcommand.</summary>
    public IReadOnlyList<string> Arguments { get; init; } = [];

    /// <summary>Opens an authenticated connection.</summary>
    /// <exception cref="NodeRefusalException">Authentication failed.</exception>
    /// <exception cref="IOException">The connection failed or timed out.</exception>
    public RespClient Connect(string host, int port, TimeSpan timeout)
    {
        RespClient connection = RespDialer.Open(host, port, timeout, Tls?.Invoke(host));
        try
        {
            if (Password.Length > 0)
            {
                string[] request = User.Length > 0 ? ["AUTH", User, Password] : ["AUTH", Password];
                RespReply reply = connection.Call(request);
                if (reply.IsError && !MayNeedNoPassword(reply.Text))
                    throw new NodeRefusalException($"{host}:{port}", reply.Text);
            }

            return connection;
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }

    /// <summary>Sends RAFT.HEALTH, which needs no login, and which even a busy node answers.</summary>
    public NodeVerdict QueryHealth(string address, TimeSpan timeout)
    {
        try
        {
            (string host, int port) = HostPort.Parse(address);
            using RespClient connection = (this with { Password = "" }).Connect(host, port, timeout);
            return new NodeVerdict(connection.Call("RAFT.HEALTH") is { IsError: false } reply ? reply.Text : "");
        }
        catch (Exception exception) when (exception is IOException or FormatException)
        {
            return new NodeVerdict("");
        }
    }

    private bool MayNeedNoPassword(string error) => error.StartsWith(NoPasswordSet, StringComparison.Ordinal)
        || (User.Length == 0 && error == LoginRefusal.UnknownYet);
}
