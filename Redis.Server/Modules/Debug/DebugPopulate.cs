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
    private readonly IProposer _proposer;
    private readonly string _prefix;
    private readonly long _count;
    private readonly int _size;
    private long _next;

    private DebugPopulate(IProposer proposer, ClientConnection client, long count, string prefix, int size)
    {
        _proposer = proposer;
        _client = client;
        _count = count;
        _prefix = prefix;
        _size = size;
    }

    /// <summary>Starts populating.</summary>
    public static LocalResult Run(IGroupView group, IProposer proposer, ClientConnection client, CommandArgs args,
        RespWriter reply)
    {
        if (!TryParse(proposer, client, args, reply, out DebugPopulate? populate))
            return LocalResult.Replied;

        if (group.RefusalFor(Need.LeaderOrForwarding) is { } refusal)
            return reply.Refuse(refusal);

        populate!.Continue(ProposalFate.Committed); // proposes the first entry
        return LocalResult.Deferred;
    }

    /// <summary>Populates only this node, bypassing the log (RAFT.DEBUG EXEC).</summary>
    public static void RunLocally(IProposer proposer, Databases databases, ClientConnection client, CommandArgs args,
        RespWriter reply)
    {
        if (!TryParse(proposer, client, args, reply, out DebugPopulate? populate))
            return;

        for (long i = 0; i < populate!._count; i++)
        {
            byte[] key = populate.Key(i);
            if (LocalClient.Of(client).Keyspace.Peek(key).IsNone)
                LocalClient.Of(client).Keyspace.SetString(key, populate.Value(i));
        }

        databases.EndEntry(); // no log entry runs here, so do its cleanup explicitly
        reply.Ok();
    }

    private static bool TryParse(IProposer proposer, ClientConnection client, CommandArgs args, RespWriter reply,
        out DebugPopulate? populate)
    {
        populate = null;
        long size = 0;
        bool isValid = Numbers.TryParseInteger(args[2], out long count) && count >= 0;
        if (isValid && args.Count > 4)
            isValid = Numbers.TryParseInteger(args[4], out size) && size is >= 0 and <= int.MaxValue;
        if (!isValid)
        {
            reply.Error(Errors.NotPositive);
            return false;
        }

        populate = new DebugPopulate(proposer, client, count,
            args.Count > 3 ? Encoding.Latin1.GetString(args[3]) : "key",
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
        if (fate == ProposalFate.Committed && _next == _count)
        {
            _client.Complete(reply => reply.Ok());
            return;
        }

        bool isProposed = fate == ProposalFate.Committed && _proposer.ProposeViaLeader(NextEntry(), Continue);
        if (!isProposed)
            _client.Complete(reply => reply.Error(Refusal.InDoubt.Text));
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

        return new RequestHeaders { Database = _client.Requests.Database }.Wrap(TransactionPayload.Build(frames));
    }
}
