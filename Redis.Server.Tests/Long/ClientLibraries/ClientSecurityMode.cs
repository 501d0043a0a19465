namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// How a library's clients connect: in plain text, or over TLS as an ACL user to nodes that have no plain-text port and
/// require a password from everybody else.
/// </summary>
internal sealed class ClientSecurityMode : IDisposable
{
    public const string User = "app";
    public const string Password = "app's secret";

    private const string AdminPassword = "admin's secret";

    public ClientSecurityMode(bool isSecure)
    {
        if (!isSecure)
            return;
        Authority = new TestAuthority("ours");
        Profile = new ClientProfile(Authority, null, AdminPassword);
        ServerOptions =
        [
            .. Authority.ServerOptions("node"), "--tls-cluster", "yes", "--tls-auth-clients", "no",
            "--requirepass", AdminPassword, "--raft.cluster-password", AdminPassword,
            "--user", User,
            "on", $"#{Redis.Server.Engine.Acl.AclPassword.Hash(System.Text.Encoding.UTF8.GetBytes(Password))}", "~*",
            "&*", "+@all",
        ];
    }

    /// <summary>The certificate authority that clients trust; null without TLS.</summary>
    public TestAuthority? Authority { get; }

    /// <summary>The settings for the test's own connections.</summary>
    public ClientProfile Profile { get; } = ClientProfile.Plain;

    /// <summary>The server options that this mode needs.</summary>
    public string[] ServerOptions { get; } = [];

    /// <summary>The arguments for scripts in other languages: the CA certificate, the user and the password.</summary>
    public string[] ScriptArguments => Authority is null ? [] : [Authority.CaFile, User, Password];

    /// <summary>The arguments for redis-cli.</summary>
    public string[] CliArguments => Authority is null
        ? [] : ["--tls", "--cacert", Authority.CaFile, "--user", User, "--pass", Password, "--no-auth-warning"];

    public void Dispose() => Authority?.Dispose();
}
