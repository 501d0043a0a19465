using NUnit.Framework;
using Raft.Core;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>How the tools read the log archive from a store that is slow, or fails at times.</summary>
internal sealed class DownloadTests
{
    private const string Group = "aaaaaaaa";

    private static readonly string[] Ids = [new('a', 32), new('b', 32)];

    [Test]
    [Category("Threads")]
    public void AReplay_FetchesSeveralFilesAtOnce_EachOnce_AndNoneBeyondItsTarget()
    {
        UnreliableStore store = new(Archive(40));
        using CountdownEvent together = new(DownloadOptions.MaxConcurrent);
        // The window is fully open by the eighth file. None of the next arrives unless all of them are under way.
        store.OnRead = name =>
        {
            if (ArchiveName.Parse(name)!.First is > 10 and <= 10 + DownloadOptions.MaxConcurrent)
            {
                together.Signal();
                Assert.That(together.Wait(Eventually.Limit), "the files were fetched one after another");
            }
        };
        using StoreHistory source = new(store, default);
        History history = new([source]) { MaxDownloads = DownloadOptions.MaxConcurrent };

        Assert.That(history.Read(Group, 0, null, [], RecoveryTarget.Before(31)).Take(30).Select(entry => entry.Index),
            Is.EqualTo(Enumerable.Range(1, 30)));
        Assert.That(store.Reads, Has.Count.EqualTo(30).And.Unique);
    }

    [TestCase(128, 1)]
    [TestCase(384, 2)]
    [TestCase(1024, 5)]
    [TestCase(1536, 8)]
    [TestCase(65536, 8)]
    public void TheNumberOfPrograms_FollowsTheContainersLimit(long megabytes, int programs) =>
        Assert.That(DownloadOptions.ConcurrentFor((megabytes << 20) / 4 * 3), Is.EqualTo(programs));

    [Test]
    [Category("Threads")]
    public void SeveralReaders_ShareTheLimit()
    {
        const int limit = 2;
        int running = 0, excess = 0;
        UnreliableStore store = new(Archive(20))
        {
            OnRead = _ =>
            {
                if (Interlocked.Increment(ref running) > limit)
                    Interlocked.Increment(ref excess);

                Thread.SpinWait(20_000);
                Interlocked.Decrement(ref running);
            },
        };
        using StoreHistory source = new(store, default);
        History history = new([source]) { MaxDownloads = limit };
        IEnumerable<LogEntry> Reader() => history.ReadForward(Group, 0, long.MaxValue, []);

        Assert.That(Reader().Zip(Reader(), Reader()).Count(), Is.EqualTo(20));
        Assert.That(excess, Is.Zero);
    }

    /// <summary>Files overlap, as after elections, and transfers fail or are cut short with the exit code 0.</summary>
    [Test]
    [LongInGate(DefaultCases = 7)]
    public void PassingFailures_ChangeNoResult([Range(1, 20)] int seed)
    {
        Random random = new(seed);
        SimulatedStore files = new();
        int last = 0;
        for (int term = 1; term <= 25; term++)
        {
            int first = Math.Max(1, last + 1 - random.Next(3));
            last = Math.Max(last, Put(files, Ids[0], first, first + random.Next(5), term));
        }

        Dictionary<string, int> failures = files.Files.Keys.ToDictionary(name => name, _ => random.Next(5));
        UnreliableStore store = new(files)
        {
            Fails = (name, attempt) => attempt <= failures[name],
            IsCut = (name, attempt) => attempt == 1 && name[^5] % 2 == 0,
        };
        using StoreHistory source = new(new RetryingStore(store, 5, (_, _) => { }, default), default);
        History history = new([source]) { MaxDownloads = random.Next(1, 9) };
        List<string> problems = [];
        IEnumerable<LogEntry> entries = (seed % 3) switch
        {
            0 => history.Read(Group, 0, null, problems),
            1 => history.ReadForward(Group, 0, long.MaxValue, problems),
            _ => history.ReadBackward(Group, 0, long.MaxValue, problems).Reverse(),
        };

        Assert.That(entries.Select(entry => entry.Index).ToList(), Is.EqualTo(Enumerable.Range(1, last)));
        Assert.That(problems, Is.Empty);
    }

