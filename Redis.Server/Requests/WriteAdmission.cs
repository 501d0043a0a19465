using Raft.Storage;
using Redis.Server.Engine.Scripting;

namespace Redis.Server;

/// <summary>
/// The leader's check of disk space and memory, right before a write enters the log. It applies to all writes, whether
/// they come from the leader's own clients or were forwarded, queued or proposed again. The limit on entry size is
/// checked by Raft, not here. Called under the consensus lock.
/// </summary>
internal sealed class WriteAdmission(CommandTable table, IConsensusHost host)
{
    /// <summary>Redis uses this error code when it cannot save.</summary>
    private static readonly byte[] DiskIsFull =
        "-MISCONF The cluster's disks are nearly full: commands that may add data are refused until there is room. Reading and deleting go on\r\n"u8.ToArray();

    private readonly PayloadCommands _commands = new(table);

    /// <summary>The error reply to a write that <see cref="Check"/> has refused.</summary>
    /// <param name="command">The refused command; null for a transaction.</param>
    /// <param name="reason">The result of the check.</param>
    public byte[] ReplyTo(Command? command, ProposalRefusal reason)
    {
        byte[] error = reason == ProposalRefusal.DiskIsFull ? DiskIsFull : host.MemoryRefusal;
        return command is null ? [.. "-EXECABORT Transaction discarded because of: "u8, .. error.AsSpan(1)] : error;
    }

    /// <summary>The error reply; null if the write may enter the log.</summary>
    public byte[]? RefusalOf(ClientRequest write) =>
        Check(write.Payload.Span) is not ProposalRefusal.None and var reason ? ReplyTo(write.Command, reason) : null;

    /// <summary>Why a payload may not enter the log, or <see cref="ProposalRefusal.None"/>.</summary>
    public ProposalRefusal Check(ReadOnlySpan<byte> payload) => !FitsOnDisk(payload) ? ProposalRefusal.DiskIsFull
        : host.IsOutOfMemory && NeedsMemory(payload) ? ProposalRefusal.OutOfMemory
        : ProposalRefusal.None;

    /// <summary>
    /// When the disk is nearly full, the remaining space is reserved for writes that add no data, such as DEL.
    /// </summary>
    private bool FitsOnDisk(ReadOnlySpan<byte> payload) =>
        host.Disk.HasSpaceForData(payload.Length)
        || (host.Disk.HasSpaceForChanges(payload.Length) && !MayAddData(payload));

    /// <summary>
    /// Whether the write must be refused above maxmemory. Scripts and requests with an idempotency token (RAFT.ONCE)
    /// are exempt: their entries carry an out-of-memory flag, which is checked when they are applied.
    /// </summary>
    private bool NeedsMemory(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, static command => command.Has(CommandFlags.DenyOom) && command is not ScriptCommand)
            && !_commands.HasToken(payload);

    private bool MayAddData(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, static command => command.Has(CommandFlags.DenyOom) || command is ScriptCommand);
}
