using System.Net;
using System.Net.Sockets;
using Raft.Core;
using Raft.Storage.Links;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// Detects that a whole cluster is being removed, so that its last nodes do not wait for a majority. Helm deletes the
/// nodes' names along with their pods, whereas a namespace keeps the names until its pods have ended.
/// </summary>
internal sealed class TeardownDetector(NodeClient nodeClient)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);
    private static readonly string[] AttemptsRequest = ["RAFT.NODE", "STOPATTEMPTS"];

    private long _stopAttempts;

    // The other voters' StopAttempts at this node's previous attempt, by node id.
    private volatile Dictionary<int, long> _previousAttempts = [];

    /// <summary>How often this node's stop hook has asked. It rises for as long as the hook waits.</summary>
    public long StopAttempts => Interlocked.Read(ref _stopAttempts);

    public void OnStopAttempt() => Interlocked.Increment(ref _stopAttempts);

    /// <summary>Returns the sign of a removal, or null if there is none.</summary>
    public async Task<string?> FindSignAsync(IEnumerable<Member> voters, List<Member> runningOthers, bool isWaiting)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(Timeout);
        Task<bool[]> namesGone = Task.WhenAll(voters.Select(voter => IsNameGoneAsync(voter, limit.Token)));
        bool areAllWaiting = isWaiting && await AreWaitingAsync(runningOthers, limit.Token).ConfigureAwait(false);
        if ((await namesGone.ConfigureAwait(false)).All(isGone => isGone))
            return "no voter's name exists";

        return areAllWaiting ? "all running voters are waiting to stop" : null;
    }

    private static async Task<bool> IsNameGoneAsync(Member voter, CancellationToken cancellation)
    {
        string host = HostPort.Parse(voter.Address).Host;
        if (IPAddress.TryParse(host, out _))
            return false;

        try
        {
            await NameCache.Shared.LookUpAsync(host).WaitAsync(cancellation).ConfigureAwait(false);
            return false;
        }
        catch (Exception exception)
            when (exception is SocketException or ArgumentException or OperationCanceledException)
        {
            // A name server that fails or is silent proves nothing.
            return exception is SocketException { SocketErrorCode: SocketError.HostNotFound or SocketError.NoData };
        }
    }

    private async Task<bool> AreWaitingAsync(List<Member> voters, CancellationToken cancellation)
    {
        long[] attempts = await Task.WhenAll(voters.Select(voter => FetchAttemptsAsync(voter, cancellation)))
            .ConfigureAwait(false);
        Dictionary<int, long> previous = _previousAttempts;
        Dictionary<int, long> current = voters.Select(voter => voter.Id).Zip(attempts)
            .Where(pair => pair.Second >= 0).ToDictionary();
        _previousAttempts = current;
        return voters.All(voter =>
            previous.TryGetValue(voter.Id, out long before) && current.GetValueOrDefault(voter.Id) > before);
    }

    /// <summary>Returns -1 if the voter does not answer.</summary>
    private async Task<long> FetchAttemptsAsync(Member voter, CancellationToken cancellation)
    {
        try
        {
            RespReply reply =
                await nodeClient.CallAsync(voter.Address, AttemptsRequest, cancellation).ConfigureAwait(false);
            return long.TryParse(reply.Text, out long attempts) ? attempts : -1;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return -1;
        }
    }
}
