using System.Text.RegularExpressions;

namespace Raft.Core.Tests.Harness;

/// <summary>What a crash may do to a file.</summary>
internal enum Durability
{
    /// <summary>A change that has returned stays. An interrupted one happens wholly or not at all.</summary>
    Durable,

    /// <summary>It is never synced. Its reader must tolerate an older content, or a part of it.</summary>
    Advisory,

    /// <summary>It has no data that is needed after a crash.</summary>
    Scratch,
}

/// <summary>
/// A kind of file in a data or backup directory. Tests fail if the product makes a file that has no row here, and if a
/// row that is not scratch has no test of power cuts.
/// </summary>
/// <param name="Name">The file's name, or else what it is.</param>
/// <param name="Durability">What a crash may do to it.</param>
/// <param name="Pattern">A regular expression for its names; null if it has only one.</param>
internal sealed record StoredFile(string Name, Durability Durability, string? Pattern = null)
{
    private const string Snapshot = @"(dump\.rdb|raft\.snapshot)";
    private const string Segment = @"(redisraft\.db|raft\.log)\.\d{10}";
    private const string Backup = @"redis-raft-\d{8}T\d{6}Z-\w{8}\.tar";
    private const string Archived = @"archive-\w{8}-\d{12}-\d{12}-\w+-\w+-\d+";
    private const string Skip = @"archive-\w{8}-skip-\d{12}-\d+-\d+";

    public static IReadOnlyList<StoredFile> OfNode { get; } =
    [
        new("raft.meta", Durability.Durable),
        new("raft.held", Durability.Durable),
        new("raft.lease", Durability.Durable),
        new("raft.version", Durability.Durable),
        new("raft.runtime", Durability.Durable),
        new("raft.results", Durability.Durable),
        new("raft.witness", Durability.Durable),
        new("raft.accepted", Durability.Durable),
        new("raft.confirmed", Durability.Durable),
        new("raft.diverged", Durability.Durable),
        new("raft.peers", Durability.Durable),
        new("raft.users", Durability.Durable),
        new("snapshot", Durability.Durable, Snapshot),
        new("log segment", Durability.Durable, Segment),
        new("snapshot from before a join", Durability.Durable, $@"{Snapshot}\.before-join"),
        new("raft.refusals", Durability.Advisory),
        new("raft.stopped", Durability.Advisory),
        new("raft.laststate", Durability.Advisory),
        new("raft.applying", Durability.Advisory),
        new("raft.durable", Durability.Advisory),
        new("raft.stamp", Durability.Advisory),
        new("raft.owner", Durability.Advisory),
        new("raft.lock", Durability.Scratch),
        new("raft.staging", Durability.Scratch),
        new("marker of the runtime", Durability.Scratch, @"raft\.snapshot\.runtime\.taken\.tmp"), // of 0.15.0
        new("damaged file from before a recovery", Durability.Scratch, @"raft\.(meta|snapshot)\.before-recovery"),
        new("next small file", Durability.Scratch, @"raft\.(meta|held|lease|version|results|runtime|users)\.tmp"),
        new("next or spare segment", Durability.Scratch, $@"{Segment}\.(tmp|spare)"),
        new("next or former snapshot", Durability.Scratch,
            $@"{Snapshot}(\.\d+)?((\.former)?\.taken\.tmp|\.received\.tmp|\.displaced)"),
    ];

    public static IReadOnlyList<StoredFile> OfBackups { get; } =
    [
        new("backup", Durability.Durable, Backup),
        new("mark of a failed backup", Durability.Durable, $@"{Backup}\.failed"),
        new("archived segment", Durability.Durable, $@"{Archived}\.log"),
        new("archived snapshot", Durability.Durable, $@"{Archived}\.rdb"),
        new("archived skip", Durability.Durable, Skip),
        new("upload", Durability.Scratch, $@"({Backup}(\.failed)?|{Archived}\.(log|rdb)|{Skip})\.unfinished"),
        new("space probe", Durability.Scratch, @"space-probe-\w{8}"),
    ];

    public static IEnumerable<string> NamesIn(IEnumerable<StoredFile> table, Durability durability) =>
        table.Where(file => file.Durability == durability).Select(file => file.Name);

    /// <summary>The name of a file's row, or a text that says that it has none.</summary>
    public static string RowOf(IEnumerable<StoredFile> table, string name) =>
        table.FirstOrDefault(file => file.Matches(name))?.Name ?? $"unlisted file {name}";

    private bool Matches(string name) => Pattern is null ? name == Name : Regex.IsMatch(name, $"^{Pattern}$");
}
