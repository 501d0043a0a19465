using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Every rejected connection is logged with its peer and the reason, and does not affect other clients.
/// </summary>
[Category("Long")]
internal sealed class RefusalTests() : FreshCluster(0)
{
    private readonly TestAuthority _authority = new("ours");
    private readonly TestAuthority _foreign = new("theirs");
    private ClientProfile _admin = null!;

    [SetUp]
    public async Task StartAsync()
    {
        _admin = new ClientProfile(_authority, _authority.Issue("admin"), "secret");
        Cluster = await TestCluster.FormAsync(1, _admin, [
            .. _authority.ServerOptions("node"), "--tls-cluster", "yes", "--requirepass", "secret",
            "--raft.cluster-password", "secret"]);
    }

    [OneTimeTearDown]
    public void Forget()
    {
        _authority.Dispose();
        _foreign.Dispose();
    }

    [Test]
    public async Task ACertificateOfAnotherAuthority_IsNamedOnce()
    {
        using X509Certificate2 foreign = _foreign.Issue("stranger");
        for (int i = 0; i < 3; i++)
            await RefusedAsync(foreign);
        await SaidAsync("Refused a TLS connection from 127.0.0.1:",
            "its certificate 'CN=stranger' was issued by 'CN=theirs', which is no authority of tls-ca-cert-file");
        Assert.That(Cluster.Nodes[0].Output.Split("Refused a TLS connection"), Has.Length.EqualTo(2), "once a minute");
    }

    [Test]
    public async Task AnExpiredCertificate_IsNamed()
    {
        using X509Certificate2 expired = _authority.IssueExpired("late");
        await RefusedAsync(expired);
        await SaidAsync("Refused a TLS connection from 127.0.0.1:", "the certificate 'CN=late' expired on 2");
    }

    [Test]
    public async Task AMissingCertificate_IsLogged()
    {
        await RefusedAsync(null);
        await SaidAsync("Refused a TLS connection from 127.0.0.1:",
            "it showed no certificate, which tls-auth-clients asks for");
    }

    [Test]
    public async Task NothingIsFetched_ForACertificateWhoseIssuerIsMissing()
    {
        using TcpListener issuer = new(IPAddress.Loopback, 0);
        issuer.Start();
        using X509Certificate2 certificate = _authority.IssueWithGap("incomplete", $"http://{issuer.LocalEndpoint}");
        using TestClient other = await Cluster.Nodes[0].ConnectAsync();
        Task refused = RefusedAsync(certificate);
        Assert.That(await other.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        await refused;
        Assert.That(issuer.Pending(), Is.False, "the address that the certificate gives was called");
        await SaidAsync($"its certificate 'CN=incomplete' was issued by '{certificate.Issuer}'",
            "or its file lacks the certificates in between");
    }

    [Test]
    public async Task ANodeWithAWrongPassword_OrNone_IsNamed()
    {
        TestNode wrong = await Cluster.AddAsync("--raft.cluster-password", "wrong");
        Assert.That(await wrong.AskAsync("RAFT.CLUSTER", "JOIN", Cluster.Nodes[0].Address),
            Does.Contain("WRONGPASS").And.Contain("set raft.cluster-password"), "at once");
        await wrong.PrintedAsync("Could not join through ", " set raft.cluster-password");
        await SaidAsync("Refused a login as 'default' from 127.0.0.1:",
            "set the same raft.cluster-password on all of them");
    }

    [Test]
    public void Rejections_AreLoggedOncePerMinutePerPeer_AndManyPeersCostLittle()
    {
        List<string> lines = [];
        long now = 0;
        PeerRefusalLog refusals = new(new ServerOptions(ModuleList.All), () => now, new ListLogger(lines));
        refusals.LogHandshake("10.0.0.1:5000", "one");
        refusals.LogHandshake("10.0.0.1:5001", "two");
        refusals.LogCertificate("10.0.0.1:5002", "three");
        refusals.LogHandshake("10.0.0.2:5000", "four");
        now += 60_000;
        refusals.LogHandshake("10.0.0.1:5003", "five");
        Assert.That(lines.Select(line => line.Split(' ')[^1]), Is.EqualTo(new[] { "one", "four", "five" }));
        for (int i = 0; i < 100_000; i++)
            refusals.LogHandshake($"host{i}:1", "many");
        Assert.That(lines, Has.Count.LessThan(2000));
        now += 60_000;
        refusals.LogHandshake("10.0.0.1:5004", "six");
        Assert.That(lines[^1], Does.EndWith("six"));
    }

    private async Task RefusedAsync(X509Certificate2? certificate)
    {
        try
        {
            using TestClient client = await Cluster.Nodes[0].ConnectAsync(_admin with { Certificate = certificate });
            Assert.Fail("the server let it in");
        }
        catch (Exception exception) when (exception is IOException or AuthenticationException or SocketException)
        {
            // The rejection is expected.
        }
    }

    private Task SaidAsync(params string[] parts) => Cluster.Nodes[0].PrintedAsync(parts);
}
