using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>RAFT.SCAN cursor slots: the keys of some slots, each with its slot, page by page.</summary>
internal static class SlotScanCommand
{
    public const string NoLeader = "CLUSTERDOWN No raft leader";

    public static Command Row { get; } = new LocalCommand(
        "raft.scan", 3, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, AclCategories.None, Run);

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!ShardCommands.Leads(client, reply))
            return true;

        if (!TryParseSlots(Encoding.Latin1.GetString(args[2]), out List<(int First, int Last)> ranges))
        {
            reply.Error("ERR couldn't parse slots"u8);
            return true;
        }

        if (!Numbers.TryParseInteger(args[1], out long cursor) || cursor < 0)
        {
            reply.Error("ERR scan returned unexpected reply type"u8);
            return true;
        }

        // Whoever moves a slot trusts the answer that nothing is left in it: a leader that is none any more must not
        // give it.
        bool isAsked = client.Services.Host.Consensus.CatchUp(
            isCurrent => client.Services.Host.Application.Complete(client.Requests, answer =>
        {
            if (isCurrent)
            {
                SlotScan scan = new(client.Services.Sharding.State, client.Services.Databases[0], ranges,
                    client.Services.Options.Sharding.ScanSize);
                Write(answer, scan.Next(cursor), scan.Found);
            }
            else
            {
                answer.Error(NoLeader);
            }
        }));
        if (!isAsked)
            reply.Error(NoLeader);

        return !isAsked;
    }

    /// <summary>Slots as "0-100,935".</summary>
    public static bool TryParseSlots(string text, out List<(int First, int Last)> ranges)
    {
        ranges = [];
        return text.Length > 0 && !text.Contains(':', StringComparison.Ordinal)
            && SlotRanges.TryParse(text.Replace('-', ':'), out ranges);
    }

    private static void Write(RespWriter reply, long next, IReadOnlyList<byte[]> keys)
    {
        reply.ArrayHeader(2);
        reply.BulkString(next.ToString(CultureInfo.InvariantCulture));
        reply.ArrayHeader(keys.Count);
        foreach (byte[] key in keys)
        {
            reply.ArrayHeader(2);
            reply.BulkString(key);
            reply.Integer(KeySlot.Of(key));
        }
    }
}
