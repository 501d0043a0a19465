using System.Diagnostics;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Acl;
using static Redis.Server.Tests.ClientPackage.PackageUser;

namespace Redis.Server.Tests.ClientPackage;

/// <summary>The package for StackExchange.Redis, as a program outside the checkout uses it.</summary>
[Category("Long")]
[Category("Nightly")]
[Platform("Linux")]
[NonParallelizable]
internal sealed class ClientPackageTests : IDisposable
{
    private const string User = "app";
    private const string Password = "app's secret";
    private const string AdminPassword = "admin's secret";

    private readonly PackageUser _program = new();
    private readonly TestAuthority _authority = new("ours");
    private TestCluster? _plain;
    private TestCluster? _secure;

    private static IEnumerable<string[]> PlainCases => CasesForBothVersions("PlainCases");

    private static IEnumerable<string[]> TlsCases => CasesForBothVersions("TlsCases");

    [OneTimeSetUp]
    public Task PackAsync() => _program.PackAsync();

    [TestCaseSource(nameof(PlainCases))]
    public async Task APlainCase_Passes(string name, string version)
    {
        _plain ??= await TestCluster.FormAsync(3);
        long before = await StoredRepliesAsync(_plain);

        await AssertPassesAsync(await _program.CommandAsync(version, name, _plain.Nodes));

        if (name == "AProgramThatExitsAtOnce_LeavesNoReplyStored")
            Assert.That(await StoredRepliesAsync(_plain), Is.LessThanOrEqualTo(before));
    }

    [TestCaseSource(nameof(TlsCases))]
    public async Task ATlsCase_Passes(string name, string version)
    {
        _secure ??= await FormSecureAsync(2);

        await AssertPassesAsync(WithSecrets(await _program.CommandAsync(version, name, _secure.Nodes)));
    }

    /// <summary>IDistributedCache, Hangfire, SignalR, DistributedLock and, with version 3, Aspire's client.</summary>
    [TestCase(Version2, "crash", false)]
    [TestCase(Version2, "freeze", false)]
    [TestCase(Version3, "crash", false)]
    [TestCase(Version3, "freeze", false)]
    [TestCase(Version2, "freeze", true)]
    [TestCase(Version3, "crash", true)]
    public async Task EachCallOfAFramework_RunsOnce_WhenItsNodeFails(string version, string fault, bool isSecure)
    {
        using TestCluster cluster = isSecure
            ? await FormSecureAsync(3, TestCluster.ProductTiming)
            : await TestCluster.FormAsync(3, TestCluster.ProductTiming);
        ProcessStartInfo command = await _program.CommandAsync(version, "frameworks", cluster.Nodes);
        using ExternalProcess program = ExternalProcess.StartPiped(isSecure ? WithSecrets(command) : command);
        Task<string> errors = program.StandardError.ReadToEndAsync();
        await AssertServedAsync();

        TestNode victim = await BusiestAsync(cluster);
        if (fault == "crash")
            victim.Process.Kill();
        else
            victim.Process.Stop();

        await program.StandardInput.WriteLineAsync();
        await AssertServedAsync();

        // The copies of calls that a frozen node holds run when it resumes.
        if (fault == "crash")
            victim.Start();
        else
            victim.Process.Continue();

        await cluster.SettledAsync();
        await program.StandardInput.WriteLineAsync();
        await AssertServedAsync();
        program.StandardInput.Close();
        await program.WaitForExitAsync().WaitAsync(4 * Eventually.Limit);
        Assert.That(program.ExitCode, Is.Zero, await errors);

        async Task AssertServedAsync()
        {
            if (await program.StandardOutput.ReadLineAsync().WaitAsync(4 * Eventually.Limit) != "served")
                Assert.Fail(await errors.WaitAsync(Eventually.Limit));
        }
    }

    public void Dispose()
    {
        _plain?.Dispose();
        _secure?.Dispose();
        _authority.Dispose();
        _program.Dispose();
    }

    private static IEnumerable<string[]> CasesForBothVersions(string type) =>
        from version in (string[])[Version2, Version3]
        from name in CasesOf(type, version)
        select new[] { name, version };

    private static async Task AssertPassesAsync(ProcessStartInfo command)
    {
        (int code, string output) = await ExternalProcess.RunAsync(command, 6 * Eventually.Limit);
        Assert.That(code, Is.Zero, output);
    }

    private static async Task<long> StoredRepliesAsync(TestCluster cluster)
    {
        string info = await (await cluster.LeaderAsync()).AskAsync("INFO", "memory");
        return long.Parse(info.Split("number_of_once_answers:")[1].TakeWhile(char.IsAsciiDigit).ToArray(), null);
    }

    private static async Task<TestNode> BusiestAsync(TestCluster cluster)
    {
        string[] lists = await Task.WhenAll(cluster.Nodes.Select(node => node.AskAsync("CLIENT", "LIST")));
        return cluster.Nodes.Zip(lists).MaxBy(one => one.Second.Split("name=frameworks").Length).First;
    }

    private Task<TestCluster> FormSecureAsync(int nodes, params string[] options) => TestCluster.FormAsync(
        nodes, new ClientProfile(_authority, _authority.Issue("admin"), AdminPassword),
        [
            .. options, .. _authority.ServerOptions("node"), "--tls-cluster", "yes", "--tls-auth-clients", "yes",
            "--requirepass", AdminPassword, "--raft.cluster-password", AdminPassword,
            "--user", User, "on", $"#{AclPassword.Hash(Encoding.UTF8.GetBytes(Password))}", "~*", "&*", "+@all",
        ]);

    private ProcessStartInfo WithSecrets(ProcessStartInfo command)
    {
        (string cert, string key) = _authority.IssueFiles(User);
        command.Environment["CA_FILE"] = _authority.CaFile;
        command.Environment["CERT_FILE"] = cert;
        command.Environment["KEY_FILE"] = key;
        command.Environment["LOGIN_USER"] = User;
        command.Environment["LOGIN_PASSWORD"] = Password;
        return command;
    }
}
