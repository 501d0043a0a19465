using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Generic;
using Redis.Server.Engine.Types;

namespace Redis.Server.Engine.Execution;

internal static class DataCommands
{
    public static IEnumerable<Command> Rows =>
    [
        .. StringCommands.Rows,
        .. ConditionalCommands.Rows,
        .. ListCommands.Rows,
        .. HashCommands.Rows,
        .. HashExpiryCommands.Rows,
        .. HashFieldCommands.Rows,
        .. SetCommands.Rows,
        .. SortedSetCommands.Rows,
        .. StreamCommands.Rows,
        .. StreamReadCommands.Rows,
        .. StreamGroupCommands.Rows,
        .. StreamPendingCommands.Rows,
        .. StreamInfoCommands.Rows,
        .. StreamDeleteCommands.Rows,
        .. StreamReleaseCommand.Rows,
        .. StreamConfigCommands.Rows,
        .. BitmapCommands.Rows,
        .. BitFieldCommands.Rows,
        .. HyperLogLogCommands.Rows,
        .. CounterCommands.Rows,
        .. IncrementCommand.Rows,
        .. SubstringCommands.Rows,
        .. LongestCommonSubsequence.Rows,
        .. KeyCommands.Rows,
        .. DatabaseCommands.Rows,
        .. BlockingListCommands.Rows,
        .. BlockingSortedSetCommands.Rows,
        .. ExpireCommands.Rows,
        .. ScanCommands.Rows,
        .. ObjectCommands.Rows,
        .. GeoCommands.Rows,
        .. GeoSearchCommands.Rows,
        .. SortCommands.Rows,
        .. DumpCommands.Rows,
        .. WatchCommands.Rows,
        OnceCommand.Row,
        ReleaseCommand.Row,
        ImportRepliesCommand.Row,
    ];
}
