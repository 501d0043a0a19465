using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Opens connections over which clients' requests are passed on to a leader.</summary>
internal sealed class ProxyDialer(TransportDialer dial, ILogger logger)
{
    private string _lastFailure = "";

    /// <exception cref="IOException">The node cannot be reached, or refuses this one; the message says why.</exception>
    public async Task<Transport> DialAsync(Func<PeerIdentity> identity, Raft.Core.Member leader)
    {
        await Platform.Yield(); // not under the caller's lock
        try
        {
            Transport transport = await dial(leader.Address, CancellationToken.None).ConfigureAwait(false);
            try
            {
                await PeerHandshake.DialAsync(transport, identity(), leader.Id, PeerPurpose.Proxy)
                    .ConfigureAwait(false);
            }
            catch
            {
                transport.Close();
                throw;
            }

            _lastFailure = "";
            return transport;
        }
        catch (Exception exception) when (exception is IOException or SocketException or OperationCanceledException
            or ObjectDisposedException)
        {
            if (_lastFailure != exception.Message)
            {
                _lastFailure = exception.Message; // one line a reason, not one a request
                logger.LogWarning("Requests cannot be passed on to the leader at {Address}: {Reason}",
                    leader.Address, exception.Message);
            }

            throw new IOException(exception.Message, exception);
        }
    }
}
