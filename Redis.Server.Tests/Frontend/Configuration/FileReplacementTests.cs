using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>When the server rewrites a user's file, the file keeps its permissions, owner and links.</summary>
[Platform(Exclude = "Win")]
[UnsupportedOSPlatform("windows")]
internal sealed class FileReplacementTests
{
    private string _directory = null!;
    private string _file = null!;

    [SetUp]
    public void Create()
    {
        _directory = Directory.CreateTempSubdirectory("replacement-").FullName;
        _file = Path.Combine(_directory, "redis.conf");
        File.WriteAllText(_file, "old, and longer than what comes");
    }

    [TearDown]
    public void Delete() => Directory.Delete(_directory, recursive: true);

    /// <summary>CONFIG REWRITE and ACL SAVE recreate a deleted file, as in Redis.</summary>
    [Test]
    public void AMissingFile_IsCreated()
    {
        string file = Path.Combine(_directory, "deleted.conf");
        AtomicFile.Write(file, "port 1"u8);
        Assert.That(File.ReadAllText(file), Is.EqualTo("port 1"));
    }

    [Test]
    public void TheDirectoryOfTheFile_IsSyncedAfterTheRename()
    {
        List<(string Directory, string Content)> syncs = [];
        AtomicFile.Write(_file, "new"u8, directory => syncs.Add((directory, File.ReadAllText(_file))));
        Assert.That(syncs, Is.EqualTo(new[] { (_directory, "new") }));
    }

    [TestCase(UnixFileMode.UserRead | UnixFileMode.UserWrite)]
    [TestCase(UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.GroupWrite |
        UnixFileMode.OtherRead | UnixFileMode.OtherWrite)]
    public void Permissions_ArePreserved_ExceptThoseOfOtherUsers(UnixFileMode mode)
    {
        File.SetUnixFileMode(_file, mode);
        AtomicFile.Write(_file, "new"u8);
        Assert.That(File.ReadAllText(_file), Is.EqualTo("new"));
        Assert.That(File.GetUnixFileMode(_file),
            Is.EqualTo(mode & ~(UnixFileMode.OtherRead | UnixFileMode.OtherWrite)));
        Assert.That(Directory.GetFiles(_directory), Has.Length.EqualTo(1));
    }

    [Test]
    public void ALink_StillPointsToTheFile()
    {
        string elsewhere = Directory.CreateDirectory(Path.Combine(_directory, "elsewhere")).FullName;
        string link = Path.Combine(elsewhere, "link"), second = Path.Combine(elsewhere, "second");
        File.CreateSymbolicLink(link, Path.Combine("..", "redis.conf"));
        File.CreateSymbolicLink(second, link);
        AtomicFile.Write(second, "new"u8);
        Assert.That(File.ReadAllText(_file), Is.EqualTo("new"));
        Assert.That(new FileInfo(link).LinkTarget, Is.EqualTo(Path.Combine("..", "redis.conf")));
        Assert.That(new FileInfo(second).LinkTarget, Is.EqualTo(link));
    }

    [Test]
    [Platform("Linux")]
    public async Task OwnerAndGroup_ArePreserved()
    {
        if (!Environment.IsPrivilegedProcess)
            Assert.Ignore("only root may give files away");
        await RunAsync("chown", "12345:23456", _file);
        AtomicFile.Write(_file, "new"u8);
        Assert.That(await RunAsync("stat", "-c", "%u:%g", _file), Is.EqualTo("12345:23456"));
    }

    [Test]
    public void AFileThatCannotBeWritten_LeavesNothingBehind()
    {
        string directory = Directory.CreateDirectory(Path.Combine(_directory, "folder")).FullName;
        Assert.That(() => AtomicFile.Write(directory, "new"u8),
            Throws.InstanceOf<IOException>().Or.InstanceOf<UnauthorizedAccessException>());
        Assert.That(Directory.GetFiles(_directory), Is.EqualTo(new[] { _file }));
    }

    /// <summary>A FIFO in the place of the temporary file accepts the writes, but fsync fails on it.</summary>
    [Test]
    [Platform("Linux")]
    public async Task AFailedSync_IsReported_AndTheOldFileStays()
    {
        string temporary = $"{_file}.new-{Environment.ProcessId}";
        await RunAsync("mkfifo", temporary);
        using FileStream reader = new(temporary, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        Assert.That(() => AtomicFile.Write(_file, "new"u8),
            Throws.InstanceOf<IOException>().With.Message.StartsWith("fsync failed"));
        Assert.That(File.ReadAllText(_file), Does.StartWith("old"));
    }

    private static async Task<string> RunAsync(string program, params string[] arguments)
    {
        // Without an environment, env finds the system's utilities whatever the PATH is.
        (int code, string output) = await ExternalProcess.RunAsync("/usr/bin/env", ["-i", program, .. arguments]);
        Assert.That(code, Is.Zero, output);
        return output.Trim();
    }
}
