using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace User;

/// <summary>The cluster that the test has started.</summary>
internal static class Given
{
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    public static string Nodes => Variable("NODES")!;

    public static int[] Ports => [.. Nodes.Split(',').Select(node => int.Parse(node.Split(':')[1]))];

    /// <summary>Null if the nodes do not use TLS.</summary>
    public static string? CaFile => Variable("CA_FILE");

    public static string CertFile => Variable("CERT_FILE")!;

    public static string KeyFile => Variable("KEY_FILE")!;

    public static void LogIn(ConfigurationOptions options)
    {
        options.User = Variable("LOGIN_USER");
        options.Password = Variable("LOGIN_PASSWORD");
    }

    public static X509Certificate2 Certificate() => X509CertificateLoader.LoadPkcs12(
        X509Certificate2.CreateFromPemFile(CertFile, KeyFile).Export(X509ContentType.Pkcs12), password: null);

    public static SslClientAuthenticationOptions Tls(string host) => new()
    {
        TargetHost = host,
        ClientCertificates = [Certificate()],
        CertificateChainPolicy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            CustomTrustStore = { X509CertificateLoader.LoadCertificateFromFile(CaFile!) },
            RevocationMode = X509RevocationMode.NoCheck,
        },
    };

    public static string NewKey() => $"{Guid.NewGuid()}";

    /// <summary>Connects, and asserts that a write works.</summary>
    public static async Task AssertServesAsync(ConfigurationOptions options)
    {
        await using ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(options);
        Assert.That(await redis.GetDatabase().StringIncrementAsync(NewKey()), Is.EqualTo(1));
    }

    public static void AssertRefused(ConfigurationOptions options, string reason) => Assert.That(
        () => ConnectionMultiplexer.Connect(options),
        Throws.TypeOf<RedisConnectionException>().With.Message.Contains(reason));

    public static async Task UntilAsync(string what, Func<bool> condition)
    {
        for (DateTime end = DateTime.UtcNow + Limit; !condition(); await Task.Delay(20))
            Assert.That(DateTime.UtcNow, Is.LessThan(end), $"Waited in vain for {what}.");
    }

    public static int CountSockets() => new DirectoryInfo("/proc/self/fd").EnumerateFileSystemInfos()
        .Count(one => one.LinkTarget?.StartsWith("socket:") == true);

    public static Task AssertNothingRunsAsync(int sockets) =>
        UntilAsync("sockets and timers to end", () => CountSockets() <= sockets && Timer.ActiveCount == 0);

    private static string? Variable(string name) => Environment.GetEnvironmentVariable(name);
}
