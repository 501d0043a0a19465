using System.Formats.Tar;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A backup is whole, or it is seen that it is not.</summary>
[TestFixture]
internal sealed class BackupArchiveTests
{
    private static readonly DateTimeOffset Time = new(2026, 7, 31, 4, 15, 0, TimeSpan.Zero);

    [Test]
    [Category("Long")]
    public void WhatWasWritten_IsReadAgain()
    {
        byte[][] files = [FileOf(3), FileOf(3 << 20)];
        byte[] archive = Write(files);
        List<byte>[] read = [[], []];
        BackupContents contents = BackupArchive.Read(new MemoryStream(archive),
            onChunk: (group, piece) => read[group.Id[0] - 'a'].AddRange(piece.Span));
        Assert.That(contents.Time, Is.EqualTo(Time));
        Assert.That(contents.Groups.Select(group => string.Join(' ', group.Slots)),
            Is.EqualTo((string[])["0-8191 9000", "8192-8999 9001-16383"]));
        Assert.That(read, Is.EqualTo(files));
    }

    /// <summary>Cut off anywhere before the padding of the last file, it is no backup.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void OneThatEndsTooEarly_IsRefused([Values] bool isPadded)
    {
        byte[] archive = Write([FileOf(700), FileOf(900)]);
        int whole = archive.AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        for (int length = 0; length < whole; length += 7)
        {
            byte[] cut = archive[..length];
            if (isPadded)
                Array.Resize(ref cut, archive.Length);

            Assert.That(() => BackupArchive.Read(new MemoryStream(cut)), Throws.InstanceOf<InvalidDataException>(),
                $"{length} of {whole} bytes");
        }
    }

    [Test]
    public void ADamagedFile_IsRefused()
    {
        byte[] archive = Write([FileOf(700), FileOf(900)]);
        int place = archive.AsSpan().IndexOf("REDIS"u8) + 400;
        archive[place] ^= 1;
        Assert.That(() => BackupArchive.Read(new MemoryStream(archive)),
            Throws.InstanceOf<InvalidDataException>().With.Message.Contains("is damaged"));
    }

    [Category("Long")]
    [Test]
    public void EveryByte_IsCoveredByAChecksum()
    {
        byte[] archive = Write([FileOf(20), FileOf(30)]);
        for (int place = 0; place < archive.Length; place++)
        {
            byte bit = (byte)(1 << (place % 8));
            archive[place] ^= bit;
            Assert.That(() => BackupArchive.Read(new MemoryStream(archive)), Throws.InstanceOf<InvalidDataException>(),
                $"byte {place}");
            archive[place] ^= bit;
        }

        Assert.That(() => BackupArchive.Read(new MemoryStream(archive[..^1])), Throws.InstanceOf<InvalidDataException>());
        Assert.That(() => BackupArchive.Read(new MemoryStream([.. archive, 1])), Throws.InstanceOf<InvalidDataException>());
        Assert.That(BackupArchive.Read(new MemoryStream([.. archive, .. new byte[5000]])).HasHash, Is.True);
    }

    /// <summary>Files are read in chunks of 1 MiB, and end with a checksum of 8 bytes.</summary>
    [Test]
    public void AChecksumAtTheEndOfAChunk_IsVerified([Values(0, 1, 8, 9)] int excess)
    {
        byte[] file = FileOf((1 << 20) + excess - FileOf(0).Length);
        using MemoryStream read = new();
        BackupArchive.Read(new MemoryStream(Write([FileOf(0), file])), onChunk: (_, chunk) => read.Write(chunk.Span));
        Assert.That(read.ToArray().AsSpan(FileOf(0).Length).SequenceEqual(file));

        file[100] ^= 1;
        AssertRefused(Write([FileOf(0), file]), "is damaged");
    }

