using System.Runtime.Versioning;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage.Disk;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Runtime;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>The other users of the machine can read neither a node's files nor its passwords.</summary>
[Platform("Linux")]
[SupportedOSPlatform("linux")]
internal sealed class OtherUsersTests
{
    [TestCase("a.conf|--requirepass|s3|--port|1", "a.conf|--requirepass|*|--port|1")]
    [TestCase("--RequirePass|--s3|--dir|/pass|--port|1", "--RequirePass|*|--dir|/pass|--port|1")]
    [TestCase("--requirepass s3|--masterauth||--port 1", "--requirepass *|--masterauth||--port 1")]
    [TestCase("--user|app|on|>s3|#ab|~*|--user b >s3", "--user|app|on|*|*|~*|--user *")]
    [TestCase("--loadmodule|raft.so|cluster-password|s3|--port|1", "--loadmodule|raft.so|*|*|--port|1")]
    [TestCase("--rename-command|CONFIG|s3", "--rename-command|CONFIG|*")]
    [TestCase("status|--user|app|--password|s3|a:1|--password=s3", "status|--user|app|--password|*|a:1|--password=*")]
    public void OnlySecretArguments_AreMasked(string given, string shown) =>
        Assert.That(ProcessArguments.WithoutSecrets(given.Split('|')), Is.EqualTo(shown.Split('|')));

    [Test]
    public void EveryOptionWithASecret_IsMasked()
    {
        IEnumerable<string> names = new ServerOptions(ModuleList.All).Table.All
            .Where(option => option.Has(OptionFlags.Sensitive) && option.Name != "masteruser")
            .SelectMany(option => (string?[])[option.Name, option.Alias, option.ValkeyName]).OfType<string>();

        Assert.That(names.Select(name => ProcessArguments.WithoutSecrets([$"--{name}", "s3"])[1]), Is.All.EqualTo("*"));
    }

    [Test]
    public void TheFilesOfAnEarlierRelease_AreReportedAndRestricted_ButNoOthers()
    {
        using TemporaryDirectory directory = new();
        Directory.CreateDirectory(directory["diverged"]);
        string[] own = ["dump.rdb.before-join", "raft.stamp", "diverged/state-in-memory"];
        foreach (string name in own.Append("raft.conf"))
        {
            File.WriteAllText(directory[name], "");
            File.SetUnixFileMode(directory[name], (UnixFileMode)Convert.ToInt32("644", 8));
        }

        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--dir", directory.Path], TextReader.Null);
        Assert.That(UpgradeNotes.Of(options).Single(), Does.StartWith("Other users can read the node's files"));
        new ReplicaFiles(directory.Path, "redisraft.db", "dump.rdb").Dispose();

        Assert.That(ReadableIn(directory.Path), Is.EqualTo(["raft.conf"]));
        Assert.That(File.GetUnixFileMode(directory[own[1]]).HasFlag(UnixFileMode.GroupRead));
        Assert.That(UpgradeNotes.Of(options), Is.Empty);
    }

    [Test]
    [Category("Long")]
    public async Task ARunningNode_ShowsNeitherFilesNorPasswords()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1, "--masterauth", "s3cret", "--logfile", "node.log");
        TestNode node = cluster.Nodes[0];
        await node.AskAsync("SET", "k", "v");
        await node.AskAsync("SAVE");

        Assert.That(File.ReadAllText($"/proc/{node.Process.Id}/cmdline"),
            Does.Contain("--masterauth").And.Contain("node.log").And.Not.Contain("s3cret"));
        Assert.That(await node.AskAsync("CONFIG", "GET", "masterauth"), Does.Contain("s3cret"));
        Assert.That(ReadableIn(node.Directory), Is.Empty);
    }

    private static IEnumerable<string> ReadableIn(string directory) =>
        Directory.GetFiles(directory, "*", SearchOption.AllDirectories).Where(PrivateFile.IsReadableByOthers)
            .Select(path => Path.GetFileName(path));
}
