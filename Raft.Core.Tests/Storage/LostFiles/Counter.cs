using Raft.Storage;

namespace Raft.Core.Tests.Storage.LostFiles;

/// <summary>What survives the process of a state machine that has a database.</summary>
internal sealed record StoredCount
{
    public string? Checkpoint { get; set; }

    public long Count { get; set; }

    public Exception? SaveFailure { get; set; }
}

/// <summary>Counts its entries. Like a collection, it reads an empty snapshot as an empty state.</summary>
internal class Counter : IStateMachine<long>, IResultFormat<long>
{
    public long Count { get; protected set; }

    public long Apply(in LogEntry entry) =>
        entry.Payload.Length == 1 ? throw new ArgumentException("A single byte is invalid") : ++Count;

    public bool IsRefusal(Exception exception) => exception is ArgumentException;

    public byte[] Write(long result) => BitConverter.GetBytes(result);

    public long Read(ReadOnlySpan<byte> bytes) => BitConverter.ToInt64(bytes);

    public void Save(Stream snapshot) => snapshot.Write(new byte[Count]);

    public Action<Stream>? CaptureDigest()
    {
        byte[] bytes = Write(Count);
        return stream => stream.Write(bytes);
    }

    public void Restore(Stream snapshot) => Count = snapshot.Length;
}

internal sealed class DurableCounter : Counter, IDurableStateMachine<long>
{
    private readonly StoredCount _database;

    public DurableCounter(StoredCount database)
    {
        _database = database;
        Count = database.Count;
    }

    public string? ReadCheckpoint() => _database.Checkpoint;

    public void Commit(string checkpoint)
    {
        _database.Checkpoint = checkpoint;
        _database.Count = Count;
    }

    public void SaveFiles(string directory)
    {
        Rule.Holds(_database.Checkpoint is not null, $"the database is saved before its first commit");
        if (_database.SaveFailure is { } failure)
            throw failure;

        File.WriteAllBytes(Path.Combine(directory, "count"), Write(Count));
    }

    public void RestoreFiles(string directory) => Count = Read(File.ReadAllBytes(Path.Combine(directory, "count")));
}
