using System.Diagnostics;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// Requirements for the distributed program. The PublishCheck target runs these with the published file instead of the
/// built one.
/// </summary>
[TestFixture]
internal sealed class PublishedProgramTests
{
    [Test]
    public async Task Version_IsThatOfTheBuild()
    {
        (int code, string output) = await ExternalProcess.RunAsync(Bare("--version"));
        Assert.That(code, Is.Zero, output);
        Assert.That(output, Does.StartWith($"Redis on Raft server v={ServerVersion.Text} "));
    }

    [TestCase("local-cluster")]
    [TestCase("status")]
    public async Task EachCommand_PrintsItsUsage(string command)
    {
        (int code, string output) = await ExternalProcess.RunAsync(Bare(command, "--help"));
        Assert.That(code, Is.Zero);
        Assert.That(output, Does.Contain($"redis-raft-server {command} "));
    }

    [TestCase("--help")]
    [TestCase("-h")]
    public async Task Help_FitsOnTwoScreens_AndSaysHowToListAllOptions(string option)
    {
        const int LinesOfAScreen = 24;
        (int code, string output) = await ExternalProcess.RunAsync(Bare(option));
        Assert.That(code, Is.Zero, output);
        Assert.That(output.TrimEnd().Split('\n'), Has.Length.AtMost(2 * LinesOfAScreen));
        Assert.That(output, Does.StartWith("Usage: redis-raft-server ").And.Contain("\n  local-cluster ")
            .And.Contain("\n  restore ").And.Contain("\n  --raft.bootstrap <").And.Contain(" --help all' "));
    }

    [Test]
    public async Task HelpAll_HasEveryOption_ByGroup_WithItsDefault()
    {
        (int code, string output) = await ExternalProcess.RunAsync(Bare("--help", "all"));
        Assert.That(code, Is.Zero, output);
        Assert.Multiple(() =>
        {
            foreach (Option option in new ServerOptions(ModuleList.All).Table.All.Where(
                option => option.Section is not (OptionSection.Accepted or OptionSection.Failures)))
            {
                Assert.That(output, Does.Contain($"--{option.Name} <{option.Accepts}>  (default: "));
            }

            foreach (OptionSection section in (OptionSection[])[OptionSection.Raft, OptionSection.Network,
                OptionSection.Tls])
            {
                Assert.That(output, Does.Contain($"\n{section} options\n"));
            }
        });
    }

    [Test]
    public async Task CheckConfig_ReadsTheSampleFile_AndNamesWhatIsWrong()
    {
        string directory = Directory.CreateTempSubdirectory("check").FullName;
        try
        {
            string sample = Path.Combine(directory, "redis-raft.conf");
            string text = await File.ReadAllTextAsync(SourceTree.PathOf("docs", "deploy", "redis-raft.conf"));
            string line = $"dir {ConfigTokenizer.Quote(directory)}";
            await File.WriteAllTextAsync(sample,
                text.Replace("dir /var/lib/redis-raft", line, StringComparison.Ordinal));
            (int code, string output) = await ExternalProcess.RunAsync(Bare("--check-config", sample));
            Assert.That((code, output.Trim()), Is.EqualTo((0, "The configuration is valid.")));
            (code, output) = await ExternalProcess.RunAsync(Bare("--check-config", "--raft.bootstrap", "a:1,a:1"));
            Assert.That(code, Is.EqualTo(ExitCode.BadOptions));
            Assert.That(output, Does.Contain("raft.bootstrap").And.Contain("stands there twice"));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>
    /// The script engine's native library is found, wherever it is, even for a user without a home directory.
    /// </summary>
    [Test]
    [Category("Long")]
    public async Task Scripts_Run_WithoutAHomeDirectory()
    {
        TestNode node = new(Directory.CreateTempSubdirectory("home").FullName);
        try
        {
            Dictionary<string, string> environment = new() { ["HOME"] = "/nonexistent" };
            if (OperatingSystem.IsLinux())
                environment["TMPDIR"] = "/nonexistent"; // elsewhere the library is loaded from a file there
            node.Start(environment, "--raft.bootstrap", node.Address);
            await node.ReadyAsync();
            await Eventually.TrueAsync("a script's reply",
                async () => await node.AskAsync("EVAL", "return {KEYS[1], redis.call('incr', 'n') > 0}", "1", "k") ==
                    "[$k, :1]");
        }
        finally
        {
            node.Dispose();
            Directory.Delete(node.Directory, recursive: true);
        }
    }

    /// <summary>The published file holds assemblies that the runtime would load only at their first use.</summary>
    [Test]
    [Category("Long")]
    [Platform(Exclude = "Win", Reason = "Windows does not let a running program be replaced.")]
    public async Task ANode_SurvivesTheReplacementOfItsProgram()
    {
        string folder = Path.GetDirectoryName(Path.GetFullPath(ServerProcess.Program))!;
        string program = Path.Combine(folder, $"replaced-{Guid.NewGuid():N}");
        File.Copy(ServerProcess.Program, program);
        try
        {
            using TestCluster cluster = new() { Program = program };
            TestNode node = await cluster.AddAsync();
            File.Delete(program);
            await File.WriteAllTextAsync(program, "another release");

            await cluster.FormAsync();
            foreach (string command in (string[])
                ["COMMAND DOCS get", "RAFT.NODE REPORT", "INCRBYFLOAT f 0.1", "EVAL return(1) 0", "SAVE", "INFO all"])
            {
                Assert.That(await node.AskAsync(command.Split(' ')), Does.Not.StartWith("-"), command);
            }

            Assert.That(await node.TerminateAsync(), Is.Zero);
        }
        finally
        {
            File.Delete(program);
        }
    }

    /// <summary>Runs the program; the published file gets only the minimal environment of a service.</summary>
    private static ProcessStartInfo Bare(params string[] arguments)
    {
        ProcessStartInfo start = new(ServerProcess.Program, arguments);
        if (ServerProcess.Published is not null && !OperatingSystem.IsWindows()) // where sockets need SystemRoot
            start.Environment.Clear();
        return start;
    }
}
