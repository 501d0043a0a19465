namespace Redis.Server.Modules.Sharding;

/// <summary>RAFT.IMPORT: stores keys that another group migrates here.</summary>
internal static class ImportCommand
{
    public static Command Row { get; } = new LocalCommand(
        "raft.import", -5, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, AclCategories.None, Run);

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IConsensus consensus = client.Services.Host.Consensus;
        byte[]? notLeader = consensus.RefusalUnlessLeader();
        // A node whose Raft has not started gives its usual refusal. A follower answers "ERR not leader" below.
        if (notLeader is not null && !consensus.IsStarted)
        {
            reply.Raw(notLeader);
            return true;
        }

        // Refuse when out of memory, as Redis does for RESTORE. The keys stay in the source group, which reports the
        // error.
        int length = args.TotalLength;
        if (notLeader is null && (client.Services.IsOutOfMemory
            || client.Services.UsedMemory + length > HeapBudget.DataCapacity(HeapBudget.Memory)))
        {
            reply.Raw(Gate.OutOfMemory);
            return true;
        }

        RaftReplica replica = client.Services.Host.Replica;
        if (notLeader is null && !replica.Read(_ => replica.Disk.HasSpaceForData(length), true))
            return ShardCommands.Fail(reply, "MISCONF The disks of the importing group are nearly full");

        if (ImportRequest.Read(args, out string error) is { } entry && notLeader is null)
            return ShardCommands.Propose(client, entry);

        return ShardCommands.Fail(reply, error.Length > 0 ? error : "ERR not leader");
    }
}
