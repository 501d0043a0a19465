using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Requests;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The clients of a generated run, by name. They send what the schedule says, and record what happens.
/// </summary>
internal sealed class GeneratedClients(SimulatedCluster cluster, RunHistory history, ProxySteps proxies) : IDisposable
{
    private readonly Dictionary<string, ClientHistory> _current = [];
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly RespWriter _frame = new();
    private readonly RespWriter _segment = new();

    // The marker and the token of the transaction that each connection has begun last.
    private readonly Dictionary<ClientHistory, (string? Marker, string? Token)> _transactions = [];

    // How often each token was sent, and the tokens that must not be sent again.
    private readonly Dictionary<string, int> _attempts = [];
    private readonly HashSet<string> _released = [];

    public long RequestsSent { get; private set; }

    public IEnumerable<ClientHistory> Open => _current.Values.Where(client => !client.Connection.IsClosed);

    private Request Login => Request.Parse(history.Login);

    public ClientHistory? Find(string name) => _current.GetValueOrDefault(name);

    /// <summary>Replaces the client's connection by a new one.</summary>
    public ClientHistory Connect(string name, SimulatedNode node) => Connect(name, node, proxies.Find(name, node));

    public ClientHistory Connect(string name, SimulatedNode node, SimulatedProxy? proxy)
    {
        Find(name)?.Close();
        ClientHistory client = _current[name] = new ClientHistory(name, node, proxy, proxy is null ? Now : NowAtAnyNode)
        {
            NeedsLogin = history.Features.HasFlag(Features.Password),
        };
        history.Clients.Add(client);
        if (client.NeedsLogin && name[0] != Workload.Restricted)
            Send(client, [Login]);

        Send(client, Workload.Greeting(name));
        return client;
    }

    /// <summary>Sends requests in one segment, on a new connection if the client's last one has ended.</summary>
    public void Send(string name, IReadOnlyList<Request> requests)
    {
        ClientHistory? client = Find(name);
        if (client is null || client.Connection.IsClosed)
            client = Connect(name, client?.Node is { IsRemoved: false } last ? last : cluster.Members.First());

        Send(client, requests);
    }

    public void Dispose()
    {
        _frame.Dispose();
        _segment.Dispose();
    }

    private static bool IsSettled(Operation operation) =>
        operation.Reply is { } reply && !Replies.IsRefusal(reply.Raw) && !Replies.IsUnknown(reply.Raw);

    private Moment Now(SimulatedNode node) => new(
        cluster.Now, history.Log.Count, node.AppliedIndex,
        node.IsInstallingSnapshot ? -1 : node.ReceivedSnapshots);

    private Moment NowAtAnyNode(SimulatedNode proxy)
    {
        Moment[] nodes = [.. cluster.Members.Where(node => node.IsLoaded).Select(Now)];
        bool isInstalling = cluster.Nodes.Any(node => node.IsInstallingSnapshot);
        return new Moment(cluster.Now, history.Log.Count, nodes.Select(node => node.Applied).DefaultIfEmpty().Min(),
            isInstalling ? -1 : cluster.Nodes.Sum(node => node.ReceivedSnapshots));
    }

    private void Send(ClientHistory client, IReadOnlyList<Request> requests)
    {
        if (client.Connection.IsClosed)
            return;

        _segment.Clear();
        foreach (Request request in requests.SelectMany(
            one => client.NeedsLogin && one.Name == "reset" ? [one, Login] : (Request[])[one]))
        {
            if (!StoresLocalReply(client, request) && Record(client, WithSafeTokens(request)) is { } operation)
            {
                // A proxy may resend a client's own token.
                if (operation.Token is { } token)
                    _attempts[token] = _attempts.GetValueOrDefault(token) + (client.Proxy is null ? 1 : 2);

                operation.SharesEntries |= operation.Token is not null && client.Proxy is not null;
                client.Operations.Add(operation);
                operation.Request.WriteTo(_segment);
                operation.EndOffset = client.Connection.Socket!.BytesSent + _segment.Length;
                RequestsSent++;
            }
        }

        // TCP may split a segment anywhere.
        byte[] bytes = _segment.Written.ToArray();
        int split = cluster.Random.Next(8) == 0 ? cluster.Random.Next(bytes.Length + 1) : 0;
        client.Connection.SendBytes(bytes.AsMemory(0, split));
        client.Connection.SendBytes(bytes.AsMemory(split));
    }

    /// <summary>
    /// A client releases only tokens that it has sent once, so the others in a RAFT.RELEASE are made unknown ones.
    /// It does not wait for their replies, so releases also meet waiting commands and the copies that nodes resend.
    /// </summary>
    private Request WithSafeTokens(Request request)
    {
        if (request.Name != "raft.release")
            return request;

        string[] tokens = [.. request.Args.Skip(1).Select(Encoding.Latin1.GetString)
            .Select(token => _attempts.GetValueOrDefault(token) == 1 ? token : $"not-{token}")];
        _released.UnionWith(tokens);
        return new Request(["RAFT.RELEASE", .. tokens]);
    }