    [Test]
    public void OnlyZeros_MayFollowTheArchive()
    {
        byte[] padded = [.. Write([FileOf(20), FileOf(30)]), .. new byte[5000]];
        Assert.That(BackupArchive.Read(new MemoryStream(padded)).HasHash);
        AssertRefused([.. padded, 1], "checksum does not match");
    }

    [TestCase("\"format\": 1", "\"format\": 3", "a later version")]
    [TestCase("\"groups\": [", "\"groups\": [], \"other\": [", "does not name its groups")]
    [TestCase("\"id\": \"a", "\"id\": \"", "does not name its groups")]
    [TestCase("\"id\": \"a", "\"id\": \"b", "aa is missing")]
    [TestCase("\"size\": 17", "\"size\": 16", "aa is missing")]
    public void AManifestThatDoesNotDescribeTheFiles_IsRefused(string text, string other, string reason)
    {
        using MemoryStream file = new(FileOf(0)), archive = new();
        BackedUpGroup group = new(new string('a', 32), ["0"], file.Length);
        string json = Encoding.UTF8.GetString(new BackupContents(Time, [group]).ToJson());
        using MemoryStream manifest = new(Encoding.UTF8.GetBytes(json.Replace(text, other, StringComparison.Ordinal)));
        using (TarWriter tar = new(archive, leaveOpen: true))
        {
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, "backup.json") { DataStream = manifest });
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, group.FileName) { DataStream = file });
        }

        AssertRefused(archive.ToArray(), reason);
    }

    [Test]
    public void AnEmptyOrHugeManifest_IsRefusedUnread([Values(0, 16 << 20)] int size)
    {
        using MemoryStream manifest = new(new byte[size]), archive = new();
        using (TarWriter tar = new(archive, leaveOpen: true))
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, "backup.json") { DataStream = manifest });

        AssertRefused(archive.ToArray(), "this is not a backup, or it is empty");
    }

    /// <summary>A reader of format 1 would drop the keys that have arrived.</summary>
    [Test]
    public void AMigratingSlot_NeedsTheSecondFormat()
    {
        byte[] json = new BackupContents(Time,
            [new(new string('a', 32), ["0-9"], 1), new(new string('b', 32), [], 1) { Arriving = ["7"] }]).ToJson();
        Assert.That(Encoding.UTF8.GetString(json), Does.Contain("\"format\": 2"));
        Assert.That(BackupContents.Parse(json).Plan().ArrivingAt(1), Is.EqualTo(new[] { 7 }));
    }

    [Test]
    public void It_StaysATarArchive()
    {
        using TarReader reader = new(new MemoryStream(Write([FileOf(20), FileOf(30)])));
        List<string> names = [];
        while (reader.GetNextEntry() is { } entry)
            names.Add(entry.Name);

        Assert.That(names, Is.EqualTo((string[])
            ["backup.json", new string('a', 32) + ".rdb", new string('b', 32) + ".rdb", "archive.sha256"]));
    }

    private static void AssertRefused(byte[] archive, string reason) =>
        Assert.That(() => BackupArchive.Read(new MemoryStream(archive)),
            Throws.InstanceOf<InvalidDataException>().With.Message.Contains(reason));

    /// <summary>As long as an RDB file of so many bytes, with a checksum at its end.</summary>
    private static byte[] FileOf(int bytes)
    {
        using RdbOutput output = new(compress: true);
        output.Raw("REDIS0010"u8);
        byte[] content = new byte[bytes];
        new Random(bytes).NextBytes(content);
        output.Raw(content);
        output.Checksum();
        return output.Written.ToArray();
    }

    private static byte[] Write(byte[][] files)
    {
        BackupContents contents = new(Time,
        [
            new BackedUpGroup(new string('a', 32), ["0-8191", "9000"], files[0].Length),
            new BackedUpGroup(new string('b', 32), ["8192-8999", "9001-16383"], files[1].Length),
        ]);
        using MemoryStream archive = new();
        BackupArchive.Write(archive, contents, [.. files.Select(file => new MemoryStream(file))]);
        return archive.ToArray();
    }
}
