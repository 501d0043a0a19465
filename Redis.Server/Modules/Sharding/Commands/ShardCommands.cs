namespace Redis.Server.Modules.Sharding;

/// <summary>The commands about several groups, as RedisRaft has them.</summary>
internal static class ShardCommands
{
    public static IReadOnlyList<Command> Rows { get; } = [ShardGroupCommand.Row, MigrateCommand.Row, ImportCommand.Row,
        SlotScanCommand.Row];

    /// <summary>Answers a command that was deferred: OK, or the error.</summary>
    public static void Answer(ClientConnection client, string? error) =>
        Answer(client, error, static reply => reply.Ok());

    /// <summary>Defers a command until an entry is applied, and answers OK.</summary>
    /// <returns>False, for the command's handler.</returns>
    public static bool Propose(ClientConnection client, ShardWriter entry) =>
        Propose(client, entry, static (_, reply) => reply.Ok());

    /// <summary>The same with another reply, which is given the revision of the slots after the entry.</summary>
    public static bool Propose(ClientConnection client, ShardWriter entry, Action<long, RespWriter> answer)
    {
        _ = AnswerAsync();
        return false;

        async Task AnswerAsync()
        {
            long revision = 0;
            string? error = await client.Services.Sharding.Proposals.RunAsync(entry,
                _ => revision = client.Services.Sharding.State.Revision).ConfigureAwait(false);
            Answer(client, error, reply => answer(revision, reply));
        }
    }

    private static void Answer(ClientConnection client, string? error, Action<RespWriter> answer) =>
        client.Services.Host.Application.Complete(client.Requests, reply =>
    {
        if (error is null)
            answer(reply);
        else
            reply.Error(error);
    });

    /// <summary>Whether this node leads; if not, the reply says who does.</summary>
    public static bool Leads(ClientConnection client, RespWriter reply)
    {
        if (client.Services.Host.Consensus.RefusalUnlessLeader() is not { } refusal)
            return true;

        reply.Raw(refusal);
        return false;
    }
}
