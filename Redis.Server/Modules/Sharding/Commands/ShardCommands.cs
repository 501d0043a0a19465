namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The module's commands, and helpers for their handlers. A handler returns true if it has written its reply, and
/// false if the reply is deferred.
/// </summary>
internal static class ShardCommands
{
    public const string NoLeader = "CLUSTERDOWN No raft leader";
    public const string InternalError = "ERR internal error, see the server's log";

    public static IReadOnlyList<Command> Rows { get; } =
        [ShardGroupCommand.Row, MigrateCommand.Row, ImportCommand.Row, SlotScanCommand.Row];

    public static bool Fail(RespWriter reply, string error)
    {
        reply.Error(error);
        return true;
    }

    /// <summary>Whether this node is the leader. If not, the reply redirects the client.</summary>
    public static bool IsLeader(ClientConnection client, RespWriter reply)
    {
        if (client.Services.Host.Consensus.RefusalUnlessLeader() is not { } refusal)
            return true;

        reply.Raw(refusal);
        return false;
    }

    /// <summary>Replies after a read barrier, so that a deposed leader cannot answer from stale state.</summary>
    public static bool Read(ClientConnection client, RespWriter reply, Action<RespWriter> answer) =>
        !client.Services.Host.Consensus.ReadBarrier(isCurrent => client.Services.Host.ApplyLoop.Complete(
            client.Requests, isCurrent ? answer : static late => late.Error(NoLeader)))
        && Fail(reply, NoLeader);

    /// <summary>Replies OK once an entry has been applied, or with its error.</summary>
    public static bool Propose(ClientConnection client, ShardWriter entry) =>
        Defer(client, client.Services.Sharding.Proposals.RunAsync(entry));

    /// <summary>Replies OK if the operation returns null, and otherwise with the error that it returns.</summary>
    public static bool Defer(ClientConnection client, Task<string?> operation)
    {
        return Defer(client, AnswerAsync());

        async Task<Action<RespWriter>> AnswerAsync() => await operation.ConfigureAwait(false) is { } error
            ? reply => reply.Error(error) : static reply => reply.Ok();
    }

    /// <summary>Awaits an operation, which returns the action that writes the reply.</summary>
    public static bool Defer(ClientConnection client, Task<Action<RespWriter>> operation)
    {
        _ = CompleteAsync();
        return false;

        async Task CompleteAsync()
        {
            Action<RespWriter> answer = static reply => reply.Error(InternalError);
            try
            {
                answer = await operation.ConfigureAwait(false);
            }
            catch (IOException exception)
            {
                answer = reply => reply.Error($"ERR {exception.Message}");
            }
            finally
            {
                client.Services.Host.ApplyLoop.Complete(client.Requests, answer);
            }
        }
    }
}
