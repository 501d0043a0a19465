using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A file gets its name only when it is whole, and keeps it once Put has returned.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class BackupDirectoryTests : IDisposable
{
    private const string Name = "redis-raft-20260731T041500Z-aaaaaaaa.tar";

    private readonly TemporaryDirectory _directory = new();

    private static IEnumerable<string> DurableFiles => StoredFile.NamesIn(StoredFile.OfBackups, Durability.Durable);

    private string[] Names => [.. Directory.GetFiles(_directory.Path).Select(path => Path.GetFileName(path))];

    public void Dispose() => _directory.Dispose();

    /// <summary>A power cut may keep any name that exists, and only the bytes that were synced.</summary>
    [Test]
    public void APowerCutAtAnyStep_LeavesNoPartUnderTheName_AndAfterTheUploadTheWholeFile(
        [ValueSource(nameof(DurableFiles))] string kind)
    {
        long syncedBytes = -1;
        string[] syncedNames = [];
        BackupDirectory store = new(_directory.Path)
        {
            SyncFile = file =>
            {
                Assert.That(Rows(Names), Is.EqualTo(["upload"]), "before the sync of the content");
                syncedBytes = file.Position;
            },
            SyncDirectory = path => syncedNames = path == _directory.Path ? Names : [],
        };

        Store(kind, store);

        Assert.That(Rows(syncedNames), Is.EqualTo([kind]));
        Assert.That(syncedBytes, Is.EqualTo(new FileInfo(_directory[Names.Single()]).Length));
    }

    [Test]
    public void AFailureAtAnyStep_IsReported_AndLeavesNothing([Values("write", "sync", "check", "names")] string step)
    {
        BackupDirectory store =
            new(_directory.Path) { SyncFile = _ => Pass("sync"), SyncDirectory = _ => Pass("names") };

        Assert.Throws<IOException>(() => store.Put(Name, _ => Pass("write"), _ => Pass("check")));
        Assert.That(Names, Is.Empty);

        void Pass(string reached)
        {
            Assert.That(Names, Is.EqualTo([reached == "names" ? Name : Name + BackupName.Unfinished]));
            if (reached == step)
                throw new IOException("Input/output error");
        }
    }

    [Test]
    [Category("Threads")]
    public void ALargeFile_IsCheckedWhileItIsWritten_FromWhatTheDirectoryHolds(
        [Values("nothing", "damage", "write", "first check")] string fault)
    {
        byte[] block = new byte[4 << 20];
        using ManualResetEventSlim hasRead = new();
        int checks = 0;
        Exception? failure = null;
        try
        {
            new BackupDirectory(_directory.Path).Put(Name, Write, Check);
        }
        catch (Exception exception) when (exception is IOException or InvalidDataException)
        {
            failure = exception;
        }

        Assert.That((failure?.Message, checks, Names.Length), Is.EqualTo(fault switch
        {
            "nothing" => (null, 1, 1),
            "first check" => (null, 2, 1),
            "damage" => (fault, 2, 0),
            _ => ((string?)fault, 1, 0),
        }));

        void Write(Stream output)
        {
            output.Write(block);
            Assert.That(hasRead.Wait(TimeSpan.FromMinutes(1)), "the check has begun");
            if (fault == "write")
                throw new IOException(fault);

            // Windows admits no second writer, so there the damage comes through the first.
            bool writesDamage = fault == "damage" && OperatingSystem.IsWindows();
            block[5] = (byte)(writesDamage ? 1 : 0);
            output.Write(block, 0, 100_000);
            if (fault != "damage" || writesDamage)
                return;

            using FileStream file =
                new(_directory[Names.Single()], FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            file.Position = block.Length + 5;
            file.WriteByte(1);
        }

        void Check(Stream input)
        {
            using MemoryStream stored = new();
            stored.WriteByte((byte)input.ReadByte());
            checks++;
            hasRead.Set();
            if (fault == "first check" && checks == 1)
                throw new IOException(fault);

            input.CopyTo(stored);
            if (stored.Length != block.Length + 100_000 || stored.GetBuffer().AsSpan().ContainsAnyExcept((byte)0))
                throw new InvalidDataException("damage");
        }
    }

    [Test]
    public void TheFileOfAnotherWriter_IsNeitherReplacedNorDeleted([Values("", BackupName.Unfinished)] string suffix)
    {
        File.WriteAllText(_directory[Name + suffix], "other");

        Assert.Throws<NameTakenException>(() => new BackupDirectory(_directory.Path).Put(Name, _ => { }, _ => { }));
        Assert.That(Names.Select(name => (name, File.ReadAllText(_directory[name]))),
            Is.EqualTo(new[] { (Name + suffix, "other") }));
    }

    private static IEnumerable<string> Rows(string[] names) =>
        names.Select(name => StoredFile.RowOf(StoredFile.OfBackups, name));

    private static void Store(string kind, BackupDirectory store)
    {
        using ArchiveWriter writer = new(store, RestoreInputs.IdOf('a'), 1, default, default);
        using MemoryStream snapshot = new(RestoreInputs.Snapshot('a', 1));
        switch (kind)
        {
            case "backup":
                RestoreInputs.PutBackup(store, 1, ('a', "0-16383", snapshot.ToArray()));
                break;
            case "mark of a failed backup":
                store.Put(Name + BackupName.Failed, _ => { }, _ => { });
                break;
            case "archived segment":
                writer.Add(RestoreInputs.Entry(1));
                writer.Flush();
                break;
            case "archived snapshot":
                writer.WriteBase(snapshot, LogPoint.Of(RestoreInputs.Entry(1)));
                break;
            case "archived skip":
                new ArchivedSkips(store, "aaaaaaaa", 1).Store([new EntryPart(1, 0)]);
                break;
            default:
                throw new ArgumentException($"Say here how '{kind}' is written.", nameof(kind));
        }
    }
}
