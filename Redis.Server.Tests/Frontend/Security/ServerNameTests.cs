using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage.Links;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Which trusted certificates nodes, subcommands and the proxy accept from a server.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ServerNameTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly X509Certificate2 _root = TestCertificates.Authority();

    public ServerNameTests() => File.WriteAllText(_directory["ca.crt"], _root.ExportCertificatePem());

    public void Dispose()
    {
        _root.Dispose();
        _directory.Dispose();
    }

    // A certificate is written as its common name, followed by its alternative names.
    [TestCase("b b.example", "a a.example", "b.example", ExpectedResult = true)]
    [TestCase("b *.nodes.example", "a", "b.nodes.example", ExpectedResult = true)]
    [TestCase("b 10.0.0.2", "a", "10.0.0.2", ExpectedResult = true)]
    [TestCase("b.example", "a", "b.example", ExpectedResult = true)]
    [TestCase("other other.example", "a a.example", "b.example", ExpectedResult = false)]
    [TestCase("b 127.0.0.1", "a", "localhost", ExpectedResult = false)]
    [TestCase("shared", "shared", "10.0.0.2", ExpectedResult = true)]
    [TestCase("shared x.example y.example", "shared y.example x.example", "10.0.0.2", ExpectedResult = true)]
    [TestCase("shared x.example", "shared y.example", "10.0.0.2", ExpectedResult = false)]
    [TestCase("other x.example", "shared x.example", "10.0.0.2", ExpectedResult = false)]
    [TestCase("shared spiffe://x/other", "shared spiffe://x/redis", "10.0.0.2", ExpectedResult = false)]
    public bool ACertificate_IsAccepted_ForItsHostOrIfItIsShared(string server, string own, string host)
    {
        ServerOptions options = OptionsWith(own);
        string? atNode = FindFault(server, TlsSettings.Load(options).ClientTo(host));
        string? atTool = FindFault(server, TlsSettings.ForTool(options, trustsAnyone: false)(host));

        Assert.That(atNode is null, Is.EqualTo(atTool is null));
        Assert.That(atNode, Is.Null.Or.Match($"not for {host}.*tls-peer-names"));
        Assert.That(atTool, Is.Null.Or.Match($"not for {host}.*--sni"));
        return atNode is null;
    }

    [TestCase("b redis.example", ExpectedResult = true)]
    [TestCase("b 10.0.0.2", ExpectedResult = true)]
    [TestCase("b other.example", ExpectedResult = false)]
    public bool AnExpectedName_CountsBesideTheHost(string server)
    {
        ServerOptions options = OptionsWith("a", "--tls-peer-names", "first.example redis.example");
        bool isAccepted = FindFault(server, TlsSettings.Load(options).ClientTo("10.0.0.2")) is null;

        foreach (string[] names in (string[][])[["redis.example"], ["first.example", "redis.example"]])
        {
            Assert.That(FindFault(server, TlsSettings.ForTool(options, false, names)("10.0.0.2")) is null,
                Is.EqualTo(isAccepted));
        }

        return isAccepted;
    }

    [TestCase("b *.corp.example", "*.corp.example", ExpectedResult = true)]
    [TestCase("b *.corp.example", "*.CORP.example", ExpectedResult = true)]
    [TestCase("*.corp.example", "*.corp.example", ExpectedResult = true)]
    [TestCase("redis b.example", "redis", ExpectedResult = true)]
    [TestCase("redis b.example", "CN=redis", ExpectedResult = true)]
    [TestCase("b b.corp.example", "*.corp.example", ExpectedResult = false)]
    [TestCase("b *.other.example", "*.corp.example", ExpectedResult = false)]
    public bool AListedName_AdmitsTheCertificateThatHasIt(string server, string listed)
    {
        string[] arguments = ["--raft.addr", "10.0.0.2:6380", "--tls-peer-names", listed];
        ServerOptions options = OptionsWith("a", arguments);
        bool isAccepted = FindFault(server, TlsSettings.Load(options).ClientTo("10.0.0.2")) is null;
        string? atTool = FindFault(server, TlsSettings.ForTool(options, false, [listed])("10.0.0.2"));

        Assert.That(atTool is null, Is.EqualTo(isAccepted), atTool);
        ServerOptions ofServer = OptionsWith(server, arguments);
        Assert.That(TlsSettings.Load(ofServer).FindUncoveredHosts(ofServer).Any(), Is.EqualTo(!isAccepted));
        return isAccepted;
    }

    [Test]
    public async Task AnAddressOfTheSeedsName_NeedsOnlyThatName()
    {
        TlsSettings settings = TlsSettings.Load(OptionsWith("a", "--raft.bootstrap", "localhost:6380/3"));
        IPAddress[] addresses = await NameCache.Shared.LookUpAsync("localhost");

        Assert.That(FindFault("b localhost", settings.ClientTo($"{addresses[0]}")), Is.Null);
        Assert.That(FindFault("b localhost", settings.ClientTo("10.0.0.2")), Is.Not.Null);
    }

    [Test]
    public void ASharedCertificate_IsStillAccepted_WhenTheOwnOneHasGainedAName()
    {
        TlsSettings settings = TlsSettings.Load(OptionsWith("shared x.example"));

        Write("own", "shared x.example y.example");
        settings.PollFiles(NullLogger.Instance, isImmediate: true);

        Assert.That(FindFault("shared x.example", settings.ClientTo("10.0.0.2")), Is.Null);
        Assert.That(FindFault("shared x.example y.example", settings.ClientTo("10.0.0.2")), Is.Null);
    }

    /// <param name="server">The node's certificate.</param>
    /// <param name="own">The proxy's certificates, in the order in which it has loaded them.</param>
    [TestCase("shared x.example", "shared x.example", "shared x.example y.example", ExpectedResult = true)]
    [TestCase("shared x.example", "shared x.example", "renamed y.example", ExpectedResult = true)]
    [TestCase("shared x.example y.example", "shared x.example", ExpectedResult = true)]
    [TestCase("shared y.example", "shared", ExpectedResult = true)]
    [TestCase("shared x.example", "shared x.example y.example", ExpectedResult = false)]
    [TestCase("other x.example y.example", "shared x.example", ExpectedResult = false)]
    [TestCase("O=Shop y.example", "O=Shop", ExpectedResult = false)]
    [TestCase("O=Shop", "O=Shop", "O=Shop y.example", ExpectedResult = true)]
    [TestCase("O=Shop localhost 127.0.0.1 y.example", "O=Shop localhost 127.0.0.1", ExpectedResult = false)]
    [TestCase("localhost y.example", "localhost", ExpectedResult = false)]
    [TestCase("O=Shop localhost x.example y.example", "O=Shop localhost x.example", ExpectedResult = true)]
    public bool TheProxy_AcceptsASharedCertificate_WhicheverSideIsRenewedFirst(string server, params string[] own)
    {
        SharedCertificates shared = new();
        SslClientAuthenticationOptions[] loaded =
            [.. own.Select(one => TlsSettings.ForTool(OptionsWith(one), false, shared: shared)("10.0.0.2"))];
        return FindFault(server, loaded[^1]) is null;
    }

    [TestCase("new a.example b.example", ExpectedResult = "CN=new")]
    [TestCase("new b.example", ExpectedResult = "CN=old")]
    public string ARenewal_IsLoaded_UnlessItDropsTheNodesHost(string renewed)
    {
        TlsSettings settings = TlsSettings.Load(OptionsWith("old a.example", "--raft.addr", "a.example:6380"));

        Write("own", renewed);
        settings.PollFiles(NullLogger.Instance, isImmediate: true);

        return settings.Server().ServerCertificateContext!.TargetCertificate.Subject;
    }

    [Test]
    public void AFollowedRedis_NeedsOnlyATrustedCertificate() =>
        Assert.That(FindFault("Server-only", TlsSettings.Load(OptionsWith("a")).ClientToRedis("10.0.0.2")), Is.Null);

    [TestCase("a a.example", "", ExpectedResult = "")]
    [TestCase("a other.example", "", ExpectedResult = "a.example")]
    [TestCase("a other.example", "--tls-peer-names other.example", ExpectedResult = "")]
    [TestCase("a a.example", "--raft.bootstrap all.example:6380/3", ExpectedResult = "all.example")]
    public string TheCheckOfTheConfiguration_FindsHostsThatTheCertificateLacks(string own, string more)
    {
        ServerOptions options = OptionsWith(
            own, ["--raft.addr", "a.example:6380", .. more.Split(' ', StringSplitOptions.RemoveEmptyEntries)]);
        return string.Concat(UpgradeNotes.Of(options).Select(note => Regex.Match(note, @"not for (\S+)\.").Groups[1]));
    }

    private string? FindFault(string server, SslClientAuthenticationOptions client)
    {
        Write("server", server);
        using X509Certificate2 certificate = TlsHandshake.PrepareCertificate(
            X509Certificate2.CreateFromPemFile(_directory["server.crt"], _directory["server.key"]));
        return TlsRehearsal.FindFault(new SslServerAuthenticationOptions { ServerCertificate = certificate }, client);
    }

    private ServerOptions OptionsWith(string own, params string[] more)
    {
        Write("own", own);
        string[] arguments =
        [
            "--tls-port", "6380", "--tls-cluster", "yes", "--tls-ca-cert-file", _directory["ca.crt"],
            "--tls-cert-file", _directory["own.crt"], "--tls-key-file", _directory["own.key"], .. more,
        ];
        return CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
    }

    private void Write(string file, string description)
    {
        string[] words = description.Split(' ');
        using ECDsa key = TestCertificates.NewKey();
        string subject = words[0].Contains('=', StringComparison.Ordinal) ? words[0] : $"CN={words[0]}";
        CertificateRequest request = new(subject, key, HashAlgorithmName.SHA256);
        SubjectAlternativeNameBuilder names = new();
        foreach (string name in words[1..])
        {
            if (IPAddress.TryParse(name, out IPAddress? address))
                names.AddIpAddress(address);
            else if (name.Contains('/', StringComparison.Ordinal))
                names.AddUri(new Uri(name));
            else
                names.AddDnsName(name);
        }

        if (words.Length > 1)
            request.CertificateExtensions.Add(names.Build());

        using X509Certificate2 issued =
            request.Create(_root, _root.NotBefore, _root.NotAfter, Guid.NewGuid().ToByteArray());
        new PemPair(issued.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem()).Write(_directory[file]);
    }
}