    /// <summary>
    /// Makes the request one that <see cref="EntryKeys"/> tells from all others that may still enter the log, by the
    /// case of the letters in its name. Null if that is not possible: it is left out.
    /// </summary>
    private Operation? Record(ClientHistory client, Request request)
    {
        for (int variant = 0; variant < 1 << Math.Min(request.Args[0].Length, 6); variant++)
        {
            Operation operation = Describe(client, variant == 0 ? request : WithCase(request, variant));
            string? key = KeyOf(client, operation);
            if (operation.Token is { } token && _released.Contains(token))
                return operation.Name == "exec" ? Describe(client, new Request("DISCARD")) : null;
            if (key is null)
                return operation;

            if (!history.ByEntryKey.TryGetValue(key, out List<Operation>? same))
                history.ByEntryKey[key] = same = [];

            if (same.Count > 0 && (operation.Token is not null || operation.Name == "exec"))
            {
                // A client repeats a token only when it has given up on the last attempt.
                if (same[^1] is { Reply: null, Client.Connection.IsClosed: false })
                    return operation.Name == "exec" ? Describe(client, new Request("DISCARD")) : null;

                operation.SharesEntries = same[^1].SharesEntries = true;
            }
            else if (same.Count > 0 && !IsSettled(same[^1]))
            {
                continue;
            }

            same.Add(operation);
            return operation;
        }

        return null;
    }

    /// <summary>
    /// Whether a script would store a reply on which nodes agree only in a later group version. Until the upgrade ends
    /// they must behave like the earlier release, whose replicas then differ.
    /// </summary>
    private bool StoresLocalReply(ClientHistory client, Request request) => history.Features.HasFlag(Features.Upgrade)
        && request.Args is [_, var script, _, _, _, ..] && Ascii.Equals(script, Workload.StoringScript)
        && Describe(client, new Request(request.Args[4..])).Command is { } called
        && called.Has(CommandTraits.NodeLocalReply) && client.Node.Server.Context.Version < called.LeaderReplySince;

    private static Request WithCase(Request request, int variant) => new(
    [
        [.. request.Args[0].Select((letter, i) =>
            char.IsAsciiLetter((char)letter) && i < 6 && ((variant >> i) & 1) == 1 ? (byte)(letter ^ 0x20) : letter)],
        .. request.Args[1..],
    ]);

    /// <summary>The key of the entries that may carry the request; null if there will be none.</summary>
    private string? KeyOf(ClientHistory client, Operation operation)
    {
        (string? marker, string? token) = _transactions.GetValueOrDefault(client);
        if (operation.Name is "exec" or "discard" or "reset")
        {
            _transactions.Remove(client);
            operation.Token = operation.Name == "exec" ? token : null;
            return operation.Name == "exec" ? marker : null;
        }

        if (EntryKeys.OfMarker(operation.Request) is { } first)
        {
            _transactions[client] = (marker ?? first, token);
        }
        else if (marker is not null && operation.Name == "raft.once")
        {
            _transactions[client] = (marker, Encoding.Latin1.GetString(operation.Request.Args[1]));
        }
        else if (marker is null && operation.Command is { Handler: not null } and not LocalCommand)
        {
            return operation.Token is { } own ? EntryKeys.OfToken(own)
                : MayEnterLog(operation) ? EntryKeys.OfFrame(operation.Frame) : null;
        }

        return null;
    }

    private static bool MayEnterLog(Operation operation) =>
        LogReplay.Writes(operation) || operation.Command!.MayWrite
            || operation.Name is "pfcount" or "eval_ro" or "fcall_ro";

    private Operation Describe(ClientHistory client, Request request)
    {
        bool hasToken = request.Args.Length > 2 && Ascii.EqualsIgnoreCase(request.Args[0], "raft.once"u8);
        Request inner = hasToken ? new Request(request.Args[2..]) : request;
        while (inner.Args.Length > 1 && Ascii.EqualsIgnoreCase(inner.Args[0], "raft"u8))
            inner = new Request(inner.Args[1..]);

        _frame.Clear();
        inner.WriteTo(_frame);
        byte[] frame = _frame.Written.ToArray();
        _parser.Parse(frame, out _);
        CommandArgs args = _parser.Args(frame);
        Command? command = Workload.Table.Lookup(args) is { } named && named.Accepts(args.Count) ? named : null;
        return new Operation(client, request, command, frame, client.Now)
        {
            Inner = inner,
            Token = hasToken ? Encoding.Latin1.GetString(request.Args[1]) : null,
            MayPop = command is not (null or ScriptCommand) && command.Pops(args)
                && (!hasToken || command.MayWait(args)),
            MayBlockForever = command?.MayWait(args) == true && !inner.Args[^1].AsSpan().StartsWith("0."u8),
        };
    }
}
