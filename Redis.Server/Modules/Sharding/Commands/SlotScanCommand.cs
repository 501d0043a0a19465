using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>RAFT.SCAN cursor slots: one page of the keys in some slots, each with its slot.</summary>
internal sealed class SlotScanCommand(ServerOptions options, Databases databases, IGroupView group,
    IReadBarrier readBarrier, ShardingService sharding)
{
    public static Command Row { get; } = new LocalCommand<SlotScanCommand>(
        "raft.scan", 3, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.NoBarrier,
        AclCategories.None, self => self.Run);

    private LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!ShardCommands.IsLeader(group, reply))
            return LocalResult.Replied;

        if (!SlotRanges.TryParseDashed(Encoding.Latin1.GetString(args[2]), out List<SlotRange> ranges))
            return reply.Fail("ERR couldn't parse slots");

        if (!Numbers.TryParseInteger(args[1], out long cursor) || cursor < 0)
            return reply.Fail("ERR scan returned unexpected reply type");

        // Operators end a migration when the scan finds no key, so the scan must be linearizable.
        return ShardCommands.Read(readBarrier, client, reply, answer =>
        {
            SlotScan scan = new(sharding.State, databases[0], ranges, options.Sharding.ScanSize);
            answer.ArrayHeader(2);
            answer.BulkString(scan.Next(cursor).ToString(CultureInfo.InvariantCulture));
            answer.ArrayHeader(scan.Found.Count);
            foreach (byte[] key in scan.Found)
            {
                answer.ArrayHeader(2);
                answer.BulkString(key);
                answer.Integer(KeySlot.Of(key));
            }
        });
    }
}
