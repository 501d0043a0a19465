using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using static User.Given;

namespace User;

/// <summary>Each public method is a test, with nodes that need TLS, a client certificate and a login.</summary>
public static class TlsCases
{
    private const string Mismatch = "RemoteCertificateNameMismatch";

    public static async Task Settings_Apply_BeforeAndAfterTheLine()
    {
        ConfigurationOptions before = ConfigurationOptions.Parse(Nodes).Apply(Secure).UseRedisOnRaft();
        ConfigurationOptions after = ConfigurationOptions.Parse(Nodes).UseRedisOnRaft().Apply(Secure);
        foreach (ConfigurationOptions options in new[] { before.Clone(), before, after, after })
            await AssertServesAsync(options);

        await AssertServesAsync(after.Clone());
        await AssertServesAsync(after.Clone().UseRedisOnRaft());
        await AssertServesAsync(before.UseRedisOnRaft());
    }

    public static async Task AfterADispose_NothingRuns()
    {
        int sockets = CountSockets();
        await AssertServesAsync(Secured(Nodes));

        await AssertNothingRunsAsync(sockets);
    }

    public static void AWrongPassword_IsRefused() =>
        AssertRefused(Secured(Nodes).Apply(options => options.Password = "wrong"), "authentication failure");

    public static async Task EachNode_IsVerifiedByItsOwnName()
    {
        ConcurrentDictionary<string, bool> names = new();
        ConfigurationOptions options = Secured($"localhost:{Ports[0]},127.0.0.1:{Ports[1]}");
        options.SslClientAuthenticationOptions = host =>
        {
            names[host] = true;
            return Tls(host);
        };
        using ConnectionMultiplexer redis = ConnectionMultiplexer.Connect(options);

        await UntilAsync("both handshakes", () => names.Count >= 2);
        Assert.That(names.Keys, Is.EquivalentTo(new[] { "localhost", "127.0.0.1" }));
    }

    public static void AWrongName_IsRefused_EvenIfTheOptionsHaveNoTargetHost()
    {
        ConfigurationOptions options = Secured(Nodes);
        options.SslHost = "elsewhere.example";
        AssertRefused(options, Mismatch);

        options.SslClientAuthenticationOptions = _ => Tls(host: "");
        AssertRefused(options, Mismatch);
    }

    public static void AnUnknownIssuer_IsRefused() =>
        AssertRefused(ConfigurationOptions.Parse($"{Nodes},ssl=true").UseRedisOnRaft(), "certificate chain");

    public static void AClientCertificateThatTheNodesRefuse_IsNamed()
    {
        using X509Certificate2 foreign = new CertificateRequest("CN=foreign", ECDsa.Create(), HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        ConfigurationOptions options = Secured(Nodes);
        options.SslClientAuthenticationOptions = host =>
        {
            SslClientAuthenticationOptions tls = Tls(host);
            tls.ClientCertificateContext = SslStreamCertificateContext.Create(foreign, additionalCertificates: null);
            return tls;
        };

        AssertRefused(options, "if the other side has refused a certificate");
    }

    public static async Task SslOnAClone_NeedsTheLine_AndNothingIsSentInPlainText()
    {
        using Relay relay = new();
        ConfigurationOptions clone = ConfigurationOptions.Parse(relay.Address).UseRedisOnRaft().Clone().Apply(Secure);

        AssertRefused(clone, "Call it on the clone");
        Assert.That(relay.Requests, Is.Empty);

        await AssertServesAsync(clone.UseRedisOnRaft());
        Assert.That(relay.Requests, Is.Not.Empty.And.Not.Contains("RAFT.").And.Not.Contains(clone.Password));
    }

    public static async Task TheLibrarysCallbacks_Apply()
    {
        ConfigurationOptions options = ConfigurationOptions.Parse(Nodes).UseRedisOnRaft().Apply(LogIn);
        options.TrustIssuer(CaFile!);
        options.SetUserPemCertificate(CertFile, KeyFile);
        await AssertServesAsync(options);

        options.SslHost = "elsewhere.example";
        AssertRefused(options, "RemoteCertificateValidationCallback");

        ConfigurationOptions events = ConfigurationOptions.Parse($"{Nodes},ssl=true").Apply(LogIn);
        events.CertificateValidation += (_, _, _, _) => true;
        events.CertificateSelection += (_, _, _, _, _) => Certificate();
        await AssertServesAsync(events.UseRedisOnRaft());

        ConfigurationOptions pinned = Secured(Nodes);
        pinned.CertificateValidation += (_, _, _, _) => false;
        AssertRefused(pinned, "RemoteCertificateValidationCallback");
    }

    public static async Task TheIssuerInTheLibrarysEnvironment_Applies()
    {
        ConfigurationOptions options = ConfigurationOptions.Parse($"{Nodes},ssl=true").Apply(LogIn);
        options.CertificateSelection += (_, _, _, _, _) => Certificate();
        AssertRefused(options.UseRedisOnRaft(), "certificate chain");

        Environment.SetEnvironmentVariable("SERedis_IssuerCertPath", CaFile);
        await AssertServesAsync(options);
    }

    public static void ACallbackInBothPlaces_IsRefused()
    {
        ConfigurationOptions options = Secured(Nodes);
        options.SslClientAuthenticationOptions =
            _ => new() { RemoteCertificateValidationCallback = (_, _, _, _) => true };
        options.CertificateValidation += (_, _, _, _) => false;
        AssertRefused(options, "is set both");
    }

    internal static void Secure(ConfigurationOptions options)
    {
        LogIn(options);
        options.Ssl = true;
        options.SslClientAuthenticationOptions = Tls;
    }

    private static ConfigurationOptions Secured(string nodes) =>
        ConfigurationOptions.Parse(nodes).UseRedisOnRaft().Apply(Secure);
}
