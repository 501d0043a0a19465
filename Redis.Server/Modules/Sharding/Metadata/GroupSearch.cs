namespace Redis.Server.Modules.Sharding;

/// <summary>Finds the node of another group that answers a request: any of its nodes may point to their leader.</summary>
internal sealed class GroupSearch(NodeClient nodeClient, RaftSection options)
{
    private const int MostRedirections = 5;

    /// <summary>Its reply, and the connection to it, which the caller closes.</summary>
    /// <param name="addresses">Of nodes of the group, to be asked in turn.</param>
    /// <param name="request">What to ask.</param>
    /// <param name="stop">Ends the search.</param>
    /// <exception cref="IOException">There is none; the message tells what was wrong with the last one.</exception>
    public async Task<(RespClient Client, RespReply Reply)> AskAsync(IEnumerable<string> addresses,
        ReadOnlyMemory<byte> request, CancellationToken stop = default)
    {
        string failure = "none of its nodes is known";
        Queue<string> left = new(addresses);
        for (int redirections = 0; left.TryDequeue(out string? address);)
        {
            using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(stop);
            limit.CancelAfter(options.ConnectionTimeout + options.ResponseTimeout);
            RespClient? client = null;
            try
            {
                client = await nodeClient.ConnectAsync(address, null, limit.Token).ConfigureAwait(false);
                RespReply reply = await client.CallAsync(request, limit.Token).ConfigureAwait(false);
                if (!reply.IsError)
                    return (client, reply);

                failure = $"{address} answers: {reply}";
                if (reply.MovedTo is { } leader && redirections++ < MostRedirections)
                    left = new([leader, .. left]);
            }
            catch (IOException exception)
            {
                failure = exception.Message;
            }

            client?.Dispose();
        }

        throw new IOException(failure);
    }
}
