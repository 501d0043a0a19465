namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.IMPORT term session key dump [key dump ...]: stores keys that another shard group migrates here. The leader
/// turns the request into a log entry, and replies when that is applied.
/// </summary>
internal sealed class ImportCommand(IGroupView group, NodeCapacity capacity, ShardingService sharding)
{
    public static Command Row { get; } = new LocalCommand<ImportCommand>(
        "raft.import", -5, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti | CommandFlags.NoBarrier,
        AclCategories.None, self => self.Run);

    private LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        byte[]? notLeader = group.RefusalFor(Need.Leader);
        bool isLeader = notLeader is null;

        // A node whose Raft has not started gives its usual refusal. A follower first checks the syntax, and then
        // answers "ERR not leader".
        if (notLeader is not null && !group.IsStarted)
            return reply.Refuse(notLeader);

        // Refuse when out of memory, as Redis does for RESTORE. The keys stay in the source group, which reports the
        // error.
        int length = args.TotalLength;
        if (isLeader && (capacity.IsOutOfMemory || !capacity.HasMemoryFor(length)))
            return reply.Refuse(Gate.OutOfMemory);

        if (isLeader && !capacity.HasDiskSpaceFor(length))
            return reply.Fail("MISCONF The disks of the importing group are nearly full");

        if (ImportRequest.Read(args, out string error) is not { } entry)
            return reply.Fail(error);
        return isLeader ? sharding.Propose(client, entry) : reply.Fail(Refusal.NotLeader.Text);
    }
}