    [Test]
    public void ThePausesGrow_AndAFileThatIsGone_IsNotWaitedFor()
    {
        UnreliableStore store = new(Archive(1)) { Fails = (_, _) => true };
        List<double> pauses = [];
        RetryingStore retrying = new(store, 8, (_, pause) => pauses.Add(pause.TotalSeconds), default);

        Assert.Throws<TransferException>(() => retrying.Read("gone", _ => { }));
        Assert.That(pauses, Is.EqualTo(new double[] { 0 }));
        pauses.Clear();
        for (int i = 0; i < 2; i++)
            Assert.Throws<TransferException>(() => retrying.Read(store.List(Enumerable.First), _ => { }));

        Assert.That(pauses, Is.EqualTo(new double[] { 0, 1, 2, 4, 8, 16, 30, 30 }));
    }

    [Test]
    public void AFailureOfTheReader_IsNotRepeated()
    {
        UnreliableStore store = new(Archive(1));
        RetryingStore retrying = new(store, 5, (_, _) => { }, default);
        Assert.Throws<IOException>(
            () => retrying.Read(store.List(Enumerable.First), _ => throw new IOException("a node refuses")));
        Assert.That(store.Reads, Has.Count.EqualTo(1));
    }

    /// <summary>Group b has the odd milliseconds and lower indexes, so that the orders differ in every way.</summary>
    [TestCase(false, "", "b1 b2 a2 a3")]
    [TestCase(true, "", "a3 b2 a2 b1")]
    [TestCase(false, "--newest-first", "a3 b2 a2 b1")]
    [TestCase(true, "--oldest-first", "b1 b2 a2 a3")]
    [TestCase(false, "--limit 1", "a3")]
    [TestCase(false, "--limit 3", "b2 a2 a3")]
    [TestCase(true, "--limit 3", "a3 b2 a2")]
    [TestCase(false, "--since 19700101T000000004Z --until 19700101T000000005Z", "b2 a2")]
    public void TheLogsOrder_IsThatOfEarlierReleases_UnlessAPersonReadsIt(bool isTerminal, string options, string lines)
    {
        DirectoryInfo directory = Directory.CreateTempSubdirectory("redis-raft-archive");
        try
        {
            BackupDirectory store = new(directory.FullName);
            Put(store, Ids[0], 2, 2, 1);
            Put(store, Ids[0], 3, 3, 1);
            Put(store, Ids[1], 1, 2, 1);
            using StringWriter output = new();
            ToolContext tools = Redis.Server.Program.Tools(TextReader.Null, output) with { IsTerminal = isTerminal };
            int code = tools.Run("backup",
                ["log", "--from", directory.FullName, .. options.Split(' ', StringSplitOptions.RemoveEmptyEntries)]);

            Assert.That(code, Is.EqualTo(ExitCode.Success), $"{output}");
            Assert.That($"{output}".Trim().Split('\n')[1..].Select(line => line[0] + line[8..21].Trim()),
                Is.EqualTo(lines.Split(' ')));
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    private static SimulatedStore Archive(int files)
    {
        SimulatedStore store = new();
        for (int index = 1; index <= files; index++)
            Put(store, Ids[0], index, index, 1);

        return store;
    }

    private static int Put(IBackupStore store, string id, int first, int last, int term)
    {
        using ArchiveSegment segment = new(id, first == 1 ? default : LogPoint.Of(Entry(first - 1)));
        for (int index = first; index <= last; index++)
            segment.Add(Entry(index));

        store.Put($"{segment.FileNameForTerm(term)}", segment.WriteTo, _ => { });
        return last;

        LogEntry Entry(int index) => new(new EntryId(1, index), EntryType.Application, (2 * index) + id[0] - 'a',
            "*1\r\n$8\r\nFLUSHALL\r\n"u8.ToArray());
    }

    private sealed class UnreliableStore(SimulatedStore files) : IBackupStore
    {
        public List<string> Reads { get; } = [];

        public Action<string>? OnRead { get; set; }

        public Func<string, int, bool> Fails { get; init; } = (_, _) => false;

        public Func<string, int, bool> IsCut { get; init; } = (_, _) => false;

        public bool IsAtomic => false;

        public T List<T>(Func<IEnumerable<string>, T> read) => files.List(read);

        public void Read(string name, Action<Stream> read)
        {
            int attempt;
            lock (Reads)
            {
                Reads.Add(name);
                attempt = Reads.Count(one => one == name);
            }

            OnRead?.Invoke(name);
            if (Fails(name, attempt))
                throw new TransferException("connection reset by peer");

            using MemoryStream file = new(files.Files[name][..^(IsCut(name, attempt) ? 9 : 0)]);
            read(file);
        }

        public void ReadStart(string name, Action<Stream> read) => Read(name, read);

        public void Put(string name, Action<Stream> write, Action<Stream> check) => throw new NotSupportedException();

        public void Delete(string name) => throw new NotSupportedException();
    }
}
