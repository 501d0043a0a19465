using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>Binding a node's options from the strings of a host's configuration.</summary>
[Category("Threads")]
public sealed class HostOptionsTests
{
    private static readonly string[] Needed = ["Directory=data", "Address=a.example:7000", "Members:0=a.example:7000"];

    [Test]
    public void ConfigurationStrings_AreBoundToOptions()
    {
        RaftNodeOptions node = Read([.. Needed, "Members:1=b.example:7000", "Listen=0.0.0.0:7001", "Timeout=00:00:03",
            "ElectionTimeout=00:00:00.4", "SnapshotInterval=1000", "SkippedEntries:0=9", "SkippedEntries:1=17",
            "ClusterName=orders", "ReplaceSlowLeader=false",
            "AllowDowngrade=true", "ApplicationVersion=2"]);
        Assert.That(node.ApplicationVersion, Is.EqualTo(2));
        Assert.That((node.ClusterName, node.AllowDowngrade), Is.EqualTo(("orders", true)));
        Assert.That(node.ReplaceSlowLeader, Is.False);
        Assert.That(node.Directory, Is.EqualTo("data"));
        Assert.That(node.Address, Is.EqualTo("a.example:7000"));
        Assert.That(node.Members, Is.EqualTo(new[] { "a.example:7000", "b.example:7000" }));
        Assert.That(node.Listen, Is.EqualTo(new IPEndPoint(IPAddress.Any, 7001)));
        Assert.That(node.Timeout, Is.EqualTo(TimeSpan.FromSeconds(3)));
        Assert.That(node.Raft.ElectionTimeout, Is.EqualTo(TimeSpan.FromMilliseconds(400)));
        Assert.That(node.SnapshotInterval, Is.EqualTo(1000));
        Assert.That(node.SkippedEntries, Is.EqualTo(new[] { 9, 17 }));
    }

    [TestCase(30, "ElectionTimeout=00:00:00.15")]
    [TestCase(200, "ElectionTimeout=00:00:05")]
    [TestCase(100, "ElectionTimeout=00:00:00.15", "HeartbeatInterval=00:00:00.1")]
    public void TheHeartbeat_FollowsAShortElectionTimeout_UnlessItIsSet(int milliseconds, params string[] settings) =>
        Assert.That(Read([.. Needed, .. settings]).Raft.HeartbeatInterval.TotalMilliseconds, Is.EqualTo(milliseconds));

    [Test]
    public void UnsetOptions_KeepTheirDefaults()
    {
        RaftNodeOptions plain = new() { Directory = "data", Address = "a.example:7000" };
        Assert.That($"{Read(Needed)}", Is.EqualTo($"{plain}"));
    }

    /// <summary>Each of these values would otherwise be silently misinterpreted.</summary>
    [TestCase("Directory=", "Directory")]
    [TestCase("Address=a.example", "host:port")]
    [TestCase("Members:0=a.example", "host:port")]
    [TestCase("Timeout=10", "00:00:10")]
    [TestCase("Timeout=-00:00:01", "Timeout")]
    [TestCase("ElectionTimeout=1", "00:00:10")]
    [TestCase("ApplicationVersion=-1", "ApplicationVersion")]
    [TestCase("PassedOver:0=17", "SkippedEntries")]
    [TestCase("Listen=7000", "0.0.0.0:7000")]
    [TestCase("KeyFile=node.key", "CertificateFile")]
    public void InvalidValues_AreRefused(string setting, string message) => Assert.That(
        () => Read([.. Needed, setting]), Throws.InstanceOf<ArgumentException>().With.Message.Contains(message));

    /// <summary>Without members a node would bootstrap its own cluster.</summary>
    [TestCase("Members=a.example:7000,b.example:7000")]
    [TestCase("Member:0=a.example:7000")]
    public void MembersThatAreNotAList_AreRefused(string setting) => Assert.That(
        () => Read([.. Needed[..2], setting]), Throws.ArgumentException.With.Message.Contains("Members"));

    [Test]
    public void Certificates_ComeFromFiles()
    {
        using TemporaryDirectory directory = new();
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 certificate = TestCertificates.Signed(authority);
        File.WriteAllText(directory["authority.crt"], authority.ExportCertificatePem());
        File.WriteAllText(directory["node.crt"], certificate.ExportCertificatePem());
        File.WriteAllText(directory["node.key"], certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
        string[] own = [$"CertificateFile={directory["node.crt"]}", $"KeyFile={directory["node.key"]}"];
        RaftNodeOptions node = Read([.. Needed, .. own, $"AuthoritiesFile={directory["authority.crt"]}"]);
        Assert.That(node.Certificate?.HasPrivateKey, Is.True);
        Assert.That(node.Authorities, Has.Count.EqualTo(1));
        Assert.That(
            () => Read([.. Needed, .. own, $"AuthoritiesFile={directory["node.key"]}"]),
            Throws.ArgumentException.With.Message.Contains("no PEM certificate"));
    }

    [Test]
    public void Code_CanSetOptionsThatConfigurationCannotExpress()
    {
        RaftHostOptions host = new()
        {
            Directory = "data",
            Address = "a:1",
            Members = ["a:1"],
            Timeout = TimeSpan.FromSeconds(1),
        };
        host.Adjust(node => node with { Raft = node.Raft with { Priority = 1 } });
        host.Adjust(node => node with { Timeout = 2 * node.Timeout });
        RaftNodeOptions node = host.ToNodeOptions(NullLoggerFactory.Instance);
        Assert.That((node.Raft.Priority, node.Timeout), Is.EqualTo((1, TimeSpan.FromSeconds(2))));
    }

    private static RaftNodeOptions Read(string[] settings)
    {
        ServiceCollection services = new();
        services.AddSingleton<IConfiguration>(
            new ConfigurationBuilder().AddCommandLine([.. settings.Select(setting => $"--Raft:{setting}")]).Build());
        services.AddRaftNode<TestCounters, long>().BindConfiguration("Raft");
        using ServiceProvider provider = services.BuildServiceProvider();
        return provider.GetRequiredService<IOptions<RaftHostOptions>>().Value.ToNodeOptions(NullLoggerFactory.Instance);
    }
}
