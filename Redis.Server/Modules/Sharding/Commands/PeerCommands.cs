namespace Redis.Server.Modules.Sharding;

/// <summary>The subcommands of RAFT.SHARDGROUP that only nodes send. They run on the leader.</summary>
internal sealed class PeerCommands(CommandContext context, IGroupView group, IReadBarrier readBarrier,
    ShardingService sharding)
{
    private const string Invalid = "ERR invalid shard group message";

    /// <summary>
    /// HEARD group: replies with the sequence number of the last pub/sub message that was delivered from that group, or
    /// -1. The sender resumes after that message. The second element of the reply is unused, and always -1.
    /// </summary>
    public LocalResult Heard(List<string> words, RespWriter reply)
    {
        ShardState state = sharding.State;
        if (!state.HasOthers)
            return reply.Fail(ShardState.AloneError);

        reply.ArrayHeader(2);
        reply.Integer(state.Messages.DeliveredFrom(words.Count == 3 ? words[2] : "") ?? -1);
        reply.Integer(-1);
        return LocalResult.Replied;
    }

    /// <summary>
    /// KNOWN: replies with the versions of this group's slot table and metadata (<see cref="GroupDigest"/>). A restored
    /// or joining group uses this reply to decide that it has caught up. A deposed leader must therefore not send stale
    /// versions, so the command is served as a linearizable read.
    /// </summary>
    public LocalResult Known(ClientConnection client, RespWriter reply) =>
        ShardCommands.Read(readBarrier, client, reply, answer =>
        {
            ShardState state = sharding.State;
            int version = context.Version;
            ShardTable table = state.TableOrAllSlots(group.Self.ClusterId);

            // A group without a slot table reports that it is alone, unless its first epoch has begun (IsOrdered). So
            // does a group whose version predates the comparison of tables (ShardAgreement).
            if (version < GroupVersion.ShardAgreement || (state.Table is null && !state.Coordination.IsOrdered))
                answer.Error(ShardState.AloneError);
            else
                answer.BulkString(GroupDigest.Write(state, table, version >= GroupVersion.OrderedMetadata).ToBase64());
        });

    /// <summary>
    /// ITEMS lineage: replies with this group's metadata. The coordinator group requests it when this group joins.
    /// </summary>
    public LocalResult Items(ClientConnection client, string? lineage, RespWriter reply) => ShardCommands.Read(
        readBarrier, client, reply,
        answer => answer.BulkString(
            new ShardWriter().Items(sharding.State.SharedItems.ExportForMerge(lineage)).ToBase64()));

    /// <summary>
    /// AWAIT position: a follower asks its leader to wait until all groups have received the changes to users and
    /// functions, up to that position. If the wait times out, the reply names the groups that are still behind.
    /// </summary>
    public LocalResult Await(ClientConnection client, List<string> words, RespWriter reply)
    {
        if (words.Count != 3)
            return reply.Fail(Invalid);

        return ShardCommands.Defer(client, WaitAsync());

        async Task<Action<RespWriter>> WaitAsync()
        {
            string? missing = await sharding.Metadata.WaitForAllAsync(
                ShardReader.FromBase64(words[2], static (ref ShardReader reader) => reader.Position()))
                    .ConfigureAwait(false);
            return answer => answer.BulkString(missing ?? "");
        }
    }

    /// <summary>TELL entry: commits, in this group's log, an entry that another group has sent.</summary>
    public LocalResult Tell(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (args.Count != 3 || SenderOf(args[2], context.Version) is not { } sender)
            return reply.Fail(Invalid);

        // Refuse a sender that is not in the table of groups. It may be a clone of a group, or a new group that this
        // one has not learned of yet.
        return sharding.State.Table?.Find(sender) is null
            ? reply.Fail($"TRYAGAIN shard group {sender} is not known here")
            : sharding.Propose(client, new ShardWriter(args[2]));
    }

    /// <summary>
    /// Parses the whole entry, so that nothing malformed enters the log. Returns the id of the sending group, or null
    /// if the entry is invalid.
    /// </summary>
    private static string? SenderOf(ReadOnlySpan<byte> entry, int version)
    {
        try
        {
            ShardReader reader = new(entry);
            ShardAction action = reader.Byte() == EntryPayload.Shards ? (ShardAction)reader.Byte() : default;

            // Each kind begins with the sender's id, except Table, whose table names the sender as its own group.
            string group = action == ShardAction.Table ? reader.Table().Own.Id : reader.Text();
            switch (action)
            {
                case ShardAction.Table:
                    break;
                case ShardAction.Gossip:
                    _ = (reader.Number(), reader.Items()); // the sender's version, and its changes
                    break;
                case ShardAction.Sync when version >= GroupVersion.OrderedMetadata:
                    // The position from which the changes start (the basis), the position to which they lead, the
                    // changes, and whether the sender waits for this group before it acknowledges a change.
                    _ = (reader.Position(), reader.Position(), reader.Items(), reader.Flag());
                    break;
                case ShardAction.Published:
                    // The number of the preceding message, then the channel and the text of each message.
                    _ = reader.Number();
                    for (int left = reader.Count(); left > 0; left--)
                        _ = (reader.Bytes().Length, reader.Bytes().Length);

                    break;
                default:
                    return null;
            }

            return group;
        }
        catch (Exception exception) when (ShardReader.IsMalformed(exception))
        {
            return null;
        }
    }
}
