using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Opens proxy connections to the leaders of other groups.</summary>
internal sealed class ProxyDialer(TransportDialer dial, ILogger logger)
{
    private string _lastFailure = "";

    /// <exception cref="IOException">The node is unreachable, or refuses the handshake.</exception>
    public async Task<Transport> DialAsync(Func<PeerIdentity> identity, Raft.Core.Member leader)
    {
        await Platform.Yield(); // leave the caller's lock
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
                _lastFailure = exception.Message; // log each reason once, not for every request
                logger.LogWarning("Cannot forward requests to the leader at {Address}: {Reason}",
                    leader.Address, exception.Message);
            }

            throw new IOException(exception.Message, exception);
        }
    }
}
