using System.Text;
using Raft.Core;

namespace Redis.Server.Modules.Debugging;

/// <summary>
/// DEBUG POPULATE count [prefix [size]]: creates the missing keys prefix:0, prefix:1, … on all nodes, by proposing a
/// sequence of SETNX entries.
/// </summary>
internal sealed class DebugPopulate
{
    private const int KeysPerEntry = 1000;

    private readonly ClientConnection _client;
    private readonly string _prefix;
    private readonly long _count;
    private readonly int _size;
    private long _next;

    private DebugPopulate(ClientConnection client, long count, string prefix, int size)
    {
        _client = client;
        _count = count;
        _prefix = prefix;
        _size = size;
    }

    /// <summary>Starts populating. Returns false if the reply is deferred until the last entry is applied.</summary>
    public static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryParse(client, args, reply, out DebugPopulate? populate))
            return true;

        IConsensus consensus = client.Services.Host.Consensus;
        // Only the leader may populate. Refusal(null) is the error for a node on which Raft is not running.
        byte[]? refusal = consensus.Read((server, _) => client.Services.Host.Admission.Refusal(server),
            client.Services.Host.Admission.Refusal(null));
        if (refusal is not null)
        {
            reply.Raw(refusal);
            return true;
        }

        populate!.Continue(ProposalFate.Committed); // proposes the first entry
        return false;
    }

    /// <summary>Populates only this node, bypassing the log (RAFT.DEBUG EXEC).</summary>
    public static void RunLocally(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!TryParse(client, args, reply, out DebugPopulate? populate))
            return;

        for (long i = 0; i < populate!._count; i++)
        {
            byte[] key = populate.Key(i);
            if (client.Keyspace.Peek(key).IsNone)
                client.Keyspace.SetString(key, populate.Value(i));
        }

        client.Services.Databases.EndEntry(); // no log entry runs here, so do its cleanup explicitly
        reply.Ok();
    }

    private static bool TryParse(ClientConnection client, CommandArgs args, RespWriter reply,
        out DebugPopulate? populate)
    {
        populate = null;
        long size = 0;
        if (!Numbers.TryParseInteger(args[2], out long count) || count < 0
            || (args.Count > 4 && (!Numbers.TryParseInteger(args[4], out size) || size is < 0 or > int.MaxValue)))
        {
            reply.Error(Errors.NotPositive);
            return false;
        }

        populate = new DebugPopulate(client, count, args.Count > 3 ? Encoding.Latin1.GetString(args[3]) : "key",
            (int)size);
        return true;
    }

    private byte[] Key(long number) => Encoding.Latin1.GetBytes($"{_prefix}:{number}");

    /// <summary>"value:number", truncated or padded with zero bytes to the requested size.</summary>
    private byte[] Value(long number)
    {
        byte[] value = Encoding.Latin1.GetBytes($"value:{number}");
        Array.Resize(ref value, _size == 0 ? value.Length : _size);
        return value;
    }

    /// <summary>Proposes the next entry once the previous one is committed, or replies when done or failed.</summary>
    private void Continue(ProposalFate fate)
    {
        IApplyLoop applyLoop = _client.Services.Host.ApplyLoop;
        if (fate == ProposalFate.Committed && _next == _count)
        {
            applyLoop.Complete(_client.Requests, reply => reply.Ok());
        }
        else if (fate != ProposalFate.Committed
            || !_client.Services.Host.Consensus.ProposeAsLeader(NextEntry(), Continue))
        {
            applyLoop.Complete(_client.Requests, reply => reply.Error(Errors.NotCommitted));
        }
    }

    private byte[] NextEntry()
    {
        List<byte[]> frames = [];
        using RespWriter frame = new();
        for (; frames.Count < KeysPerEntry && _next < _count; _next++)
        {
            frame.Clear();
            frame.ArrayHeader(3);
            frame.BulkString("SETNX"u8);
            frame.BulkString(Key(_next));
            frame.BulkString(Value(_next));
            frames.Add(frame.Written.ToArray());
        }

        return DatabasePayload.Wrap(_client.Requests.Database, TransactionPayload.Build(frames)).ToArray();
    }
}
