namespace Redis.Server.Engine.Entries;

/// <summary>
/// The kinds of log entry payloads, stored in the first byte. A single command is its unmodified RESP frame, which
/// begins with '*'. The values are part of the disk and wire formats and must never change.
/// </summary>
internal static class EntryPayload
{
    /// <summary>One command: its RESP array.</summary>
    public const byte Command = (byte)'*';

    /// <summary>EXEC: the concatenated RESP arrays of the queued commands.</summary>
    public const byte Transaction = 1;

    /// <summary>
    /// Several requests of one connection (<see cref="PipelinePayload"/>). Requires
    /// <see cref="Formats.GroupVersion.Pipelines"/>.
    /// </summary>
    public const byte Pipeline = 52;

    /// <summary>An empty entry. Ticks keep cluster time advancing while no client is writing.</summary>
    public const byte Tick = 2;

    /// <summary>Unblocks a client after a timeout, CLIENT UNBLOCK or a disconnect.</summary>
    public const byte Unblock = 3;

    /// <summary>Delivers or puts back elements popped for blocked clients (<see cref="ClaimPayload"/>).</summary>
    public const byte Claim = 43;

    /// <summary>
    /// Wraps a pop, such as LPOP, whose client speaks RESP3. Other nodes build and keep its reply, in case the client's
    /// node receives the entry only as part of a snapshot. The header is this byte alone.
    /// </summary>
    public const byte Resp3 = 82;

    /// <summary>New values of the replicated options that affect data (<c>DataOptionsProposer</c>).</summary>
    public const byte Options = 16;

    /// <summary>A member's values of the options that hold for the whole group (<c>GroupOptionState</c>).</summary>
    public const byte GroupOptions = 46;

    /// <summary>
    /// A member's memory (<see cref="Memory.GroupMemory"/>), from <see cref="Formats.GroupVersion.MemoryBudget"/>.
    /// </summary>
    public const byte MemberMemory = 60;

    /// <summary>
    /// A member's configured passwords (<see cref="Acl.MemberPasswords"/>), from
    /// <see cref="Formats.GroupVersion.RetiredPasswords"/>.
    /// </summary>
    public const byte MemberPasswords = 62;

    /// <summary>
    /// The users in a member's files (<see cref="Acl.LineAnnouncement"/>), from
    /// <see cref="Formats.GroupVersion.EditedUsers"/>.
    /// </summary>
    public const byte MemberLines = 63;

    /// <summary>
    /// Like <see cref="MemberLines"/>, but with all lines, which are proposals (<see cref="Acl.FileProposals"/>).
    /// Requires <see cref="Formats.GroupVersion.StoredUsers"/>.
    /// </summary>
    public const byte MemberFiles = 64;

    /// <summary>
    /// Begins or ends a <see cref="Commands.WritePause"/>. Requires <see cref="Formats.GroupVersion.LoggedPauses"/>.
    /// </summary>
    public const byte Pause = 65;

    /// <summary>Keys to evict (<see cref="EvictionPayload"/>).</summary>
    public const byte Eviction = 61;

    /// <summary>Like <see cref="GroupOptions"/>, but an edited configuration changes the group's values.</summary>
    public const byte OptionChanges = 77;

    /// <summary>Wraps a payload with its caller's ACL rules (<see cref="CallerPayload"/>).</summary>
    public const byte OnBehalf = 17;

    /// <summary>Wraps a payload with its flags and the limits of its scripts (<see cref="LimitsPayload"/>).</summary>
    public const byte Limits = 18;

    /// <summary>
    /// The leader's decision whether a long-running script continues (<see cref="ScriptAnswerPayload"/>).
    /// </summary>
    public const byte ScriptAnswer = 19;

    /// <summary>
    /// An operator's decision to skip a request of an earlier entry. Raft.Storage writes and reads it, and the engine
    /// ignores it. Requires <see cref="Formats.GroupVersion.Skips"/>.
    /// </summary>
    public const byte Skip = 68;

    /// <summary>
    /// Raises the group version (<see cref="Formats.GroupVersion"/>, one byte). A node of release 0.1.0 does not know
    /// this kind and stops, so it cannot misapply later entries. From version 5 one more byte follows, which only
    /// release 0.4.0 reads. From version 6, the leader's memory follows as in <see cref="MemberMemory"/>, so that no
    /// write is applied without a limit.
    /// </summary>
    public const byte Version = 20;

    /// <summary>
    /// A step of replicating from an upstream Redis (<see cref="SourcePayload"/>). Requires
    /// <see cref="Formats.GroupVersion.Replication"/>.
    /// </summary>
    public const byte Source = 21;

    /// <summary>
    /// Starts or extends the replication stream for Redis replicas (<c>FeedPayload</c>). Requires
    /// <see cref="Formats.GroupVersion.Replication"/>.
    /// </summary>
    public const byte Feed = 22;

