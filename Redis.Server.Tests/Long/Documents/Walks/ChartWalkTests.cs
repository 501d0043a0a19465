using System.Runtime.Versioning;
using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Follows docs/kubernetes.md with the chart's pods as processes.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed class ChartWalkTests
{
    private const string Cli = "redis-cli $REDISCLI_ARGS";

    [Test]
    [Category("Nightly")]
    public async Task OverIPv6_APasswordIsAddedAndChanged_PodByPod()
    {
        if (!System.Net.Sockets.Socket.OSSupportsIPv6)
            Assert.Ignore("This system has no IPv6.");
        using Machines machines = await Machines.StartAsync(3, i => $"fd00:7::{i}", i => [HostOf(i)]);
        ChartRelease release = new(machines);
        await InstallAsync(release, "clusterName=production,allowAnonymous=true");
        foreach (string password in (string[])["first-secret", "second-secret \"$ä\\"])
        {
            release.Put("login", "password", password);
            await release.UpgradeAsync("passwordSecret=login");
            await release.RollAsync();
            await release.ExpectAsync(1, $"{Cli} GET key", "kept");
            Assert.That(await machines.TypeAsync(1, "redis-cli GET key"), Does.StartWith("NOAUTH"));
        }

        Assert.That(await machines.TypeAsync(1, "redis-cli AUTH first-secret"), Does.StartWith("WRONGPASS"));
        Assert.That(await machines.TypeAsync(1, "cat /proc/[0-9]*/cmdline | tr '\\0' ' '"),
            Does.Contain("--raft.bootstrap").And.Not.Match("-secret|requirepass|cluster-password"));
    }

    [Test]
    [Category("Nightly")]
    public async Task ASinglePod_GrowsAfterAnUpgradeOfItsList_AndThenSurvivesTheLossOfItsVolume()
    {
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [HostOf(i)]);
        ChartRelease release = new(machines);
        await InstallAsync(release, "replicas=1,bootstrapReplicas=1");
        await release.UpgradeAsync("bootstrapReplicas=3");
        await release.RollAsync();
        await ApplyAsync(release, "replicas=3");
        await release.ExpectAsync(2, $"{Cli} INFO raft", "raft_num_voting_nodes:3");

        await release.RecreateAllAsync(lost: 0);
        await release.ReadyAsync();
        await release.ExpectAsync(0, $"{Cli} GET key", "kept");
    }

    [Test]
    public async Task ANodeRemovedWhileDown_JoinsInItsNextPod_AndOneRemovedWhileReadyStaysOut()
    {
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [HostOf(i)]);
        ChartRelease release = new(machines);
        await InstallAsync(release, "bootstrapReplicas=2");
        Assert.That(await machines.TypeAsync(1, "redis-cli GET key"), Does.StartWith("NOAUTH"));
        string password = await release.ExecAsync(2, "printenv REQUIREPASS");
        async Task<string> RemovalAsync() =>
            $"{Cli} -c RAFT.NODE REMOVE {new RaftInfo(await release.ExecAsync(2, $"{Cli} INFO raft")).NodeId}";

        string removal = await RemovalAsync();
        await ApplyAsync(release, "replicas=2");
        await release.ExpectAsync(0, removal, "OK");
        await ApplyAsync(release, "replicas=3");
        await release.ExpectAsync(2, $"{Cli} GET key", "kept");
        Assert.That(await release.ExecAsync(2, "printenv REQUIREPASS"), Is.EqualTo(password), "upgrades keep it");

        await ApplyAsync(release, "replicas=2");
        await ApplyAsync(release, "replicas=3");
        await release.ExpectAsync(0, await RemovalAsync(), "OK");
        await machines.EndAsync(3);
        await release.StartContainerAsync(2);
        await release.ExpectAsync(2, "health-check.sh ready", "starting removed");
    }

    [Test]
    [Category("Nightly")]
    public async Task WithTlsAndAPassword_LostVolumesAreRestored_AndALostMajorityIsRecovered()
    {
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [HostOf(i)]);
        using TestAuthority authority = new("chart");
        ChartRelease release = new(machines);
        PutTlsSecret(release, authority);
        release.Put("login", "password", "secret");
        await InstallAsync(release, "passwordSecret=login");

        await Assert.ThatAsync(() => release.UpgradeAsync("tls.secret=redis-tls"),
            Throws.InvalidOperationException.With.Message.Contains("updateStrategy=OnDelete"));
        await release.UpgradeAsync("tls.secret=redis-tls,updateStrategy=OnDelete");
        await release.UpgradeAsync("updateStrategy=RollingUpdate,backup.claim=b,extraArgs={--backup-archive-every,1}");
        await release.RecreateAllAsync();
        await release.ReadyAsync();
        Assert.That(await machines.TypeAsync(1, "redis-cli RAFT.HEALTH"), Does.Not.Contain("ready"), "only TLS");
        Assert.That(await FollowAsync(release, "Install", 0), Does.Contain($"{HostOf(2)}:6379"));
        await release.ExpectAsync(0, "health-check.sh can-stop", "2 of the 2 other voters are ready");
        await release.ExpectAsync(0, "entrypoint.sh backup 127.0.0.1:6379 --to /backup", "written and checked");
        await release.ExpectAsync(0, $"{Cli} SET later archived", "OK");
        await release.ExpectAsync(0, "entrypoint.sh backup log --from /backup", "SET later");

        await release.RecreateAllAsync(0, 1, 2);
        await release.ReadyAsync();
        Assert.That(await FollowAsync(release, "Back up and restore", 0), Does.Contain("restored in"));
        await release.ExpectAsync(2, $"{Cli} MGET key later", "kept\narchived");

        await release.UpgradeAsync("maintenance=true");
        await release.RecreateAllAsync(0, 1);
        Assert.That(await FollowAsync(release, "Recover from a lost majority", 2), Does.Contain("Recovered"));
        await release.UpgradeAsync("maintenance=false");
        await release.RecreateAllAsync();
        await release.ReadyAsync();
        await release.ExpectAsync(0, $"{Cli} MGET key later", "kept\narchived");
    }

    [Test]
    public async Task ANewAuthorityInTheSecret_FailsNoProbe_AndIsLoadedWithoutAnElection()
    {
        const string local = "redis-cli -s /sockets/node.sock";
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [HostOf(i)]);
        using TestAuthority first = new("first"), second = new("second");
        ChartRelease release = new(machines);
        PutTlsSecret(release, first);
        release.Put("login", "password", "secret");
        await InstallAsync(
            release, "tls.secret=redis-tls,passwordSecret=login,extraArgs={--raft.election-timeout,4000}");
        async Task<long> TermAsync() =>
            new RaftInfo(await release.ExecAsync(0, $"{local} INFO raft")).Number("raft_current_term");
        long term = await TermAsync();

        PutTlsSecret(release, second);
        await release.ExpectAsync(0, "HEALTH_SOCKET= health-check.sh alive && echo passed", "passed");
        foreach (int pod in (int[])[0, 1, 2])
        {
            await release.ReadyAsync();
            await release.ExpectAsync(pod, $"{local} SET key {pod}", "OK");
            Assert.That(await FollowAsync(release, "Replace the CA", 0, actualPod: pod), Does.Contain("OK"));
            await release.ExpectAsync(pod, $"{Cli} GET key", $"{pod}");
        }

        Assert.That(await TermAsync(), Is.EqualTo(term));
        await release.ExpectAsync(0, "health-check.sh can-stop", "2 of the 2 other voters are ready");
    }

    /// <summary>Names that the hosts file lacks go to a name server, which these machines cannot reach.</summary>
    [Test]
    public async Task WithAPodDown_AndNoNameServer_TheStopHookWaits_UntilAllPodsAreDeleted()
    {
        using Machines machines = await Machines.StartAsync(3, i => $"10.0.0.{i}", i => [HostOf(i)]);
        ChartRelease release = new(machines);
        release.Put("login", "password", "secret");
        await InstallAsync(release, "passwordSecret=login,standalone=true");
        await release.ExpectAsync(0, "health-check.sh can-stop", "2 of the 2 other voters are ready");
        await release.ExpectAsync(1, "health-check.sh can-stop", "2 of the 2 other voters are ready");
        foreach (int pod in (int[])[0, 1, 2])
            Assert.That(await release.ExecAsync(pod, $"{Cli} ROLE"), Does.StartWith("master"));
        await machines.CutPowerAsync(3);
        machines.SetHosts([]);

        await release.StartStopHookAsync(0);
        await release.ExpectAsync(0, $"test $({Cli} RAFT.NODE STOPATTEMPTS) -gt 1 && echo repeated", "repeated");
        Assert.That(await release.ExecAsync(0, "ls /tmp"), Does.Not.Contain("hook"));

        await release.StartStopHookAsync(1);
        foreach (int pod in (int[])[0, 1])
        {
            await release.ExpectAsync(pod, "cat /tmp/hook", "code 0");
            Assert.That(await machines.TerminateAsync(pod + 1), Is.EqualTo("0"));
        }
    }

    [Test]
    public async Task AStorageProgram_GetsItsVariableAndItsVolume()
    {
        using Machines machines = await Machines.StartAsync(1, i => $"10.0.0.{i}", i => [HostOf(i)]);
        ChartRelease release = new(machines);
        release.Put("login", "password", "secret");
        release.Put("nodes", "password", "another");
        release.Put("program", "store", """
            #!/bin/sh
            cd "${BACKUP_PLACE:?}" || exit
            case $1 in put) cat > "$2" ;; get) cat "$2" ;; list) ls ;; delete) rm "$2" ;; esac
            """);
        await InstallAsync(release, "replicas=1,bootstrapReplicas=1,passwordSecret=login,nodeSecret=nodes,"
            + "backup.program=program,backup.every=1,extraEnv[0].name=BACKUP_PLACE,extraEnv[0].value=/far,"
            + "extraVolumes[0].name=far,extraVolumes[0].persistentVolumeClaim.claimName=far,"
            + "extraVolumeMounts[0].name=far,extraVolumeMounts[0].mountPath=/far");
        await release.ExpectAsync(0, "ls /far", ".tar\n");
        await release.ExpectAsync(0, "entrypoint.sh backup list --from /backup/store", ".tar");
    }

    /// <summary>The name of a machine's pod that resolves in every namespace.</summary>
    private static string HostOf(int machine) => $"redis-raft-{machine - 1}.redis-raft.{ChartRelease.Namespace}.svc";

    private static void PutTlsSecret(ChartRelease release, TestAuthority authority)
    {
        (string certificate, string key) = authority.IssueFiles("node");
        release.Put("redis-tls", "tls.crt", File.ReadAllText(certificate));
        release.Put("redis-tls", "tls.key", File.ReadAllText(key));
        release.Put("redis-tls", "ca.crt", File.ReadAllText(authority.CaFile));
    }

    private static async Task InstallAsync(ChartRelease release, string values)
    {
        await ApplyAsync(release, values);
        await release.ExpectAsync(0, $"{Cli} SET key kept", "OK");
    }

    private static async Task ApplyAsync(ChartRelease release, string values)
    {
        await release.UpgradeAsync(values);
        await release.ScaleAsync();
        await release.ReadyAsync();
    }

    private static Task<string> FollowAsync(ChartRelease release, string section, int pod, int? actualPod = null)
    {
        string exec = $"kubectl exec redis-raft-{pod} -- ";
        return release.ExecAsync(
            actualPod ?? pod, Page.Read("docs", "kubernetes.md").Find(section, exec).Command[exec.Length..]);
    }
}
