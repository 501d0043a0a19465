using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Tests.Harness;

/// <summary>How a test's clients connect: TLS settings and credentials.</summary>
/// <param name="Authority">The trusted certificate authority; null for no TLS.</param>
/// <param name="Certificate">The client certificate.</param>
/// <param name="Login">The arguments of AUTH; empty for no authentication.</param>
internal sealed record ClientProfile(TestAuthority? Authority, X509Certificate2? Certificate, params string[] Login)
{
    /// <summary>A second trusted authority, used while the authority is rotated.</summary>
    public TestAuthority? NextAuthority { get; init; }

    public static ClientProfile Plain { get; } = new(null, null);
}
