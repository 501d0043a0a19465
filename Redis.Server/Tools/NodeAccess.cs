using System.Net.Security;

namespace Redis.Server.Tools;

/// <summary>A node has answered, with an error.</summary>
internal sealed class NodeRefusalException(string address, string answer) : IOException($"{address} answers: {answer}")
{
    /// <summary>The error's first sentence.</summary>
    public string Answer { get; } = answer.Split(". ")[0].TrimEnd('.');

    /// <summary>Whether the user, its password or its rights were refused: a retry gets the same answer.</summary>
    public bool IsDenial => LoginRefusal.Is(Answer);
}

/// <summary>How an operator's tool connects to a node: the user, and whether by TLS.</summary>
/// <param name="User">Empty: the default user.</param>
/// <param name="Password">Empty: nobody logs in.</param>
/// <param name="Tls">What to say and to trust in a handshake with a host; null: plain TCP.</param>
internal sealed record NodeAccess(string User, string Password, Func<string, SslClientAuthenticationOptions>? Tls)
{
    // Like redis-cli, a tool goes on when REDISCLI_AUTH is for other nodes.
    private const string NoneNeeded = "ERR AUTH <password> called without any password";

    public static NodeAccess Plain { get; } = new("", "", null);

    /// <summary>The same settings as connection options, for running another subcommand.</summary>
    public IReadOnlyList<string> Arguments { get; init; } = [];

    /// <summary>A connection for commands, logged in.</summary>
    /// <exception cref="NodeRefusalException">The node does not let this user in.</exception>
    /// <exception cref="IOException">There is no connection, or not in time.</exception>
    public RespClient Connect(string host, int port, TimeSpan timeout)
    {
        RespClient connection = RespDialer.Open(host, port, timeout, Tls?.Invoke(host));
        try
        {
            if (Password.Length > 0 && connection.Call(User.Length > 0 ? ["AUTH", User, Password] : ["AUTH", Password])
                is { IsError: true } refusal && !refusal.Text.StartsWith(NoneNeeded, StringComparison.Ordinal))
            {
                throw new NodeRefusalException($"{host}:{port}", refusal.Text);
            }

            return connection;
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }
}
