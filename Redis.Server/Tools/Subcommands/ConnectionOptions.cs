using System.Net.Security;

namespace Redis.Server.Tools.Subcommands;

/// <summary>The TLS options on a subcommand's command line.</summary>
/// <param name="IsOn">Whether --tls was given.</param>
/// <param name="Arguments">The options as they were given.</param>
/// <param name="Paths">The files and directories that they name.</param>
/// <param name="LoadFiles">Reads those, and throws if one is missing or invalid.</param>
internal sealed record TlsArguments(bool IsOn, IReadOnlyList<string> Arguments, IReadOnlyList<string> Paths,
    Func<Func<string, SslClientAuthenticationOptions>> LoadFiles)
{
    /// <summary>Like <see cref="LoadFiles"/>, but returns null without --tls.</summary>
    public Func<string, SslClientAuthenticationOptions>? Load() => IsOn ? LoadFiles() : null;
}

/// <summary>
/// The options with which a subcommand connects and authenticates to nodes. The names are redis-cli's.
/// </summary>
internal static class ConnectionOptions
{
    // The options that name TLS files. The path given on the command line is copied into the server option named by
    // ServerOption, so that the server's code can load the file.
    private static readonly (string Name, string ValueName, string ServerOption, string Description)[] Files =
    [
        ("--cacert", "file", "tls-ca-cert-file", "The certificate authorities to trust. Default: the system's."),
        ("--cacertdir", "directory", "tls-ca-cert-dir", "A directory of certificate authorities to trust."),
        ("--cert", "file", "tls-cert-file", "The client certificate."),
        ("--key", "file", "tls-key-file", "The private key of the client certificate."),
    ];

    /// <summary>
    /// Declares the options on a subcommand. Read the result after the command line has been parsed; reading it throws
    /// if a TLS file is missing or invalid.
    /// </summary>
    public static Lazy<NodeAccess> Connection(this SubcommandSyntax syntax) => syntax.ConnectionAndTls().Access;

    /// <summary>Like <see cref="Connection"/>, for a tool that uses the TLS files for other servers too.</summary>
    public static (Lazy<NodeAccess> Access, Lazy<TlsArguments> Tls) ConnectionAndTls(this SubcommandSyntax syntax)
    {
        Lazy<string?> user = syntax.Text("--user", "user", "Authenticate as this user.");
        Lazy<string?> password = syntax.Text("--password", "password",
            "Default: the variable REDISCLI_AUTH, then REQUIREPASS_FILE or REQUIREPASS.");
        Lazy<TlsArguments> tls = syntax.Tls();
        Lazy<NodeAccess> access = new(() =>
        {
            string secret = password.Value ?? DefaultPassword(user.Value, Environment.GetEnvironmentVariable);
            return new NodeAccess(user.Value ?? "", secret, tls.Value.Load())
            {
                // Also keep the settings as arguments, so that they can be passed on to another subcommand.
                Arguments = ["--user", user.Value ?? "", "--password", secret, .. tls.Value.Arguments],
            };
        });
        return (access, tls);
    }

    /// <summary>Declares only the options for TLS.</summary>
    public static Lazy<TlsArguments> Tls(this SubcommandSyntax syntax)
    {
        Lazy<bool> tls = syntax.Flag("--tls", "Connect with TLS.");
        Lazy<string?>[] paths = [.. Files.Select(file => syntax.Text(file.Name, file.ValueName, file.Description))];
        Lazy<IReadOnlyList<string>> serverNames = syntax.Values("--sni", "host",
            "A name that the nodes' certificates may have instead of the host in their addresses. It can be repeated.",
            text => text);
        Lazy<bool> insecure = syntax.Flag("--insecure", "Accept any server certificate.");
        SharedCertificates shared = new();
        return new(() =>
        {
            List<string> arguments = [];
            if (tls.Value)
                arguments.Add("--tls");
            if (insecure.Value)
                arguments.Add("--insecure");

            foreach (string name in serverNames.Value)
                arguments.AddRange(["--sni", name]);

            for (int i = 0; i < Files.Length; i++)
            {
                if (paths[i].Value is { } path)
                    arguments.AddRange([Files[i].Name, path]);
            }

            return new TlsArguments(tls.Value, arguments, [.. paths.Select(path => path.Value).OfType<string>()], Load);
        });

        Func<string, SslClientAuthenticationOptions> Load()
        {
            try
            {
                ServerOptions options = new(modules: []);
                for (int i = 0; i < Files.Length; i++)
                {
                    if (paths[i].Value is { } path)
                        options.Table.Find(Files[i].ServerOption)!.Set([path]);
                }

                return TlsSettings.ForTool(options, insecure.Value, serverNames.Value, shared);
            }
            catch (FormatException exception)
            {
                throw syntax.Invalid(Files.Aggregate(exception.Message,
                    (text, file) => text.Replace(file.ServerOption, file.Name, StringComparison.Ordinal)));
            }
        }
    }

    /// <summary>
    /// The password if --password is absent: REDISCLI_AUTH, or for the default user the password variables of a node's
    /// container. Those are read as entrypoint.sh reads them, because "docker exec" does not run that script.
    /// </summary>
    internal static string DefaultPassword(string? user, Func<string, string?> variable)
    {
        if (variable("REDISCLI_AUTH") is { Length: > 0 } given)
            return given;

        if (user is not (null or "" or "default"))
            return "";

        try
        {
            if (variable("REQUIREPASS_FILE") is not { Length: > 0 } file)
                return variable("REQUIREPASS") ?? "";

            // Remove a byte order mark and the line ending.
            string text = ByteText.Decode(File.ReadAllBytes(file));
            return text.TrimStart('\uFEFF').Replace("\r", "", StringComparison.Ordinal).TrimEnd('\n');
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return ""; // the node may need no password, and replies with NOAUTH if it does
        }
    }
}
