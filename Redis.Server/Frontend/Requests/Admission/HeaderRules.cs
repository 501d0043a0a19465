using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// All nodes must apply a request alike, so facts about its client and its node travel in its headers. This type
/// decides which of them a command or a transaction needs. Network thread only.
/// </summary>
/// <remarks>
/// A request with a token may be a retry, which must get its stored reply even above maxmemory. So where another write
/// is refused before it enters the log, this one gets a flag, and is judged when it is applied. So is a script.
/// </remarks>
internal readonly struct HeaderRules(PipelineContext node, ClientConnection client, long slotRevision)
{
    /// <summary>
    /// Whether scripts and SORT, which check permissions while they run, need the user's ACL rules and the commands
    /// that this node has disabled or renamed.
    /// </summary>
    public bool NamesCaller => !client.Info.User.Rights.IsUnrestricted || node.CommandNames.Length > 0;

    private RequestFlags Flags => new()
    {
        IsOutOfMemory = node.Capacity.RefusesBeforeLog,
        SpansGroups = node.Hooks.Router?.SpansGroups(client.Requests) == true,
        LacksReplicas = node.Capacity.Replicas.IsMissed,
        ReleasesToken = client.Lifecycle.IsBehindProxy && node.Capacity.IsOutOfMemory,
        SlotRevision = slotRevision,
    };

    public void Fill(ref RequestHeaders headers, Command command, bool hasToken)
    {
        if (command.NeedsCallerRights)
            AddCaller(ref headers);
        if (command is not ScriptCommand && !hasToken)
            return;

        RequestFlags flags = Flags;
        bool obeysFlag = (flags.IsOutOfMemory && command.Has(CommandFlags.DenyOom))
            || (flags.LacksReplicas && command.ChangesKeys) || (flags.ReleasesToken && command.MayWrite)
            || (flags.SlotRevision != 0 && command.EntersLog);
        if (command is ScriptCommand || obeysFlag)
            AddLimits(ref headers, flags);
    }

    public void Fill(ref RequestHeaders headers, TransactionQueue queue)
    {
        if (queue.HasIdempotencyToken)
        {
            headers.Token = queue.Token;
            headers.ReplyVersion = client.Requests.ProtocolVersion;
            headers.HasLocalReplies = queue.FindLocalReply() is not null;
        }

        if (queue.NeedsCallerRights)
            AddCaller(ref headers);

        bool obeysFlags = queue.HasIdempotencyToken && (queue.ChangesKeys || slotRevision != 0);
        if (queue.HasScript || obeysFlags)
            AddLimits(ref headers, Flags);
    }

    private void AddCaller(ref RequestHeaders headers)
    {
        if (NamesCaller)
            headers.Caller = CallerCache.Serialize(client.Info.User, node.Group.Version, node.CommandNames);
    }

    private void AddLimits(ref RequestHeaders headers, RequestFlags flags)
    {
        headers.Limits = node.Options.Data.ScriptLimits;
        headers.Flags = flags;
    }
}