    /// <summary>
    /// A change of the shard topology, or a step of slot migration (<c>ShardWriter</c>).
    /// </summary>
    public const byte Shards = 24;

    /// <summary>Wraps the payload of a client that sent ASKING. The header is this byte alone.</summary>
    public const byte Asking = 25;

    /// <summary>Wraps a payload with its proposal id (<c>ProposalIdPayload</c>).</summary>
    public const byte ProposalId = 26;

    /// <summary>
    /// Removes the blocked clients of a node that has left or restarted (<see cref="SessionEndedPayload"/>).
    /// </summary>
    public const byte SessionEnded = 27;

    /// <summary>
    /// A blocking command that is proposed again after its node was wrongly presumed dead
    /// (<see cref="ResumedPayload"/>).
    /// </summary>
    public const byte Resumed = 28;

    /// <summary>A transaction and the keys that its client watches (<see cref="WatchedPayload"/>).</summary>
    public const byte Watched = 29;

    /// <summary>
    /// Like <see cref="Watched"/>, for a first attempt that is checked against <see cref="Store.RecentChanges"/>.
    /// Requires <see cref="Formats.GroupVersion.RecentChanges"/>.
    /// </summary>
    public const byte WatchedRecently = 53;

    /// <summary>Wraps a payload sent by the default user (<see cref="UserPayload"/>).</summary>
    public const byte DefaultUser = 30;

    /// <summary>Wraps a payload with the user who sent it (<see cref="UserPayload"/>).</summary>
    public const byte User = 31;

    /// <summary>Wraps the payload of a new, unauthenticated connection (<see cref="UserPayload"/>).</summary>
    public const byte Anonymous = 32;

    /// <summary>Like <see cref="Resumed"/>, for a command with a token.</summary>
    public const byte ResumedWithToken = 33;

    /// <summary>
    /// A node's numbers of subscribers (<see cref="PubSub.SubscribersPayload"/>). Requires
    /// <see cref="Formats.GroupVersion.SubscriberCounts"/>.
    /// </summary>
    public const byte Subscribers = 38;

    // Setting this bit turns an ASCII letter into lower case.
    private const int LowerCaseBit = 0x20;

    private const int CrLfLength = 2;

    public static readonly byte[] TickBytes = [Tick];

    /// <summary>
    /// Guesses a command's first key without a table lookup: the second word, or the fourth for a script command. Empty
    /// if there is none.
    /// </summary>
    public static ReadOnlySpan<byte> LikelyKey(ReadOnlySpan<byte> payload) => LikelyKey(payload, out _);

    /// <summary>Guesses the first key, and also returns the idempotency token (empty if there is none).</summary>
    public static ReadOnlySpan<byte> LikelyKey(ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> token)
    {
        token = default;
        if (payload[0] != Command)
            return default;

        // Skip the array header. Search for CR, not LF: like Redis, the parser accepts any byte after the CR.
        int nameAt = payload.IndexOf((byte)'\r') + CrLfLength;
        ReadOnlySpan<byte> name = ReadBulk(payload[nameAt..], out ReadOnlySpan<byte> rest);
        if (IsOnceCommand(name) && !rest.IsEmpty)
        {
            token = ReadBulk(rest, out rest);
            name = rest.IsEmpty ? default : ReadBulk(rest, out rest);
        }

        // In a script command, the script and the number of keys precede the first key.
        for (int skipped = RunsScript(name) ? 2 : 0; skipped > 0 && !rest.IsEmpty; skipped--)
            ReadBulk(rest, out rest);

        return name.IsEmpty || rest.IsEmpty ? default : ReadBulk(rest, out _);
    }

    /// <summary>Recognizes RAFT.ONCE. No other write command has a nine-letter name that begins with "ra".</summary>
    private static bool IsOnceCommand(ReadOnlySpan<byte> name) =>
        name.Length == 9 && (name[0] | LowerCaseBit, name[1] | LowerCaseBit) is ('r', 'a');

    /// <summary>Recognizes EVAL, EVALSHA and FCALL. No other command begins with "ev" or "fc".</summary>
    private static bool RunsScript(ReadOnlySpan<byte> name) =>
        name.Length >= 4 && ((name[0] | LowerCaseBit, name[1] | LowerCaseBit) is ('e', 'v') or ('f', 'c'));

    /// <summary>Reads the RESP bulk string at the start of <paramref name="from"/>.</summary>
    private static ReadOnlySpan<byte> ReadBulk(ReadOnlySpan<byte> from, out ReadOnlySpan<byte> rest)
    {
        int length = 0;
        int at = 1; // after the '$'
        for (; from[at] != '\r'; at++)
            length = (length * 10) + from[at] - '0';

        rest = from[(at + CrLfLength + length + CrLfLength)..];
        return from.Slice(at + CrLfLength, length);
    }
}
