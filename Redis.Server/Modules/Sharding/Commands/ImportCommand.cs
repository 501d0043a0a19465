namespace Redis.Server.Modules.Sharding;

/// <summary>RAFT.IMPORT: stores keys that another group migrates here.</summary>
internal static class ImportCommand
{
    public static Command Row { get; } = new LocalCommand(
        "raft.import", -5, CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.NoMulti, AclCategories.None, Run);

    private static bool Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        IConsensus consensus = client.Services.Host.Consensus;
        byte[]? refusal = consensus.RefusalUnlessLeader();
        if (refusal is not null && !consensus.IsStarted)
        {
            reply.Raw(refusal);
            return true;
        }

        // Refuse when out of memory, as Redis does for RESTORE. The keys stay in the source group, which reports the
        // error.
        if (refusal is null && client.Services.IsOutOfMemory)
        {
            reply.Raw(Gate.OutOfMemory);
            return true;
        }

        if (ImportRequest.Read(args, out string error) is { } entry && refusal is null)
            return ShardCommands.Propose(client, entry);

        return ShardCommands.Fail(reply, error.Length > 0 ? error : "ERR not leader");
    }
}
