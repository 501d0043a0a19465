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

    private byte[]? Check(CommandArgs args)
    {
        IncomingCopy? copy = DataReplacement.Of(node.Engine).Copy;
        if (args.Count == 3 && args.Is(1, "end"u8) && copy is not null)
        {
            if (copy.HasEnded)
                return CheckMemory(copy, 0);

            long received = RestoreState.Of(node.Engine).Progress?.Received ?? 0;
            return CheckMemory(copy, MaxExpansion * Math.Max(received, Volatile.Read(ref _admittedBytes))) is null
                ? null : "-TRYAGAIN the backup is not loaded yet: wait for it with RAFT.RESTORE CHECK\r\n"u8.ToArray();
        }

        // RAFT.RESTORE PIECE restore-id offset chunk
        if (args.Count != 5 || !args.Is(1, "piece"u8) || !Numbers.TryParseInteger(args[3], out long offset))
            return null;

        int length = args[4].Length;
        Volatile.Write(ref _admittedBytes, Math.Clamp(offset, 0, NodeHeap.OfProcess.Bytes) + length);
        return node.Capacity.HasDiskSpaceFor(length)
            ? CheckMemory(copy, Math.Max(length, offset == 0 ? DeclaredMemory(args[4]) : 0))
            : "-MISCONF the disks have no room for the backup. Cancel it with RAFT.RESTORE ABORT\r\n"u8.ToArray();
    }

    /// <summary>The error if so many bytes do not fit beside the present data and the earlier chunks.</summary>
    private byte[]? CheckMemory(IncomingCopy? copy, long bytes)
    {
        long capacity = HeapBudget.DataCapacity(node.Capacity.HeapForCopies);
        return node.Capacity.HasMemoryFor(bytes, copy) ? null : Encoding.ASCII.GetBytes(
            $"-OOM this node has memory for {InfoText.HumanBytes(capacity)} of data, which the backup and the present data "
            + "exceed. Cancel the restore with RAFT.RESTORE ABORT\r\n");
    }
}
