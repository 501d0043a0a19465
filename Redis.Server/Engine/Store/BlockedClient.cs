using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>A waiter: a blocked command, such as BLPOP, that waits for data at one of its keys.</summary>
/// <param name="Id">The id of the command's log entry, which identifies the waiter.</param>
/// <param name="Deadline">When it times out, in cluster time; long.MaxValue for never.</param>
/// <param name="Type">The type that it waits for. A key of another type leaves it blocked.</param>
/// <param name="Keys">The keys, in the order of the arguments.</param>
/// <param name="Frame">The command, to be run again when one of the keys appears.</param>
/// <param name="Database">The database of the keys.</param>
internal sealed record BlockedClient(
    EntryPosition Id, long Deadline, RedisType Type, byte[][] Keys, byte[] Frame, int Database = 0)
{
    /// <summary>
    /// Whether this is XREADGROUP. Such a command is rerun when its consumer group may have been deleted, so that the
    /// client gets an error instead of waiting on.
    /// </summary>
    public bool IsGroupRead { get; } = Type == RedisType.Stream && IsXReadGroup(Frame);

    /// <summary>
    /// Whether this may be XREADGROUP with CLAIM (any argument "claim" counts). That command also waits for pending
    /// stream entries to become idle, so a timer wakes it at <see cref="WakeAt"/> to look for them.
    /// </summary>
    public bool HasWakeTimer { get; } = Type == RedisType.Stream && IsXReadGroup(Frame)
        && ContainsArgument(Frame, "$5\r\nclaim\r\n"u8);

    /// <summary>
    /// When to look for a claimable stream entry again. It cannot be derived: an entry may have become claimable sooner
    /// since it was set, and it orders the waiters that are due together.
    /// </summary>
    public long WakeAt { get; set; }

    /// <summary>
    /// Identifies the process that the client is connected to. The high 32 bits are the node id, and the low 32 bits
    /// distinguish the runs of that node. 0 if unknown.
    /// </summary>
    public long IncarnationId { get; init; }

    public int Node => (int)(IncarnationId >> 32);

    /// <summary>
    /// Whether the waiter must not be served, because the leader has changed and the client's node has not yet
    /// confirmed that the client is still connected (<see cref="Commands.BlockingCommands.BeginTerm"/>).
    /// </summary>
    public bool IsSuspended { get; set; }

    /// <summary>The name of the client's user; empty if the entry names none, as with an aclfile.</summary>
    public string User { get; set; } = "";

    /// <summary>
    /// An ACL error that the waiter gets instead of an element when its turn comes, or empty. The client's node
    /// proposes it, for the case that other nodes cannot look up the rights of <see cref="User"/>.
    /// </summary>
    public byte[] PendingError { get; set; } = [];

    /// <summary>The deduplication state if the request has an idempotency token; otherwise null.</summary>
    public OnceWaiter? Once { get; set; }

    /// <summary>Whether the frame is XREADGROUP rather than XREAD, judging by the length of the command name.</summary>
    private static bool IsXReadGroup(ReadOnlySpan<byte> frame) =>
        // The first bulk string is the command name, and "XREADGROUP" has 10 letters.
        frame[frame.IndexOf((byte)'$')..].StartsWith("$10\r\n"u8);

    /// <summary>
    /// Searches the frame for a RESP-encoded word, ignoring case. The word's first 4 bytes are its length header, such
    /// as "$5\r\n".
    /// </summary>
    private static bool ContainsArgument(ReadOnlySpan<byte> frame, ReadOnlySpan<byte> word)
    {
        for (; frame.Length >= word.Length; frame = frame[1..])
        {
            int next = frame.IndexOf(word[..4]);
            if (next < 0 || next + word.Length > frame.Length)
                return false;
            frame = frame[next..];
            if (System.Text.Ascii.EqualsIgnoreCase(frame[..word.Length], word))
                return true;
        }

        return false;
    }
}
