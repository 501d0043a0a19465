using System.Net.Sockets;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// A client that survives any fault: it connects to any node, follows MOVED and ASK, abandons requests that time out,
/// and occasionally switches nodes. Some of its connections read from followers.
/// </summary>
/// <param name="groups">The groups to connect to.</param>
/// <param name="random">The source of its random choices.</param>
/// <param name="number">Selects the first node, so that every node has clients.</param>
/// <param name="refused">Called with each rejection and the port of the node that sent it.</param>
internal sealed class ChaosClient(ChaosGroups groups, Random random, int number, Action<int, string> refused)
    : IDisposable
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    private TestClient? _connection;
    private int _requestsLeft;
    private int _turn = number;
    private int _nextPort;
    private int _port;
    private bool _isWatching;

    public string Name { get; } = $"client{number}";

    public Random Random => random;

    /// <summary>Whether followers answer this connection's reads.</summary>
    public bool IsReadOnly { get; private set; }

    /// <summary>
    /// Sends requests as a pipeline and waits for all replies. The outcome is that of the last request.
    /// </summary>
    public async Task<Answer> AskAsync(params Request[] requests)
    {
        if (--_requestsLeft < 0)
            Disconnect();
        if (_connection is null && !await TryConnectAsync())
            return Answer.NotSent;
        try
        {
            Answer answer = Answer.Of(await _connection!.PipelineAsync(requests).WaitAsync(MaxWait));
            bool isSentOn = answer.Fate == RequestOutcome.Failed && !_isWatching
                && answer.Last.AsString.StartsWith("ASK ", StringComparison.Ordinal)
                && (requests.Length == 1 || requests[0].Name == "multi");
            _isWatching = requests[0].Name == "watch";
            if (answer.Fate != RequestOutcome.Done)
            {
                refused(_port, answer.Last.AsString);
                TurnElsewhere(answer.Last.AsString); // which also ends a WATCH whose transaction will not come
            }

            return isSentOn ? await AskThereAsync(PortIn(answer.Last.AsString), requests) : answer;
        }
        catch (Exception exception) when (exception is SocketException or IOException or TimeoutException
            or OperationCanceledException or ObjectDisposedException)
        {
            Disconnect();
            return Answer.Lost;
        }
    }

    public Task<Answer> AskAsync(params string[] words) => AskAsync(new Request(words));

    /// <summary>Sends the next request on the same connection as the last one, which was answered.</summary>
    public void KeepConnection() => _requestsLeft = Math.Max(_requestsLeft, 1);

    /// <summary>Sends the next request on another connection.</summary>
    public void DropConnection() => Disconnect();

    public void Dispose() => Disconnect();

    private async Task<bool> TryConnectAsync()
    {
        IReadOnlyList<ChaosNode> members = groups.Members;
        _port = _nextPort != 0 ? _nextPort : members[_turn % members.Count].Proxy.Port;
        // Do not simply take the next node: clients that waited at the same node would all move together.
        _turn = random.Next();
        _nextPort = 0;
        try
        {
            _connection = await TestClient.ConnectAsync(_port).WaitAsync(MaxWait);
            _requestsLeft = random.Next(10, 200);
            IsReadOnly = random.Next(4) == 0;
            if (!IsReadOnly || await _connection.AskAsync("READONLY").WaitAsync(MaxWait) == "+OK")
                return true;
            Disconnect();
            return false;
        }
        catch (Exception exception) when (exception is SocketException or IOException or TimeoutException
            or OperationCanceledException)
        {
            Disconnect();
            return false;
        }
    }

    private void TurnElsewhere(string refusal)
    {
        Disconnect();
        if (refusal.StartsWith("MOVED ", StringComparison.Ordinal) && random.Next(4) > 0)
            _nextPort = PortIn(refusal);
    }

    private static int PortIn(string redirection) =>
        int.Parse(redirection.Split(':')[^1], System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>ASK redirects only this request to the group that imports the slot.</summary>
    private static async Task<Answer> AskThereAsync(int port, Request[] requests)
    {
        using TestClient there = await TestClient.ConnectAsync(port).WaitAsync(MaxWait);
        Reply[] replies = await there.PipelineAsync([new Request("ASKING"), .. requests]).WaitAsync(MaxWait);
        return Answer.Of(replies[1..]);
    }

    private void Disconnect()
    {
        _connection?.Dispose();
        _connection = null;
    }
}
