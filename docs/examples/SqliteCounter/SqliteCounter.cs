using System.Globalization;
using System.Net.Sockets;
using Microsoft.Data.Sqlite;
using Raft.Core;
using Raft.Storage;

namespace Embedding;

/// <summary>
/// A replicated counter whose state is a SQLite database (package Microsoft.Data.Sqlite). A restart applies only the
/// entries that the database lacks.
/// </summary>
public sealed class SqliteCounter : IDurableStateMachine<long>, IDisposable
{
    private const string SnapshotFile = "counter.db";

    private readonly SqliteConnection _database;
    private SqliteTransaction? _batch;

    public SqliteCounter(string path)
    {
        _database = Open(path);

        // Commits are atomic but not synced. The Raft log is synced, and repeats what a power cut undoes here.
        Run("""
            PRAGMA journal_mode = WAL;
            PRAGMA synchronous = NORMAL;
            CREATE TABLE IF NOT EXISTS additions (entry INTEGER PRIMARY KEY, total INTEGER NOT NULL);
            CREATE TABLE IF NOT EXISTS raft (id INTEGER PRIMARY KEY, checkpoint TEXT NOT NULL);
            """);
    }

    /// <summary>The total. Read it within a function that is passed to ReadAsync.</summary>
    public long Value => Run("SELECT total FROM additions ORDER BY entry DESC LIMIT 1") as long? ?? 0;

    public long Apply(in LogEntry entry)
    {
        // A FormatException refuses the entry. The OverflowException of long.Parse would stop every node.
        if (!long.TryParse(entry.Payload.Span, CultureInfo.InvariantCulture, out long amount))
            throw new FormatException("The entry is not a 64-bit integer.");

        long total = Value + amount;
        _batch ??= _database.BeginTransaction();
        Run("INSERT INTO additions VALUES (?1, ?2)", entry.Index, total);
        return total;
    }

    public string? ReadCheckpoint() => Run("SELECT checkpoint FROM raft") as string;

    public void Commit(string checkpoint)
    {
        Run("INSERT OR REPLACE INTO raft VALUES (1, ?1)", checkpoint);
        _batch?.Commit();
        _batch = null;
    }

    public void SaveFiles(string directory) => Run("VACUUM INTO ?1", Path.Combine(directory, SnapshotFile));

    public void RestoreFiles(string directory)
    {
        using SqliteConnection snapshot = Open(Path.Combine(directory, SnapshotFile));
        snapshot.BackupDatabase(_database); // replaces everything in one transaction
    }

    public void Dispose() => _database.Dispose();

    /// <summary>Runs one node; its own address comes first.</summary>
    public static async Task<int> Main(string[] arguments)
    {
        try
        {
            await RunAsync(arguments is [] ? ["127.0.0.1:7001"] : arguments);
            return 0;
        }
        catch (Exception e) when (e is SocketException or StorageException or ArgumentException)
        {
            Console.Error.WriteLine(e.Message); // the port or the directory is in use, or a setting is wrong
            return 1;
        }
    }

    private static async Task RunAsync(string[] addresses)
    {
        string directory = Directory.CreateDirectory($"node-sqlite-{addresses[0].Split(':')[^1]}").FullName;
        using SqliteCounter counter = new(Path.Combine(directory, "counter.db"));
        RaftNodeOptions options = new()
        {
            ClusterName = "sqlite-counter",
            Directory = directory,
            Address = addresses[0],
            Members = addresses,
        };
        await using RaftNode<long> node = await RaftNode.StartAsync(options, counter);
        Console.Error.WriteLine("Type a number to add it, or an empty line to read the sum.");
        while (await Console.In.ReadLineAsync() is { } line)
        {
            try
            {
                Console.WriteLine(line.Length > 0
                    ? await node.ProposeAsync(System.Text.Encoding.UTF8.GetBytes(line))
                    : await node.ReadAsync(() => counter.Value));
            }
            catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException or FormatException)
            {
                Console.WriteLine(e.Message);
            }
        }
    }

    private static SqliteConnection Open(string path)
    {
        SqliteConnectionStringBuilder settings = new() { DataSource = path, Pooling = false };
        SqliteConnection connection = new(settings.ToString());
        connection.Open();
        return connection;
    }

    private object? Run(string sql, params object[] values)
    {
        using SqliteCommand command = _database.CreateCommand();
        command.CommandText = sql;
        for (int i = 0; i < values.Length; i++)
            command.Parameters.AddWithValue($"?{i + 1}", values[i]);

        return command.ExecuteScalar();
    }
}
