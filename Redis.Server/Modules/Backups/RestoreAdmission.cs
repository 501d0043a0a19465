using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// RAFT.RESTORE loads a backup by sending its RDB file through the log in chunks. This class rejects a chunk before it
/// enters the log if the data would not fit into memory. Once committed, such a chunk would crash every node, and would
/// do so again at each restart. The restore tool checks all nodes beforehand; this check protects against other
/// callers, and knows only the memory of the node that receives the request.
/// </summary>
internal static class RestoreAdmission
{
    private const long WorkingMemory = 64 << 20;

    public static void Attach(ClientServices services)
    {
        Func<ClientConnection, Command, CommandArgs, byte[]?>? next = services.Hooks.CheckRequest;
        Command restore = BackupCommands.RestoreRow;
        services.Hooks.CheckRequest = (client, command, args) =>
            command == restore ? Check(services, args) : next?.Invoke(client, command, args);
    }

    /// <summary>
    /// The most data that a process can hold during a restore. The rest of its memory is for the program, garbage, and
    /// chunks in transit.
    /// </summary>
    public static long DataCapacity(long memory) => memory - Math.Max(memory / 4, Math.Min(memory / 2, WorkingMemory));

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

    private static byte[]? Check(ClientServices services, CommandArgs args)
    {
        // RAFT.RESTORE PIECE restore-id offset chunk
        if (args.Count != 5 || !args.Is(1, "piece"u8) || !Numbers.TryParseInteger(args[3], out long offset))
            return null;

        // The memory that the earlier chunks of this restore already take, beside the present data.
        long loaded = services.Context.Replacement.Copy?.Databases.UsedMemory ?? 0;
        long incoming = Math.Max(args[4].Length + loaded, offset == 0 ? DeclaredMemory(args[4]) : 0);
        long capacity = DataCapacity(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);
        return incoming <= capacity - services.UsedMemory ? null : Encoding.ASCII.GetBytes(
            $"-OOM this node has memory for {InfoText.HumanBytes(capacity)} of data, which the backup and the present data "
            + "exceed. Cancel the restore with RAFT.RESTORE ABORT\r\n");
    }
}
