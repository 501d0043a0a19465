using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// RAFT.RESTORE loads a backup by sending its RDB file through the log in chunks. This class rejects a chunk or the
/// final END before it enters the log if the data would not fit. Once committed, such an END would crash every node,
/// and would do so again at each restart. The restore tool checks all nodes beforehand; this check protects against
/// other callers, and knows only the node that receives the request.
/// </summary>
internal sealed class RestoreAdmission(ModuleContext node)
{
    // Compression and the overhead of small elements make data at most this many times larger than its file.
    private const int MaxExpansion = 128;

    // Where the last admitted chunk ends in the file. In a pipeline it is not applied yet when END arrives.
    private long _admittedBytes;

    /// <summary>Makes the node check each RAFT.RESTORE on arrival. Other commands go to the previous hook.</summary>
    public static void Attach(ModuleContext node)
    {
        Func<ClientConnection, Command, CommandArgs, byte[]?>? next = node.Hooks.CheckRequest;
        Command restore = BackupCommands.RestoreRow;
        RestoreAdmission admission = new(node);
        node.Hooks.CheckRequest = (client, command, args) =>
            command == restore ? admission.Check(args) : next?.Invoke(client, command, args);
    }

    /// <summary>
    /// The memory that the data needs, according to the used-mem field in the first chunk of an RDB file; 0 if there is
    /// none.
    /// </summary>
    public static long DeclaredMemory(ReadOnlySpan<byte> chunk)
    {
        const int headerBytes = 4096;
        using MemoryStream start = new(chunk[..Math.Min(chunk.Length, headerBytes)].ToArray());
        RdbReader reader = new(start, new DataOptions());
        try
        {
            reader.ReadFields();
        }
        catch (Exception exception) when (exception is RdbFormatException or EndOfStreamException)
        {
            // Ignore the error: later fields may extend beyond these bytes, and the file's checksum detects real
            // corruption.
        }

        return reader.UsedMemory;
    }

    /// <summary>Returns the error reply, or null if the request may enter the log.</summary>
    private byte[]? Check(CommandArgs args)
    {
        IncomingCopy? copy = DataReplacement.Of(node.Engine).Copy;
        if (args.Count >= 3 && args.Is(1, "end"u8) && copy is not null)
            return CheckEnd(copy);

        // RAFT.RESTORE PIECE restore-id offset chunk
        if (args.Count == 5 && args.Is(1, "piece"u8) && Numbers.TryParseInteger(args[3], out long offset))
            return CheckChunk(copy, offset, args[4]);

        return null;
    }

    private byte[]? CheckEnd(IncomingCopy copy)
    {
        // Once parsing has ended, the copy's size is known, and no further bytes need to fit.
        if (copy.HasEnded)
            return CheckMemory(copy, 0);

        // The size of the data is unknown until the file is loaded, so END passes only if the worst case fits.
        long received = RestoreState.Of(node.Engine).Progress?.Received ?? 0;
        long fileBytes = Math.Max(received, Volatile.Read(ref _admittedBytes));
        if (node.Capacity.HasMemoryFor(MaxExpansion * fileBytes, copy))
            return null;

        return "-TRYAGAIN the backup is not loaded yet: wait for it with RAFT.RESTORE CHECK\r\n"u8.ToArray();
    }

    private byte[]? CheckChunk(IncomingCopy? copy, long offset, ReadOnlySpan<byte> chunk)
    {
        // The loader takes an empty chunk for the end of the file, and must keep doing so for entries in old logs.
        if (chunk.IsEmpty)
            return "-ERR a piece must not be empty\r\n"u8.ToArray();

        // A client can send any offset, which must not overflow when it is multiplied by MaxExpansion.
        long start = Math.Clamp(offset, 0, NodeHeap.OfProcess.Bytes);
        Volatile.Write(ref _admittedBytes, start + chunk.Length);
        if (!node.Capacity.HasDiskSpaceFor(chunk.Length))
            return "-MISCONF the disks have no room for the backup. Cancel it with RAFT.RESTORE ABORT\r\n"u8.ToArray();

        long declared = offset == 0 ? DeclaredMemory(chunk) : 0;
        return CheckMemory(copy, Math.Max(chunk.Length, declared));
    }

    /// <summary>The error if so many bytes do not fit beside the present data and the earlier chunks.</summary>
    private byte[]? CheckMemory(IncomingCopy? copy, long bytes)
    {
        long capacity = HeapBudget.DataCapacity(NodeHeap.OfProcess.Bytes);
        if (node.Capacity.HasMemoryFor(bytes, copy))
            return null;

        return Encoding.ASCII.GetBytes(
            $"-OOM this node has memory for {InfoText.HumanBytes(capacity)} of data, which the backup and the present "
            + "data exceed. Cancel the restore with RAFT.RESTORE ABORT\r\n");
    }
}
