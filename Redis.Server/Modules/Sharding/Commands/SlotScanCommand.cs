using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>RAFT.SCAN cursor slots: one page of the keys in some slots, each with its slot.</summary>
internal static class SlotScanCommand
{
    public static Command Row { get; } = new LocalCommand(
        "raft.scan", 3, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, AclCategories.None, Run);

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (!ShardCommands.IsLeader(client, reply))
            return true;

        if (!SlotRanges.TryParseDashed(Encoding.Latin1.GetString(args[2]), out List<SlotRange> ranges))
            return ShardCommands.Fail(reply, "ERR couldn't parse slots");

        if (!Numbers.TryParseInteger(args[1], out long cursor) || cursor < 0)
            return ShardCommands.Fail(reply, "ERR scan returned unexpected reply type");

        // Operators end a migration when the scan finds no key, so the scan must be linearizable.
        ClientServices services = client.Services;
        return ShardCommands.Read(client, reply, answer =>
        {
            SlotScan scan = new(services.Sharding.State, services.Databases[0], ranges,
                services.Options.Sharding.ScanSize);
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
