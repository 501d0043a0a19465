using System.Globalization;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Clients;

/// <summary>A client's line in CLIENT LIST. https://redis.io/docs/latest/commands/client-list/</summary>
internal static class ClientDescription
{
    // Redis reports a fixed reply buffer of this size (obl) and an overflow list (omem). This server has a single
    // output queue, and reports its first bytes as obl and the rest as omem.
    private const int ReplyBuffer = 16 * 1024;

    /// <summary>Describes a client, with the last command received from it.</summary>
    public static string Describe(ClientConnection client) => Describe(client, client.Info.LastCommand);

    /// <summary>
    /// Describes a client, with the command that is executing. In a pipeline, that command may differ from the last
    /// command received.
    /// </summary>
    public static string DescribeWithRunningCommand(ClientConnection client) =>
        client.Requests.Head is { } running ? Describe(client, running.Command?.FullName ?? "exec") : Describe(client);

    private static string Describe(ClientConnection client, string command)
    {
        ClientInfo info = client.Info;
        Subscriptions subscriptions = LocalClient.Of(client).Subscriptions;
        long now = Platform.TickCount;
        (int used, int free) = client.QueryBuffer;
        Traffic traffic = client.Traffic;
        long waiting = client.Output.QueuedBytes;
        long overflow = Math.Max(0, waiting - ReplyBuffer);
        (int multi, long multiBytes) = SizeOfTransaction(client);
        return string.Create(CultureInfo.InvariantCulture,
            $"id={info.Id} addr={info.Address} laddr={info.LocalAddress} fd={client.Handle} name={info.Name} age={info.AgeSeconds} " +
            $"idle={(now - info.LastActiveAt) / 1000} flags={Flags(client)} db={client.Requests.Database} sub={subscriptions.Count(SubscriptionKind.Channel)} " +
            $"psub={subscriptions.Count(SubscriptionKind.Pattern)} ssub={subscriptions.Count(SubscriptionKind.ShardChannel)} multi={multi} " +
            $"watch={client.Requests.Watches?.Count ?? 0} qbuf={used} qbuf-free={free} argv-mem={LocalClient.Of(client).ArgumentBytes} multi-mem={multiBytes} rbs={ReplyBuffer} rbp={Math.Min(waiting, ReplyBuffer)} " +
            $"obl={Math.Min(waiting, ReplyBuffer)} oll={(overflow + ReplyBuffer - 1) / ReplyBuffer} omem={overflow} " +
            $"omem-shared=0 omem-unshared={overflow} tot-mem={client.MemoryBytes} events={(waiting > 0 ? "rw" : "r")} " +
            $"cmd={command} user={info.User.Name} redir={client.Requests.Tracking?.Redirect ?? -1} " +
            $"resp={client.Requests.ProtocolVersion} lib-name={info.LibraryName} lib-ver={info.LibraryVersion} " +
            $"io-thread=0 tot-net-in={traffic.BytesIn} tot-net-out={traffic.BytesOut} tot-cmds={traffic.Requests} " +
            $"read-events={traffic.Reads} avg-pipeline-len-sum={traffic.Requests} avg-pipeline-len-cnt={traffic.Reads}");
    }

    /// <summary>A transaction is shown from MULTI until its reply. The count is -1 if there is none.</summary>
    private static (int Count, long Bytes) SizeOfTransaction(ClientConnection client)
    {
        TransactionQueue transaction = client.Transaction;
        if (transaction.IsOpen)
            return (transaction.Frames.Count, transaction.Bytes);

        (long number, int count, long bytes) = transaction.LastExec;
        return number > client.Requests.LastAnswered ? (count, bytes) : (-1, 0);
    }

    /// <summary>The flags field, in Redis's order.</summary>
    private static string Flags(ClientConnection client)
    {
        string flags = string.Concat(
            client.IsReplica ? "S" : "",
            client.IsMonitor ? "O" : "",
            client.HasSubscriptions ? "P" : "",
            SizeOfTransaction(client).Count >= 0 ? "x" : "",
            client.IsPaused || client.Requests.Blocking.BlockedEntry is not null
                || client.Requests.Blocking.Wait is not null ? "b" : "",
            client.Requests.Tracking is not null ? "t" : "",
            client.Requests.Tracking is { IsRedirectBroken: true } ? "R" : "",
            client.Requests.Tracking?.Has(TrackingModes.Broadcast) == true ? "B" : "",
            client.Requests.Watches is { IsDirty: true } ? "d" : "",
            client.Info.IsOnUnixSocket ? "U" : "",
            client.Requests.AllowsFollowerReads ? "r" : "",
            client.Info.IsExemptFromEviction ? "e" : "",
            client.Requests.IsNoTouch ? "T" : "");
        return flags.Length > 0 ? flags : "N";
    }
}
