using System.Globalization;
using System.Text;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// The forms of protocol 9, and dictionaries, as release 0.14.0 has stored them on .NET 10. The archive holds the
/// program. Each directory is that of a lone node, and all but the vault's have entries after their snapshot.
/// </summary>
[Category("Threads")]
public sealed class Release0140Tests() : StoredRelease(Released.V0140)
{
    private const long SkippedEntry = 6;

    // The first version after the restore of the dictionary "moved".
    private const long Jump = 1_809_639_023_889_408;

    // The snapshot has the first nine. Both it and the log also met commands whose conditions failed.
    private static readonly RaftDictionaryItem<Jar?>[] ShelfHistory =
    [
        new("snap/a", new("plum", 1), 1),
        new("snap/b", new("fig", 2), 2),
        new("snap/a", new("pear", 3), 3),
        new("snap/b", null, 4, IsRemoved: true),
        new("snap/c", new("lime", 4), 5),
        new("snap/c", new("lime", 4), 6),
        new("snap/c", null, 7, IsRemoved: true),
        new("snap/null", null, 8),
        new("", new("odd", 5), 9),
        new("log/a", new("plum", 1), 10),
        new("log/b", new("fig", 2), 11),
        new("log/a", new("pear", 3), 12),
        new("log/b", null, 13, IsRemoved: true),
        new("log/c", new("lime", 4), 14),
        new("log/c", new("lime", 4), 15),
        new("log/c", null, 16, IsRemoved: true),
        new("log/null", null, 17),
        new("gr\u00FCn/\U0001F952", new("odd", 5), 18),
        new("snap/a", new("quince", 6), 19),
        new("snap/null", null, 20, IsRemoved: true),
        new("snap/b", new("back", 7), 21),
    ];

    // The snapshot has the first two, and three items that are older than its history.
    private static readonly RaftDictionaryItem<string?>[] MovedHistory =
    [
        new("huge", null, Jump, IsRemoved: true),
        new("added", "snap", Jump + 1),
        new("replaced", "log", Jump + 2),
        new("removed", null, Jump + 3, IsRemoved: true),
    ];

    private TemporaryDirectory _copy = null!;

    [SetUp]
    public void CreateDirectory() => _copy = new TemporaryDirectory();

    [TearDown]
    public void DeleteDirectory() => _copy.Dispose();

    /// <summary>The balance now covers both refused payments, so they would succeed if they ran again.</summary>
    [Test]
    public async Task ARetry_GetsTheRefusalFromTheSnapshot_OrFromTheLog()
    {
        RaftNodeOptions options = Copy("till", 24051, _copy.Path) with { SkippedEntries = [SkippedEntry] };
        Assert.That(TextOf("raft.snapshot"), Does.StartWith("RFTSNP41").And.Contain("400 cents are missing."));
        Assert.That(TextOf("raft.snapshot"), Does.Not.Contain("200 cents"));

        // The prefix's end marks the refusal as remembered, and the byte after the token marks it as undone.
        string marked = $"\u00E4\u0030{Encoding.Latin1.GetString(Token(3).ToByteArray())}\u0085";
        Assert.That(TextOf("raft.log.0000000001").AsSpan().Count(marked), Is.EqualTo(2), "the attempt and a retry");

        Till till = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(options, till);

        AssertRefused(() => till.ProposeAsync(new Pay(-500), Token(2)), "400 cents are missing.");
        AssertRefused(() => till.ProposeAsync(new Pay(-300), Token(3)), "200 cents are missing.");
        Assert.That(await till.ProposeAsync(new Pay(100), Token(1)), Is.EqualTo(100));
        Assert.That(await till.ProposeAsync(new Pay(1000), Token(4)), Is.EqualTo(1100));
        Assert.That(await till.ReadAsync(balance => balance.Cents), Is.EqualTo(1100));
    }

    [Test]
    public async Task ARetry_GetsTheRefusalOfAnEntryThatTheDatabaseHas()
    {
        RaftNodeOptions options = Copy("vault", 24052, _copy.Path);
        Assert.That(TextOf("raft.results"), Does.Contain("30 cents are missing."));
        Vault vault = new(await File.ReadAllLinesAsync(PathOf("vault.txt")));
        await using RaftNode<long> node = await RaftNode.StartAsync(options, vault);

        AssertRefused(() => node.ProposeAsync(new[] { unchecked((byte)-30) }, Token(1)), "30 cents are missing.");
        Assert.That(await node.ProposeAsync(new byte[] { 100 }, Token(2)), Is.EqualTo(100));
        Assert.That(await node.ProposeAsync(new byte[] { 1 }, Token(3)), Is.EqualTo(101));
    }

    /// <summary>A skip that raft.stopped does not list would switch the check off, so the refusal shows both.</summary>
    [Test]
    public async Task TheStateAtTheStop_RefusesOtherRules_DespiteItsSkip_AndAcceptsTheSame()
    {
        RaftNodeOptions options = Copy("till", 24051, _copy.Path) with { SkippedEntries = [SkippedEntry] };
        Assert.That(() => RaftNode.StartAsync(options, new Till(fee: 1)),
            Throws.InstanceOf<StorageException>().With.Message.Contains("another state than the node had"));

        using LogLines log = new();
        Till till = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(options with { LoggerFactory = log }, till);

        Assert.That(await till.ReadAsync(balance => balance.Cents), Is.EqualTo(1100));
        Assert.That(log.Lines, Has.Some.Contains($":{SkippedEntry} is skipped").And.None.Contains("replay"));
    }

