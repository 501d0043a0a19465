namespace Redis.Server.Modules.Sharding;

/// <summary>The module's commands, and helpers for their handlers.</summary>
internal static class ShardCommands
{
    public const string InternalError = "ERR internal error, see the server's log";

    public static IReadOnlyList<Command> Rows { get; } =
        [ShardGroupCommand.Row, MigrateCommand.Row, ImportCommand.Row, SlotScanCommand.Row];

    /// <summary>Whether this node is the leader. If not, the reply redirects the client.</summary>
    public static bool IsLeader(IGroupView group, RespWriter reply)
    {
        if (group.RefusalFor(Need.Leader) is not { } refusal)
            return true;

        reply.Raw(refusal);
        return false;
    }

    /// <summary>Replies after a read barrier, so that a deposed leader cannot answer from stale state.</summary>
    public static LocalResult Read(IReadBarrier readBarrier, ClientConnection client, RespWriter reply,
        Action<RespWriter> answer)
    {
        bool hasBegun = readBarrier.TryBegin(isCurrent => client.Complete(isCurrent ? answer : Refuse));
        return hasBegun ? LocalResult.Deferred : reply.Fail(Refusal.NoLeader.Text);

        static void Refuse(RespWriter writer) => writer.Error(Refusal.NoLeader.Text);
    }

    /// <summary>Replies OK if the operation returns null, and otherwise with the error that it returns.</summary>
    public static LocalResult Defer(ClientConnection client, Task<string?> operation)
    {
        return Defer(client, AnswerAsync());

        async Task<Action<RespWriter>> AnswerAsync()
        {
            string? error = await operation.ConfigureAwait(false);
            if (error is not null)
                return reply => reply.Error(error);

            return static reply => reply.Ok();
        }
    }

    /// <summary>Awaits an operation, which returns the action that writes the reply.</summary>
    public static LocalResult Defer(ClientConnection client, Task<Action<RespWriter>> operation)
    {
        _ = CompleteAsync();
        return LocalResult.Deferred;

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
            catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
            {
                client.ReportInternalError(exception);
            }
            finally
            {
                client.Complete(answer);
            }
        }
    }
}
