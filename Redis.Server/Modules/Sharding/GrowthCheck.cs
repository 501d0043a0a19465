namespace Redis.Server.Modules.Sharding;

/// <summary>Keeps a group from meeting a new one while it would found itself again with slots. Thread-safe.</summary>
internal sealed class GrowthCheck(ModuleContext node)
{
    public static bool IsRefusal(string message) => message.Contains(FoundingOptions.Refusal, StringComparison.Ordinal);

    /// <summary>RAFT.NODE FOUNDING: the step that this node needs, or an empty string.</summary>
    public LocalResult ReplyStep(RespWriter reply)
    {
        reply.BulkString(OwnStep());
        return LocalResult.Replied;
    }

    /// <summary>Asks all members. Returns an error reply, or null if the group may grow.</summary>
    public async Task<string?> RunAsync()
    {
        IReadOnlyList<Raft.Core.Member> members = node.Group.Members.LeaderFirst;
        string[] steps = await Task.WhenAll(members.Select(StepOfAsync)).ConfigureAwait(false);
        int at = Array.FindIndex(steps, step => step.Length > 0);
        return at < 0 ? null : $"ERR {FoundingOptions.Refusal}, because the node at {members[at].Address} {steps[at]}";
    }

    private string OwnStep() => FoundingOptions.StepBeforeLink(node.Options.ReadNextStart()) ?? "";

    /// <summary>A member that is down or of an earlier release does not object. It warns once it can.</summary>
    private async Task<string> StepOfAsync(Raft.Core.Member member)
    {
        if (member.Id == node.Group.Self.NodeId)
            return OwnStep();

        await Platform.Yield(); // dialing must not hold up the apply thread
        using CancellationTokenSource limit = Platform.NewTimeout(node.Options.Raft.ResponseTimeout);
        try
        {
            RespReply reply = await node.NodeClient.CallAsync(member.Address, ["RAFT.NODE", "FOUNDING"], limit.Token)
                .ConfigureAwait(false);
            return reply.IsError ? "" : reply.Text;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return "";
        }
    }
}