    [Test]
    public async Task ADictionary_HasItsItems_AndAWatchResumesAtEveryVersion()
    {
        RaftNodeOptions options = Copy("shelf", 24053, _copy.Path);
        Assert.That(TextOf("raft.snapshot"), Does.Contain("snap/c").And.Not.Contain("log/"));
        RaftDictionary<Jar?> shelf = new(JsonSerializerOptions.Default);
        await using RaftNode<long> node = await RaftNode.StartAsync(options, shelf);

        RaftDictionaryView<Jar?> view = await shelf.ViewAsync();
        Assert.That(view.Version, Is.EqualTo(21));
        Assert.That(view.Items, Is.EqualTo(((int[])[9, 18, 12, 17, 19, 21]).Select(at => ShelfHistory[at - 1])));
        for (int seen = 0; seen < ShelfHistory.Length; seen++)
            Assert.That(await ChangesAsync(shelf, seen), Is.EqualTo(ShelfHistory[seen..]));

        Assert.That(await shelf.TrySetAsync("log/a", null, expectedVersion: 10), Is.Null);
        Assert.That(await shelf.TrySetAsync("log/a", null, expectedVersion: 12), Is.EqualTo(22));
    }

    /// <summary>Its history begins after version 4, the last one of the backup.</summary>
    [Test]
    public async Task ARestoredDictionary_HasItemsFromBeforeItsHistory_AndAWatchCrossesTheJump()
    {
        RaftNodeOptions options = Copy("moved", 24054, _copy.Path);
        Assert.That(TextOf("raft.snapshot"), Does.Contain("kept").And.Contain("added").And.Not.Contain("\"log\""));
        RaftDictionary<string?> moved = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(options, moved);

        RaftDictionaryItem<string?>[] items = [MovedHistory[1], new("kept", "old", 1), MovedHistory[2]];
        Assert.That(await moved.ListAsync(), Is.EqualTo(items));
        Assert.That(await ChangesAsync(moved, afterVersion: 4), Is.EqualTo(MovedHistory));
        Assert.That(await ChangesAsync(moved, Jump), Is.EqualTo(MovedHistory[1..]));
        foreach (long lost in (long[])[0, 3, 5, Jump - 1])
            Assert.That(() => ChangesAsync(moved, lost), Throws.TypeOf<RaftWatchEndedException>());

        Assert.That(await moved.TrySetAsync("kept", "new", expectedVersion: 1), Is.EqualTo(Jump + 4));
    }

    private static void AssertRefused(Func<Task<long>> propose, string message) =>
        Assert.That(propose, Throws.TypeOf<FormatException>().With.Message.EqualTo(message));

    private static async Task<List<RaftDictionaryItem<T>>> ChangesAsync<T>(
        RaftDictionary<T> dictionary, long afterVersion)
    {
        long last = (await dictionary.ViewAsync()).Version;
        List<RaftDictionaryItem<T>> changes = [];
        await foreach (RaftDictionaryItem<T> change in dictionary.WatchAsync(afterVersion: afterVersion))
        {
            changes.Add(change);
            if (change.Version >= last)
                break;
        }

        return changes;
    }

    private string TextOf(string file) => Encoding.Latin1.GetString(File.ReadAllBytes(_copy[file]));

    private sealed record Jar(string Content, int Grams);

    private sealed record Balance(long Cents);

    private sealed record Pay(long Cents);

    /// <summary>It changes its state before it refuses. The skipped entry, which pays 13 cents, would count.</summary>
    private sealed class Till(long fee = 0)
        : RaftStateMachine<Balance, Pay, long>(new(0), JsonSerializerOptions.Default)
    {
        protected override long Apply(Pay command)
        {
            State = new(State.Cents + command.Cents - fee);
            return State.Cents < 0 ? throw new FormatException($"{-State.Cents} cents are missing.") : State.Cents;
        }
    }

    /// <param name="database">The checkpoint and the balance.</param>
    private sealed class Vault(string[] database) : IDurableStateMachine<long>, IResultFormat<long>
    {
        private long _cents = long.Parse(database[1], CultureInfo.InvariantCulture);

        // It refuses nothing, so a refusal can only be a stored one.
        public long Apply(in LogEntry entry) => _cents += (sbyte)entry.Payload.Span[0];

        public byte[] Write(long result) => BitConverter.GetBytes(result);

        public long Read(ReadOnlySpan<byte> bytes) => BitConverter.ToInt64(bytes);

        public string ReadCheckpoint() => database[0];

        public void Commit(string checkpoint) => database[0] = checkpoint;

        public void SaveFiles(string directory) => throw new NotSupportedException();

        public void RestoreFiles(string directory) => throw new NotSupportedException();
    }
}
