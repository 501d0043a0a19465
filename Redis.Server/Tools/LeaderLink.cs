using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>A connection to the leader of one group, which follows redirections and leader changes.</summary>
internal sealed class LeaderLink(NodeAccess access, IReadOnlyList<string> addresses) : IDisposable
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    private RespClient? _connection;
    private int _next; // the index in Addresses, modulo its length, of the next node to try

    public TimeSpan ReplyTimeout { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>How long a call keeps looking for a leader.</summary>
    public TimeSpan RetryTimeout { get; set; } = TimeSpan.FromSeconds(60);

    /// <summary>The nodes to try when the leader is unknown.</summary>
    public IReadOnlyList<string> Addresses { get; set; } = addresses;

    /// <summary>The node that received the last request.</summary>
    public string Address { get; private set; } = addresses[0];

    /// <inheritdoc cref="Call(ReadOnlyMemory{byte})"/>
    public RespReply Call(params IReadOnlyList<string> words) => Call(RespClient.Request(words));

    /// <summary>
    /// Returns the leader's reply, which may be an error. The request must be idempotent, because it is retried after a
    /// lost connection.
    /// </summary>
    /// <exception cref="IOException">No leader has replied in time; the message has the last failure.</exception>
    public RespReply Call(ReadOnlyMemory<byte> request) => Find<RespReply>(minAttempts: 1, connection =>
    {
        RespReply reply = connection.Call(request);
        if (reply.IsFromNonLeader || reply.IsOutcomeUnknown)
            return (Result: null, Failure: $"{Address} answers: {reply.Text}", Leader: reply.MovedTo);

        return (Result: reply, Failure: "", Leader: null);
    });

    /// <summary>
    /// Runs the callback against one node after another until it returns a Result. Without one, the callback returns
    /// the reason (Failure), and the address to try next (Leader) if the node has named one. The search fails once
    /// RetryTimeout has passed and minAttempts attempts were made, or as soon as all nodes have rejected the
    /// credentials.
    /// </summary>
    /// <exception cref="IOException">The time and the attempts are used up.</exception>
    public T Find<T>(int minAttempts, Func<RespClient, (T? Result, string Failure, string? Leader)> ask)
        where T : class
    {
        long start = Platform.Timestamp;
        HashSet<string> denied = [];
        for (int attempt = 1; ; attempt++)
        {
            string failure;
            try
            {
                _connection ??= Connect();
                (T? result, failure, string? leader) = ask(_connection);
                if (result is not null)
                    return result;

                if (leader is not null && leader != Address)
                {
                    SwitchTo(leader);
                    // Follow a redirect at once during the first half of RetryTimeout. After that, go through the
                    // timeout check and the pause below, so that a redirect loop ends.
                    if (Platform.ElapsedSince(start) < RetryTimeout / 2)
                        continue;
                }
                else
                {
                    SwitchToNext(); // this node may be cut off from the leader
                }
            }
            catch (IOException exception)
            {
                // Give up early once every node has rejected the credentials.
                if (exception is NodeRefusalException { IsDenial: true })
                {
                    bool isNewDenial = denied.Add(Address);
                    if (isNewDenial && denied.IsSupersetOf(Addresses))
                        throw;
                }

                bool namesNode = exception.Message.Contains(Address, StringComparison.Ordinal);
                failure = namesNode ? exception.Message : $"{Address}: {exception.Message}";
                SwitchToNext();
            }

            if (Platform.ElapsedSince(start) > RetryTimeout && attempt >= minAttempts)
                throw new IOException(failure);

            Platform.Sleep(RetryInterval);
        }
    }

    public void Dispose() => _connection?.Dispose();

    private RespClient Connect()
    {
        (string host, int port) = HostPort.Parse(Address);
        return access.Connect(host, port, ReplyTimeout);
    }

    private void SwitchToNext()
    {
        if (Addresses[_next % Addresses.Count] == Address)
            _next++; // skip the node that has just failed

        string address = Addresses[_next % Addresses.Count];
        _next++;
        SwitchTo(address);
    }

    private void SwitchTo(string next)
    {
        _connection?.Dispose();
        _connection = null;
        Address = next;
    }
}
