namespace Redis.Server.Entries;

/// <summary>
/// First byte of an application entry's payload. A single command is its RESP frame as it came, which begins with '*';
/// everything else has a number of its own. On disk and on the wire: the numbers never change.
/// </summary>
internal static class EntryPayload
{
    /// <summary>One command: its RESP array.</summary>
    public const byte Command = (byte)'*';

    /// <summary>EXEC: the RESP arrays of the queued commands, one after the other.</summary>
    public const byte Transaction = 1;

    /// <summary>Only its time, which lets cluster time catch up with the leader's clock.</summary>
    public const byte Tick = 2;

    /// <summary>Ends the wait of a blocked client: a time-out, CLIENT UNBLOCK, a closed connection.</summary>
    public const byte Unblock = 3;

    /// <summary>The values of the options that decide data, from this entry on (<c>SharedOptions</c>).</summary>
    public const byte Options = 16;

    /// <summary>A payload and the ACL rules of the user on whose behalf it runs.</summary>
    public const byte OnBehalf = 17;

    /// <summary>Another payload, and what its scripts may use (<see cref="LimitsPayload"/>).</summary>
    public const byte Limits = 18;

    /// <summary>Whether a script that has run for a while goes on (<see cref="ScriptAnswerPayload"/>).</summary>
    public const byte ScriptAnswer = 19;

    /// <summary>
    /// What all members understand from here on (<see cref="Data.GroupVersion"/>), one byte. Release 0.1.0 stops at it,
    /// and so cannot miss what follows.
    /// </summary>
    public const byte Version = 20;

    /// <summary>
    /// A step in following a Redis (<see cref="SourcePayload"/>), from <see cref="Data.GroupVersion.Replication"/> on.
    /// </summary>
    public const byte Source = 21;

    /// <summary>
    /// Plain replicas are to be fed (<see cref="FeedPayload"/>), from <see cref="Data.GroupVersion.Replication"/> on.
    /// </summary>
    public const byte Feed = 22;

    /// <summary>
    /// What happens to the groups that share the slots, and to keys that move between them
    /// (<see cref="Shards.ShardWriter"/>).
    /// </summary>
    public const byte Shards = 24;

    /// <summary>Another payload, of a client that has sent ASKING before (<see cref="AskingPayload"/>).</summary>
    public const byte Asking = 25;

    /// <summary>Another payload, and which node's client asked for it (<see cref="NamedPayload"/>).</summary>
    public const byte Named = 26;

    /// <summary>A node's clients wait no longer (<see cref="RunOverPayload"/>).</summary>
    public const byte RunOver = 27;

    /// <summary>A command that waited before (<see cref="ResumedPayload"/>).</summary>
    public const byte Resumed = 28;

    /// <summary>A transaction and the keys that its client watches (<see cref="WatchedPayload"/>).</summary>
    public const byte Watched = 29;

    /// <summary>Another payload, sent by the default user (<see cref="UserPayload"/>).</summary>
    public const byte DefaultUser = 30;

    /// <summary>Another payload, and the user who sent it (<see cref="UserPayload"/>).</summary>
    public const byte User = 31;

    /// <summary>Another payload, of a new connection that has given no password (<see cref="UserPayload"/>).</summary>
    public const byte Anonymous = 32;

    /// <summary>A command with a token that waited before (<see cref="ResumedPayload"/>).</summary>
    public const byte ResumedWithToken = 33;

    public static readonly byte[] TickBytes = [Tick];

    /// <summary>
    /// The argument that is most often the first key: the second word, or the fourth of a command that runs a script.
    /// Empty if there is none.
    /// </summary>
    public static ReadOnlySpan<byte> LikelyKey(ReadOnlySpan<byte> payload) => LikelyKey(payload, out _);

    /// <summary>The same, and the request's token; empty if it has none.</summary>
    public static ReadOnlySpan<byte> LikelyKey(ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> token)
    {
        token = default;
        if (payload[0] != Command)
            return default;

        // As in Redis, a line of a request ends with CR and any one byte, so there may be no LF.
        ReadOnlySpan<byte> name = Bulk(payload[(payload.IndexOf((byte)'\r') + 2)..], out ReadOnlySpan<byte> rest);
        if (HasToken(name) && !rest.IsEmpty)
        {
            token = Bulk(rest, out rest);
            name = rest.IsEmpty ? default : Bulk(rest, out rest);
        }

        for (int skipped = RunsScript(name) ? 2 : 0; skipped > 0 && !rest.IsEmpty; skipped--)
            Bulk(rest, out rest);

        return name.IsEmpty || rest.IsEmpty ? default : Bulk(rest, out _);
    }

    /// <summary>RAFT.ONCE: no other command with so long a name that changes data begins like this.</summary>
    private static bool HasToken(ReadOnlySpan<byte> name) =>
        name.Length == 9 && (name[0] | 0x20, name[1] | 0x20) is ('r', 'a');

    /// <summary>EVAL, EVALSHA, FCALL: no other commands begin like these.</summary>
    private static bool RunsScript(ReadOnlySpan<byte> name) =>
        name.Length >= 4 && ((name[0] | 0x20, name[1] | 0x20) is ('e', 'v') or ('f', 'c'));

    private static ReadOnlySpan<byte> Bulk(ReadOnlySpan<byte> from, out ReadOnlySpan<byte> rest)
    {
        int length = 0;
        int at = 1; // behind the '$'
        for (; from[at] != '\r'; at++)
            length = (length * 10) + from[at] - '0';

        rest = from[(at + 2 + length + 2)..];
        return from.Slice(at + 2, length);
    }
}
